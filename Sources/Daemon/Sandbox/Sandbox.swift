import CSandbox
import Configuration
import Daemon
import Glibc
import HostNetwork
import LinuxIO
import Logging
import Operations
import ProcessSupport
import Storage

/// Splits a node that was started as root in two, before it reads its state or the network.
///
///     this process: own user, network capabilities, system call filter       HelperClient
///          |  HelperRequest, over a socket pair                              HelperChannel
///     its child: root                                                        RootHelper
///          |
///     state directory, configuration, host network, resolver, datastore
package enum Sandbox {
    /// The ID needs no entry in /etc/passwd, because it owns no file. Distributions and systemd leave
    /// it unassigned, and a container's usual 65,536 IDs include it.
    private static let defaultID: UInt32 = 65_523
    private static let userName = "edgevpn-swift"

    /// A ``SandboxEntry``.
    @Sendable package static func enter(
        _ start: StartSettings, _ logger: Logger
    ) throws -> (sandbox: (any NodeSandbox)?, model: SandboxModel?) {
        guard geteuid() == 0 else { return (nil, nil) }
        guard start.config.usesSandbox else {
            return (nil, SandboxModel(inactiveBecause: "the sandbox option is off"))
        }
        let passwords = (try? readFile("/etc/passwd", limit: 1 << 24)) ?? []
        let (user, group) = account(inPasswordFile: String(decoding: passwords, as: UTF8.self))
        if let obstacle = obstacle(user: user, group: group) {
            logger.warning("running as root, without the sandbox: \(obstacle)")
            return (nil, SandboxModel(inactiveBecause: obstacle))
        }
        let setup = try HelperSetup(start, user: user, group: group)
        if let name = start.config.interfaceName { PersistentDevice.waitForPreviousGuard(name) }
        do throws(SystemCallError) {
            let client = try HelperClient(setup, logger: logger)
            kernelBroker.withLock { $0 = client }
            try check(
                csandbox_become(user, group, start.config.interfaceName != nil),
                "switch to user \(user)")
            try check(csandbox_filter(), "install the system call filter")
            return (client, SandboxModel(user: user, helperProcess: client.process))
        } catch {
            throw CommandFailure.operating(
                "cannot enter the sandbox: \(error)", fix: "fix that error, or pass --sandbox off")
        }
    }

    /// Returns the IDs of the user `edgevpn-swift`, or else the default ones. It parses the file,
    /// because a static binary cannot load NSS modules.
    package static func account(inPasswordFile text: String) -> (user: UInt32, group: UInt32) {
        let line = text.split(separator: "\n").first { $0.hasPrefix("\(userName):") } ?? ""
        let ids = line.split(separator: ":", omittingEmptySubsequences: false).dropFirst(2).prefix(
            2
        )
        .compactMap { UInt32($0) }.filter { $0 != 0 && $0 != .max }
        return ids.count == 2 ? (ids[0], ids[1]) : (defaultID, defaultID)
    }

    private static func obstacle(user: UInt32, group: UInt32) -> String? {
        guard csandbox_has_filters() else { return "the kernel does not support seccomp filters" }
        let result = csandbox_probe(user, group)
        return switch -result {
        case 0: nil
        case ESRCH: "/proc is not mounted for this PID namespace"
        case EPERM, EINVAL:
            "cannot switch to user \(user), which requires CAP_SETUID, CAP_SETGID and, in a user "
                + "namespace, a mapping for that ID"
        default: "\(SystemCallError("switch to user \(user)", code: result))"
        }
    }

    private static func check(_ result: Int32, _ operation: String) throws(SystemCallError) {
        guard result == 0 else { throw SystemCallError(operation, code: result) }
    }
}

/// The helper's first message. It is sent before privileges are dropped, and is the only one that the
/// helper trusts: every path and program that the helper uses follows from it.
struct HelperSetup: Codable, Sendable {
    /// Of the network process.
    let user: UInt32
    let group: UInt32
    /// The files behind its standard output and standard error.
    let outputFiles: [String]
    let configFile: String?
    let inputs: SettingsLoader.Inputs
    let mesh: DatastoreLaunch.Mesh
    let statePath: String
    let stateMarker: String?
    /// A live boot overrides what the sources specify for these two.
    private let chosenStateDirectory: String?
    private let hasCluster: Bool

    init(_ start: StartSettings, user: UInt32, group: UInt32) throws(CommandFailure) {
        (self.user, self.group) = (user, group)
        outputFiles = [1, 2].compactMap { SystemFile.linkTarget("/proc/self/fd/\($0)") }
        configFile = start.loader.configFile
        inputs = start.inputs
        mesh = DatastoreLaunch.Mesh(start.config, token: start.token)
        chosenStateDirectory = start.config.stateDirectory
        hasCluster = start.config.clusterKind != .none
        do throws(StorageError) {
            let location = try StateLocation.find(chosen: chosenStateDirectory)
            (statePath, stateMarker) = (location.path, location.marker)
        } catch {
            throw CommandFailure(NodeServiceError.storage(error))
        }
    }

    var location: StateLocation { StateLocation(path: statePath, marker: stateMarker) }

    var loader: SettingsLoader {
        SettingsLoader(
            flags: inputs.sources.flags, configFile: configFile,
            environment: inputs.sources.environment)
    }

    /// The options that the node started with.
    func options() throws(CommandFailure) -> DaemonOptions {
        var options = try loader.resolve(inputs.sources).options
        options.stateDirectory = chosenStateDirectory
        if !hasCluster { options.clusterKind = .none }
        return options
    }

    func launch(_ options: DaemonOptions) -> DatastoreLaunch {
        DatastoreLaunch(options, mesh: mesh, stateDirectory: statePath)
    }
}
