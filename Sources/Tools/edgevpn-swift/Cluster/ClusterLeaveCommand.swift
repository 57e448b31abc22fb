import ArgumentParser

extension ClusterCommand {
    struct Leave: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "leave",
            abstract: "Remove this machine from the cluster.",
            discussion: """
                One of the remaining servers removes this machine from the datastore. This \
                machine then stops its datastore and renames the data. It stays in the mesh. If \
                the remaining servers would have no quorum, the command changes nothing and exits \
                with status 3. To cancel a pending leave, or to join the cluster again later, run \
                `cluster rejoin`.
                """)

        @OptionGroup var node: MachineOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            let status = try await node.client().leaveCluster()
            try output.show(status) { "\(node.on ?? "this machine") has left the cluster" }
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "remove",
            abstract: "Remove a permanently failed machine from the cluster.",
            discussion: """
                Run this command on a server. It rejects a machine that is still online: run \
                `cluster leave` on that machine instead. If a removed machine comes back, it \
                moves its data to a backup directory and joins again. To keep it out of the mesh \
                as well, use `revoke`.
                """,
            aliases: ["rm", "delete"])

        @Argument(help: "The machine's name in the datastore, hostname, address or node ID.")
        var machine: String
        @OptionGroup var node: MachineOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            let removed = try await node.client().removeFromCluster(machine)
            try output.show(removed) { "\(removed.name) was removed from the datastore" }
        }
    }
}
