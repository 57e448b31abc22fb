import ArgumentParser
import Operations
import ProcessSupport

struct ClusterCommand: AsyncParsableCommand {
    /// API operations that only external clients use.
    static let configuration = CommandConfiguration(
        commandName: "cluster", abstract: "Inspect and manage the etcd or Kubernetes cluster.",
        discussion: """
            Examples:

              edgevpn-swift cluster status
              edgevpn-swift cluster explain
              edgevpn-swift cluster kubeconfig > kubeconfig
              edgevpn-swift cluster restore snapshot.db
            """,
        subcommands: [
            Status.self, Explain.self, Init.self, Takeover.self, Reset.self, Keep.self, Leave.self,
            Rejoin.self, Remove.self, Restore.self, Upgrade.self, Env.self, Kubeconfig.self,
            MayStart.self,
        ], defaultSubcommand: Status.self)

    struct Status: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "status",
            abstract: "Show the cluster's phase, founder, members and bootstrap certificates.")

        @OptionGroup var node: APIOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            let status = try await node.ask(ShowCluster())
            let isEtcd = output.json ? false : (try? await node.ask(ShowEtcdClient())) != nil
            try output.show(status, isProse: true) { describe(status, isEtcd: isEtcd) }
        }

        private func describe(_ status: ClusterStatusModel, isEtcd: Bool) -> String {
            let cluster = status.cluster
            let name = { (id: String) in
                status.hostnames[id].map { "\($0) (\(shortID(id)))" } ?? shortID(id)
            }
            let list = { (ids: [String]) in
                ids.isEmpty ? "none" : ids.map(name).joined(separator: ", ")
            }
            var rows = [["phase", cluster.phase.rawValue]]
            let findings = cluster.findings ?? []
            if findings.isEmpty, let reason = cluster.reason, !reason.isEmpty {
                rows.append(["reason", reason])
            }
            rows += findingRows(findings)
            if let policy = status.policy { rows.append(["policy", policy]) }
            if let role = cluster.role { rows.append(["role", role]) }
            if let generation = cluster.generation {
                rows.append(["generation", "\(generation)"])
            }
            if let founder = cluster.founder { rows.append(["founder", name(founder)]) }
            if let voters = cluster.voters {
                let quorum = cluster.quorum.map { " (\($0) must agree)" } ?? ""
                rows.append(["voters", list(voters) + quorum])
            }
            if let members = cluster.members { rows.append(["members", list(members)]) }
            if let agents = cluster.agents { rows.append(["agents", list(agents)]) }
            if let voters = cluster.leaseVoters {
                rows.append(["leases", "decided by a majority of \(list(voters))"])
            }
            if let endpoints = status.endpoints {
                rows.append(["endpoints", endpoints.joined(separator: ", ")])
            }
            if isEtcd { rows.append(["etcdctl", "configure it with `\(Env.usage)`"]) }
            for decision in status.certificates {
                rows.append([
                    decision.register,
                    "\(decision.value), signed by \(list(decision.signers))",
                ])
            }
            if cluster.phase == .ready || cluster.phase == .joined {
                rows.append([
                    "more machines", "start them with the same token to add them to the cluster",
                ])
            }
            return table(["", ""], rows).split(separator: "\n").dropFirst()
                .joined(separator: "\n")
        }
    }
}
