import Administration
import ArgumentParser
import NodeClient
import Operations

extension ClusterCommand {
    struct Pause: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "pause",
            abstract: "Stop the datastore on this machine, and keep it stopped.",
            discussion: """
                Use this command for maintenance that needs K3s or etcd stopped, such as `k3s \
                certificate rotate` or a rollback. The machine stays in the mesh and the cluster, \
                and the pods of K3s keep running. The pause outlasts reboots. It ends with `cluster \
                resume` or, on a server, with a successful `cluster restore`.
                """)

        @OptionGroup var node: APIOptions
        @OptionGroup var output: OutputOptions
        @Flag(help: "Do not ask for confirmation.")
        var yes = false

        func run() async throws {
            // An init system gives the datastore 90 s to stop.
            let client = try node.client(timeout: .seconds(180))
            try Prompt(isAssumed: yes).confirmOnTerminal(
                """
                Plan:
                  this machine: stops its datastore until `cluster resume`
                  the cluster: is unavailable unless more than half of its servers keep running

                Pause the datastore?
                """)
            try output.show(try await client.ask(PauseDatastore())) {
                "the datastore is stopped; to start it, run `edgevpn-swift cluster resume`"
            }
        }
    }

    struct Resume: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "resume",
            abstract: "Start the datastore again after `cluster pause`.")

        @OptionGroup var node: APIOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            try output.show(try await node.ask(ResumeDatastore())) {
                "the pause has ended; to wait for the datastore, run `edgevpn-swift wait-for cluster`"
            }
        }
    }
}
