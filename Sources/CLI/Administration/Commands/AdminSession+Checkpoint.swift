import AdminLog
import MeshBase
import Operations
import ProcessSupport

extension AdminSession {
    /// Discards all history that the session's key may discard.
    package func checkpoint() async throws -> AdminOutcome {
        guard let entry = try signCheckpoint(minimumSavings: 1) else {
            var outcome = AdminOutcome("this key has no history to discard")
            if trust.synchronizedSponsors.isEmpty, !trust.invitations.isEmpty {
                outcome.notes = ["joins are kept until this node has run for two minutes"]
            }
            return outcome
        }
        let count = state.entries.count + 1 - mesh.applying([entry]).log.entries.count
        let entries = counted(count, "entry", "entries")
        var outcome = try await perform(
            AdminRequest("discarded \(entries) of the admin log", AdminCommand(entries: [entry])))
        if prompt.isDryRun { outcome.notes = ["the admin log discards \(entries)"] }
        return outcome
    }

    /// The checkpoint that should precede a command. None precedes a command that voids entries,
    /// which may bring earlier ones back into effect.
    func dueCheckpoint(before entries: [AdminEntry]) -> AdminEntry? {
        guard !entries.isEmpty,
            !entries.contains(where: { $0.body.voidsEntries || $0.checkpoint != nil })
        else { return nil }
        return try? signCheckpoint(minimumSavings: AdminLimits.checkpointSavings)
    }

    private func signCheckpoint(minimumSavings: Int) throws -> AdminEntry? {
        let scope = CheckpointScope(
            members: try trust.credentials(without: []),
            confirmed: Set(try trust.synchronizedSponsors.map { try nodeID($0, "member") }))
        return try sign { signer, _ in
            AdminCommand(
                entries: [try signer.checkpoint(scope, minimumSavings: minimumSavings)].compactMap(
                    \.self))
        }.entries.first
    }
}
