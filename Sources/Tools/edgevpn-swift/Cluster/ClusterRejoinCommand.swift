import ArgumentParser

extension ClusterCommand {
    struct Rejoin: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "rejoin",
            abstract: "Replace this machine's datastore data with a copy from the other servers.",
            discussion: """
                Use this command when the data on this machine is damaged. The datastore stops, \
                another server removes this machine, the data is renamed, and the machine joins \
                again. If the other servers have no quorum, the command changes nothing and exits \
                with status 3. The command also undoes `cluster leave`.
                """)

        @OptionGroup var node: MachineOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            let status = try await node.client().rejoinCluster()
            try output.show(status) { "\(node.on ?? "this machine") has rejoined the cluster" }
        }
    }
}
