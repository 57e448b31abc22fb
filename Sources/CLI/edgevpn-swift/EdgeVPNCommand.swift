import ArgumentParser
import ClusterHost
import Daemon
import Glibc
import HTTPAPI
import HostNetwork
import Installer
import LinuxIO
import MeshNode
import ProcessSupport
import Runtime
import Sandbox

/// The root command. Each subcommand is in its own file.
struct EdgeVPNCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "edgevpn-swift",
        abstract: "A peer-to-peer mesh VPN that bootstraps a cluster from one token.",
        discussion: """
            Create a token once, copy it to every machine, and start the service on each:

              edgevpn-swift token new --nodes 3 > token
              sudo edgevpn-swift install --token-file token --cluster k3s

            Then check the result:

              sudo edgevpn-swift status

            Exit codes: 0 success, 1 operating failure, 2 usage error, 3 refused for safety.
            """,
        version: "\(productVersion) (protocol release \(ProtocolRelease.current.rawValue))",
        groupedSubcommands: [
            CommandGroup(
                name: "Get started",
                subcommands: [
                    DemoCommand.self, TokenCommand.self, InstallCommand.self, PairCommand.self,
                    UpCommand.self, DownCommand.self, UninstallCommand.self,
                ]),
            CommandGroup(
                name: "Configure",
                subcommands: [
                    SetCommand.self, UnsetCommand.self, ReloadCommand.self, ConfigCommand.self,
                    MeshCommand.self,
                ]),
            CommandGroup(
                name: "Inspect",
                subcommands: [
                    StatusCommand.self, PeersCommand.self, PingCommand.self, DoctorCommand.self,
                    LogsCommand.self, UICommand.self, IdentityCommand.self, ReportCommand.self,
                    IPCommand.self, VersionCommand.self,
                ]),
            CommandGroup(
                name: "Network",
                subcommands: [
                    DNSCommand.self, ExposeCommand.self, ExitCommand.self, GuestCommand.self,
                    AccessCommand.self,
                ]),
            CommandGroup(
                name: "Membership",
                subcommands: [
                    InviteCommand.self, AdmitCommand.self, RevokeCommand.self, ForgetCommand.self,
                    AuditCommand.self, AdminKeyCommand.self, RotateCommand.self,
                ]),
            CommandGroup(
                name: "Cluster",
                subcommands: [
                    ClusterCommand.self, ElectCommand.self, LockCommand.self, WaitForCommand.self,
                ]),
            CommandGroup(
                name: "Advanced",
                subcommands: [
                    WithdrawCommand.self, LeaveMeshCommand.self, LedgerCommand.self,
                    TunnelCommand.self, SimulateCommand.self,
                ]),
        ])
}

@main
enum Program {
    /// Not `async`, because the guards and the root helper must start before any other thread.
    static func main() {
        CrashLog.install()
        if CommandLine.arguments.dropFirst().first == supervisorArgument {
            exit(superviseDatastore(CommandLine.arguments))
        }
        if CommandLine.arguments.dropFirst().first == ResolverIntegration.guardArgument {
            exit(ResolverIntegration.runGuard(Array(CommandLine.arguments.dropFirst(2))))
        }
        if CommandLine.arguments.dropFirst().first == PersistentDevice.guardArgument {
            exit(PersistentDevice.runGuard(Array(CommandLine.arguments.dropFirst(2))))
        }
        if CommandLine.arguments.dropFirst().first == HostCleanup.guardArgument {
            exit(HostCleanup.runGuard(Array(CommandLine.arguments.dropFirst(2))))
        }
        CoreDumps.forbid()
        if CommandLine.arguments.dropFirst().first == StoppedProtection.bootArgument {
            exit(StoppedProtection.applyAtBoot())
        }
        let providerArguments = runAsKairosProvider()
        HostResolver.prepareProcess()
        if CommandLine.arguments.dropFirst().first == RootHelper.argument { RootHelper.run() }
        let input = ProcessInput.current
        ProcessLog.selectFormat(from: input)
        if input.hadTokenArgument {
            ProcessLog.log(
                .warning, "other users can read a token on the command line; use --token-file")
        }

        do {
            let arguments = protectingDashedValues(
                try providerArguments ?? EdgeVPNCompatibility.arguments(input))
            var command = try parse(arguments)
            if (command as? any SecretCommand)?.printsSecret == true { try makeOutputPrivate() }
            if let dispatch = MeshDispatch(command, arguments: arguments) {
                run(.inSavedMeshes(dispatch))
            }
            if let asynchronous = command as? any AsyncParsableCommand {
                run(.local(asynchronous))
            }
            try command.run()
        } catch {
            finish(with: error)
        }
    }

    /// Returns the command that remains to be run, or `nil` if the binary has its usual name.
    private static func runAsKairosProvider() -> [String]? {
        guard KairosProvider.isCalled(CommandLine.arguments.first ?? "") else { return nil }
        do throws(CommandFailure) {
            return try KairosProvider.dispatch(Array(CommandLine.arguments.dropFirst()))
        } catch {
            exitProgram(error)
        }
    }

    /// The parser builds the whole tree of commands, and the options of each level. Only help,
    /// errors and default subcommands need that.
    private static func parse(_ arguments: [String]) throws -> any ParsableCommand {
        let (type, depth) = try findSubcommand(in: arguments)
        if arguments.first != "help", let brief = type as? any BriefHelp.Type,
            brief.isHelpRequest(arguments.dropFirst(depth))
        {
            throw CleanExit.message(brief.briefHelp)
        }
        if arguments.first != "help", type.configuration.subcommands.isEmpty,
            let command = try? type.parse(Array(arguments.dropFirst(depth)))
        {
            return command
        }
        return try EdgeVPNCommand.parseAsRoot(arguments)
    }

    /// The main thread hands the command to a task, and never uses it again.
    private enum PendingCommand: @unchecked Sendable {
        case local(any AsyncParsableCommand)
        case inSavedMeshes(MeshDispatch)

        func run() async throws {
            switch self {
            case .local(var command): try await command.run()
            case .inSavedMeshes(let dispatch): try await dispatch.run()
            }
        }
    }

    private static func run(_ pending: PendingCommand) -> Never {
        // The main thread's own priority would make Dispatch lower the nice value of its threads.
        Task(priority: .medium) {
            do { try await pending.run() } catch { finish(with: error) }
            exitProgram(.done)
        }
        // All other threads block signals.
        var none = sigset_t()
        while true { sigsuspend(&none) }
    }

    private static func finish(with error: any Error) -> Never {
        if let failure = error as? CommandFailure { exitProgram(failure) }
        if let failure = error as? APIClientError { exitProgram(CommandFailure(failure)) }
        let isHelp = EdgeVPNCommand.exitCode(for: error).isSuccess
        let message = EdgeVPNCommand.fullMessage(for: error)
        if isHelp { print(message) } else { ProcessLog.print(.error, message) }
        exitProgram(isHelp ? .done : .invalidUsage)
    }
}
