import ProcessSupport

/// Membership and the admin log.
extension Diagnosis {
    var trustFindings: [DoctorFinding] {
        guard let trust else { return [] }
        var findings = trust.alarms.map {
            DoctorFinding(
                code: $0.code, section: DoctorCode.tokenOpen.section, level: .problem,
                text: $0.text, fix: $0.fix)
        }
        if trust.status == .pending {
            findings.append(
                DoctorFinding(
                    .nodePending, .problem,
                    "this node is not a member: its token or invitation is closed, expired or "
                        + "used up",
                    fix: "run `edgevpn-swift admit \(trust.node)` on a member that has the admin "
                        + "key, or start this node with a new invitation"))
        }
        if !trust.pending.isEmpty {
            findings.append(
                DoctorFinding(
                    .peersPending, .note,
                    "\(counted(trust.pending.count, "node has", "nodes have")) tried to join with "
                        + "a token or invitation that is no longer valid",
                    fix: "run `edgevpn-swift peers --pending`, and admit only the IDs that you "
                        + "have verified"))
        }
        let outdated = trust.members.filter(\.outdated).map(\.label).sorted()
        if !outdated.isEmpty {
            findings.append(
                DoctorFinding(
                    .membersOutdated, trust.tokenOpen ? .note : .problem,
                    "these members run a release that accepts a closed token and rejects invited "
                        + "nodes: \(outdated.joined(separator: ", "))", fix: "upgrade them"))
        }
        if trust.needsRotation {
            findings.append(
                DoctorFinding(
                    .secretNotRotated, .note,
                    "no rotated discovery secret is current, so anyone who has the token can "
                        + "locate the members", fix: "run `edgevpn-swift rotate`"))
        }
        if trust.tokenOpen, status.cluster.works {
            findings.append(
                DoctorFinding(
                    .tokenOpen, .note, "anyone who has the token can still join the mesh",
                    fix: "when all machines have joined, run `edgevpn-swift token close`"))
        }
        return findings
    }
}
