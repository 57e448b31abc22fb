import ArgumentParser
import Operations
import ProcessSupport

extension ClusterCommand {
    struct Rejoin: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "rejoin",
            abstract: "Replace this machine's datastore data with a copy from the other servers.",
            discussion: """
                Use this command when the data on this machine is damaged. The datastore stops, \
                another server removes this machine, the data is renamed, and the machine joins \
                again. If the other servers have no quorum, the command changes nothing and exits \
                with status 3.
                """)

        @OptionGroup var node: APIOptions
        @OptionGroup var output: OutputOptions

        /// A removal and a join, with one retry each.
        private static let limit = Duration.seconds(400)

        func run() async throws {
            let client = try node.client()
            var status = try await client.ask(RejoinCluster())
            let end = ContinuousClock.now + Rejoin.limit
            while !status.cluster.works {
                guard ContinuousClock.now < end else {
                    throw CommandFailure.operating(
                        "this machine has not rejoined yet: \(status.cluster.reason ?? "no reason")",
                        fix: "the node keeps trying; run `edgevpn-swift doctor` to see the cause")
                }
                try await Task.sleep(for: .milliseconds(500))
                status = try await client.ask(ShowCluster())
            }
            try output.show(status) { "this machine has rejoined the cluster" }
        }
    }
}
