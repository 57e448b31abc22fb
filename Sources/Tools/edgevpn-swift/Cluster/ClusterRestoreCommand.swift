import ArgumentParser
import NodeClient
import Operations

extension ClusterCommand {
    struct Restore: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "restore",
            abstract: "Restore the cluster from a snapshot, or recover from a lost quorum.",
            discussion: """
                Run this on the server that has the snapshot, while the nodes are running. The \
                datastore stops on all servers, this machine starts it from the snapshot, and the \
                other servers move their data to a backup directory and rejoin. Without a snapshot, \
                this machine's current data is used: do that when most servers are lost. A snapshot \
                that is damaged or belongs to another cluster is rejected before anything stops. \
                Nothing is deleted. It supports etcd, K3s and kubeadm.
                """)

        @Argument(
            help: ArgumentHelp(
                "A snapshot taken by the node, `etcdctl snapshot save` or `k3s etcd-snapshot save`.",
                valueName: "snapshot"))
        var snapshot: String?

        @Option(
            help: ArgumentHelp(
                "Continue without this stopped or lost server. Repeat for each server.",
                valueName: "machine"))
        var without: [String] = []

        @Flag(help: "Accept a snapshot of another cluster. Plain etcd only.")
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
            let result = try await ProgressPrinter(isSilent: output.json).printUntilDone(
                begun,
                fix: "the other servers continue with their existing data; nothing was deleted"
            ) {
                try await client.ask(ShowRestore())
            }
            try output.show(result) { "" }
        }
    }
}
