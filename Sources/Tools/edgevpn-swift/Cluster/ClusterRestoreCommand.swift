import ArgumentParser
import Glibc
import Operations
import ProcessSupport

extension ClusterCommand {
    struct Restore: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "restore",
            abstract: "Restore etcd or K3s from a snapshot, or recover from a lost quorum.",
            discussion: """
                Run this on the server that has the snapshot, while the nodes are running. The \
                datastore stops on all servers, this machine starts it from the snapshot, and the \
                other servers move their data to a backup directory and rejoin. Without a snapshot, \
                this machine's current data is used: do that when most servers are lost. A snapshot \
                that is damaged or belongs to another cluster is rejected before anything stops. \
                Nothing is deleted.
                """)

        @Argument(
            help: ArgumentHelp(
                "A snapshot taken by the node, `etcdctl snapshot save` or `k3s etcd-snapshot save`.",
                valueName: "snapshot"))
        var snapshot: String?

        @Option(
            name: .long,
            help: ArgumentHelp(
                "Continue without this stopped or lost server. Repeat for each server.",
                valueName: "machine"))
        var without: [String] = []

        @Flag(name: .long, help: "Accept a snapshot of another cluster. Plain etcd only.")
        var allowForeign = false

        @OptionGroup var node: APIOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            // A large snapshot is read before anything is stopped.
            let client = try node.client(timeout: .seconds(300))
            let begun = try await client.ask(
                RestoreCluster(
                    snapshot: try snapshot.map { try absolutePath($0, option: "SNAPSHOT") },
                    without: without, allowForeign: allowForeign))
            try await ProgressPrinter(output: output).follow(
                begun,
                fix: "the other servers continue with their existing data; nothing was deleted"
            ) {
                try await client.ask(ShowRestore())
            }
        }
    }
}

/// Resolves a path for the node, which has a different working directory.
func absolutePath(_ path: String, option: String) throws -> String {
    guard let real = realpath(path, nil) else {
        throw CommandFailure.usageError(
            option, "\(path): \(String(cString: strerror(errno)))",
            fix: "specify a file on this machine")
    }
    defer { free(real) }
    return String(cString: real)
}

/// Prints the steps of a long-running operation as they complete.
struct ProgressPrinter {
    let output: OutputOptions

    /// - Parameter fix: the advice to print on failure.
    /// - Parameter ask: fetches the current state.
    func follow(
        _ begun: ProgressModel, fix: String, _ ask: () async throws -> ProgressModel
    ) async throws {
        var state = begun
        var shown = 0
        while true {
            if !output.json {
                for step in state.steps.dropFirst(shown) {
                    write(bytes: Array("\(step.printable)\n".utf8), to: STDOUT_FILENO)
                }
            }
            shown = max(shown, state.steps.count)
            switch state.state {
            case .running: break
            case .done:
                if output.json { try output.show(state) { "" } }
                return
            case .failed:
                throw CommandFailure.operating(state.problem ?? "the operation failed", fix: fix)
            case .none:
                throw CommandFailure.operating(
                    "the node restarted during the operation",
                    fix: "the node resumes or rolls back automatically; check "
                        + "`edgevpn-swift cluster status`")
            }
            try await Task.sleep(for: .milliseconds(500))
            state = try await ask()
        }
    }
}
