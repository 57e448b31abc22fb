import ArgumentParser
import NodeClient
import Operations

struct ClusterCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "cluster", abstract: "Inspect and manage the etcd or Kubernetes cluster.",
        discussion: """
            Examples:

              edgevpn-swift cluster status
              edgevpn-swift cluster explain
              edgevpn-swift cluster kubeconfig > kubeconfig
              edgevpn-swift cluster backup save cluster.backup
              edgevpn-swift cluster restore cluster.backup
            """,
        subcommands: [
            Status.self, Explain.self, Init.self, Takeover.self, Reset.self, Keep.self, Leave.self,
            Rejoin.self, Remove.self, Move.self, Scale.self, Snapshot.self, Backup.self,
            Restore.self,
            Adopt.self, UndoAdoption.self, Appoint.self, Upgrade.self, ClusterRebootCommand.self,
            Pause.self,
            Resume.self,
            Env.self,
            Kubeconfig.self,
            Credential.self, MayStart.self,
        ], defaultSubcommand: Status.self)

    struct Status: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "status",
            abstract: "Show the cluster's machines, Services, planned changes and bootstrap.")

        @OptionGroup var targets: TargetOptions
        @OptionGroup var node: APIOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            let fleet = try await targets.fleet(node)
            if let fleet, fleet.single == nil {
                return try output.show(fleet: await fleet.map { try await $0.ask(ShowCluster()) }) {
                    FleetText.table($0, ["PHASE", "ROLE", "REASON"]) {
                        [
                            [
                                $0.cluster.phase.rawValue, $0.cluster.role ?? "-",
                                $0.cluster.reason ?? "-",
                            ]
                        ]
                    }
                }
            }
            let client = try fleet?.single ?? node.client()
            let status = try await client.ask(ShowCluster())
            let services = output.json ? nil : try await client.ask(ShowStatus()).services
            let isEtcd =
                output.json || fleet != nil ? false : (try? await node.ask(ShowEtcdClient())) != nil
            try output.show(status, isProse: true) {
                ClusterText.status(status, services: services ?? [], isEtcd: isEtcd)
            }
        }

    }
}
