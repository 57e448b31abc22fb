import AdminLog
import MeshBase
import Operations
import RecoveryPlanning

extension AdminSession {

    /// Keeps the cluster open to new machines if a command removes its last bootstrap voter.
    ///
    /// - Returns: a line for the plan, and the endorsement if this session's key can sign it.
    func voterHandover(excluding ids: Set<String>) async throws -> (
        risk: AdminRisk, endorsement: RecoveryPlan?
    )? {
        guard !ids.isEmpty, let duties = try? await client.appointmentReport(),
            let plan = RecoveryPlan(
                endorsingWithout: Set(try ids.map { try nodeID($0, "member") }), duties,
                owner: state.owner)
        else { return nil }
        let text = "no voter of the cluster's bootstrap remains a member"
        guard key.id == plan.owner else {
            let fix =
                "before new machines can join the cluster, run `edgevpn-swift cluster appoint` with the owner key"
            return (AdminRisk(.none, text, fix: fix), nil)
        }
        return (
            AdminRisk(.none, text, fix: "the owner key endorses the bootstrap in their place"), plan
        )
    }
}
