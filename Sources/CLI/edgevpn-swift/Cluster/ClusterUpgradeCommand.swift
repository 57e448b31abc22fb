import ProcessSupport
import ArgumentParser
import NodeClient
import Operations

extension ClusterCommand {
    struct Upgrade: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "upgrade",
            abstract: "Upgrade K3s on all machines, one at a time (experimental).",
            discussion: """
                Copy the new K3s binary to the same path on every machine, then run this command \
                on a server, or select one with --on. Each machine makes a private copy and verifies its hash before it runs \
                the copy. Servers are upgraded first, each while all servers are ready, \
                and after the pods that can move have left it. The upgrade \
                stops at the first machine that does not become ready. The previous binary is kept \
                as k3s.previous, and this server first takes a snapshot.

                To roll back, pass k3s.previous. If that has an earlier version of etcd, the command \
                changes nothing, and prints the steps that restore the snapshot.
                """)

        @Option(
            name: .customLong("k3s"),
            help: ArgumentHelp(
                "Install this K3s binary, which must be at the same path on every machine.",
                valueName: "file"))
        var file: String

        @Flag(
            help:
                "Allow a version change that Kubernetes or etcd does not support, and continue without a snapshot if that fails."
        )
        var anyVersion = false

        @OptionGroup var node: MachineOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            // The snapshot is taken before the response.
            let client = try await node.client(timeout: .seconds(600))
            guard node.on == nil || file.hasPrefix("/") else {
                throw CommandFailure.usageError(
                    "--k3s", "another machine needs an absolute path",
                    fix: "specify the path that the file has there")
            }
            let path = node.on == nil ? try absolutePath(file, option: "--k3s") : file
            let begun = try await client.ask(UpgradeCluster(file: path, anyVersion: anyVersion))
            let result = try await ProgressPrinter(isSilent: output.json).printUntilDone(
                begun,
                fix:
                    "the upgrade stopped at that machine; fix it and run this command "
                    + "again, or pass the previous binary to --k3s to roll back the machines before it"
            ) {
                try await client.ask(ShowUpgrade())
            }
            try output.show(result) { "" }
        }
    }
}
