import AccessPolicy
import AdminLog
import MeshBase
import Operations
import ProcessSupport

extension AdminSession {
    /// Signs what `forget --replaced-by` adds to `forget`. A pending successor is also admitted.
    func succession(of member: TrustMemberModel, by successor: TrustMemberModel) throws -> (
        entries: [AdminEntry], risks: [AdminRisk]
    ) {
        let (old, new) = (
            try nodeID(member.id, "forget"), try nodeID(successor.id, "--replaced-by")
        )
        guard old != new, mesh.machines.contains(new) else {
            throw CommandFailure.usageError(
                "--replaced-by",
                old == new
                    ? "a machine cannot replace itself" : "no member or pending node has that ID",
                fix: "start the new machine, and pass the ID that `edgevpn-swift id` prints there")
        }
        let status = mesh.status(of: new)
        guard status != .revoked else { throw CommandFailure(.nodeRevoked(new)) }
        var entries = try sign { signer, _ in
            let admission = try signer.admit(status == .pending ? [new] : [])
            let replacement = try signer.replace(
                old, credential: mesh.credential(of: old), with: new)
            return AdminCommand(entries: admission.entries + replacement.entries)
        }.entries
        var risks: [AdminRisk] = []
        if let content = try policy(replacing: old, with: new) {
            let names = (state.policyNames ?? [:]).mapValues { $0 == old.bytes ? new.bytes : $0 }
            entries += try sign { signer, _ in try signer.setPolicy(content, names: names) }.entries
            risks.append(
                AdminRisk(
                    .none, "the access policy lists \(new.short) in place of \(old.short)",
                    fix: "if your policy file has the old ID, replace it there too"))
        }
        return (entries, risks)
    }

    /// `nil` if the policy does not list the machine.
    private func policy(replacing old: NodeID, with new: NodeID) throws -> [UInt8]? {
        guard let content = mesh.policy?.content else { return nil }
        guard let policy = try? ResolvedPolicy(decoding: content) else {
            throw CommandFailure.refused(
                "this release cannot read the mesh's access policy",
                fix: "run the command with the release that applied the policy")
        }
        let changed = policy.replacing(old, with: new)
        return changed == policy ? nil : try changed.encoded()
    }
}
