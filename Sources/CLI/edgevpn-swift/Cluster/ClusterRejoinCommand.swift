import Administration
import ArgumentParser

extension ClusterCommand {
    struct Rejoin: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "rejoin",
            abstract: "Replace this machine's datastore data with a copy from the other servers.",
            discussion: """
                Use this command when the data on this machine is damaged, or belongs to a \
                history that you no longer want and that has no quorum. The datastore stops, \
                another server removes this machine, the data is renamed, and the machine joins \
                again. If the other servers have no quorum, the command changes nothing and exits \
                with status 3. The command also undoes `cluster leave`.
                """)

        @OptionGroup var node: MachineOptions
        @OptionGroup var output: OutputOptions
        @Flag(help: "Do not ask for confirmation.")
        var yes = false

        func run() async throws {
            let client = try await node.client()
            try Prompt(isAssumed: yes).confirmOnTerminal(
                """
                Plan:
                  \(node.on ?? "this machine"): stops its datastore and pods, renames the data and joins again

                Rejoin the cluster?
                """)
            let status = try await client.rejoinCluster()
            try output.show(status) { "\(node.on ?? "this machine") has rejoined the cluster" }
        }
    }
}
