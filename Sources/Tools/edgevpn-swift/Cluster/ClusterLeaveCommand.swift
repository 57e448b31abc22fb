import ArgumentParser
import HTTPAPI
import Operations
import ProcessSupport

extension ClusterCommand {
    struct Leave: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "leave",
            abstract: "Remove this machine from the cluster permanently.",
            discussion: """
                One of the remaining servers removes this machine from the datastore. This \
                machine then stops its datastore and renames the data. It stays in the mesh. To \
                join the cluster again later, delete `cluster.left` from the state directory and \
                restart the node.
                """)

        @OptionGroup var node: APIOptions
        @OptionGroup var output: OutputOptions

        /// Long enough for requests to two servers in a row to time out.
        private static let limit = Duration.seconds(150)

        func run() async throws {
            let client = try node.client()
            var status = try await client.ask(LeaveCluster())
            let end = ContinuousClock.now + Leave.limit
            while status.cluster.phase != .none {
                guard ContinuousClock.now < end else {
                    throw CommandFailure.operating(
                        "this machine has not left the cluster yet: "
                            + "\(status.cluster.reason ?? "no server responds")",
                        fix: "the node keeps trying; run `edgevpn-swift cluster status` to "
                            + "check its progress")
                }
                try await Task.sleep(for: .milliseconds(500))
                status = try await client.ask(ShowCluster())
            }
            try output.show(status) { "this machine has left the cluster" }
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
                """)

        @Argument(help: "The machine's name in the datastore, or its hostname.") var machine: String
        @OptionGroup var node: APIOptions
        @OptionGroup var output: OutputOptions

        /// Several times as long as the datastore takes to change its members.
        private static let limit = Duration.seconds(60)

        func run() async throws {
            let client = try node.client()
            let removed = try await client.ask(RemoveMachine(machine))
            let end = ContinuousClock.now + Remove.limit
            while try await isThere(removed.name, client) {
                guard ContinuousClock.now < end else {
                    let reason = try await client.ask(ShowCluster()).cluster.reason
                    throw CommandFailure.operating(
                        "\(removed.name) has not been removed yet: "
                            + "\(reason ?? "no reason reported")",
                        fix: "check `edgevpn-swift cluster status`, then run this command again")
                }
                try await Task.sleep(for: .milliseconds(500))
            }
            try output.show(removed) { "\(removed.name) was removed from the datastore" }
        }

        /// Repeats the removal request, which is idempotent.
        private func isThere(_ name: String, _ client: APIClient) async throws -> Bool {
            do throws(APIClientError) {
                _ = try await client.ask(RemoveMachine(name))
                return true
            } catch {
                if case .answered(let failure) = error {
                    if failure.kind == .notFound { return false }
                    // The quorum is briefly lost during a membership change.
                    if failure.kind == .unavailable { return true }
                }
                throw error
            }
        }
    }
}
