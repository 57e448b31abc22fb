import AdminLog
import Bootstrap
import MeshBase

/// Reports the limits that fill over the years, early enough for a remedy that keeps the cluster.
extension NodeFindings {
    private struct Capacity {
        let percent: Int
        /// Completes "N% of".
        let resource: String
        /// What happens at the limit.
        let effect: String
        let remedy: Remedy
    }

    private static let urgentPercent: Int = 95

    var capacityFindings: [Diagnostic] {
        let newVoters = Remedy(.run(.clusterAppoint, on: .thisMachine))
        let all = [
            Capacity(
                percent: node.cluster.leases.namePercent, resource: "the lease names",
                effect: "`lock` and `elect` accept no new name", remedy: newVoters),
            Capacity(
                percent: node.cluster.leases.changePercent, resource: "the changes of lease voters",
                effect: "the voters no longer follow the servers", remedy: newVoters),
            Capacity(
                percent: node.members.count * 100 / Peering.memberLimit,
                resource: "the member table",
                effect: "no machine can join",
                remedy: Remedy(
                    .run(.forget(Remedy.Machine(nil, name: "MACHINE")), on: .admin),
                    "if machines are gone"
                ).then(.manual("start short-lived machines with --ephemeral"))),
        ]
        return all.filter { $0.percent >= AdminBudget.warningPercent }.map {
            Diagnostic(
                .capacityLow, $0.percent < Self.urgentPercent ? .note : .problem,
                "the mesh has used \($0.percent)% of \($0.resource); at 100%, \($0.effect)",
                remedy: $0.remedy)
        } + [node.records.quotaProblem].compactMap(\.self)
    }
}
