import MeshBase
import Operations
import ProcessSupport

/// The output of the `cluster` commands.
package enum ClusterText {
    package static let environmentUsage = #"eval "$(edgevpn-swift cluster env)""#

    package static func status(
        _ status: ClusterStatusModel, services: [ServiceModel] = [], isEtcd: Bool
    ) -> String {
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
        rows += findingRows(findings).map { [$0.label, $0.text] }
        if let role = cluster.role { rows.append(["role", role]) }
        if let members = cluster.members { rows.append(["members", list(members)]) }
        if let agents = cluster.agents { rows.append(["agents", list(agents)]) }
        rows += services.map { ["service", $0.summary] }
        rows += (cluster.changes ?? []).map {
            ["change", "\($0.change) of \($0.hostname), \($0.phase): \($0.waitingFor)"]
        }
        for site in cluster.sites ?? [] {
            let names = site.machines.map { status.hostnames[$0] ?? shortID($0) }.sorted()
            rows.append(["site", "\(site.name): \(names.joined(separator: ", "))"])
        }
        if let voters = cluster.leaseVoters {
            rows.append(["leases", "decided by a majority of \(list(voters))"])
        }
        if let endpoints = status.endpoints {
            rows.append(["endpoints", endpoints.joined(separator: ", ")])
        }
        if isEtcd { rows.append(["etcdctl", "configure it with `\(environmentUsage)`"]) }
        if let policy = status.policy { rows.append(["policy", policy]) }
        if let generation = cluster.generation { rows.append(["generation", "\(generation)"]) }
        if let founder = cluster.founder { rows.append(["founder", name(founder)]) }
        if let voters = cluster.voters {
            let quorum = cluster.quorum.map { " (\($0) must agree)" } ?? ""
            rows.append(["voters", list(voters) + quorum])
        }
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

    package static func explanation(_ text: ExplanationModel) -> String {
        let next = text.next.isEmpty ? [] : ["", "What you can do:"] + text.next.map { "- \($0)" }
        return (text.facts + next).joined(separator: "\n")
    }

    /// Returns the shell commands that configure etcdctl.
    package static func environment(_ client: EtcdClientModel) -> String {
        [
            ("ENDPOINTS", client.endpoints.joined(separator: ",")),
            ("CACERT", client.caFile), ("CERT", client.certificateFile),
            ("KEY", client.keyFile),
        ].map { name, value in "export ETCDCTL_\(name)=\(value.shellQuoted)" }
            .joined(separator: "\n")
    }
}
