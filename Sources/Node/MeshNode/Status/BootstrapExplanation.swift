import Bootstrap
import ClusterModel
import MeshBase

/// A human-readable explanation of the bootstrap status and the next steps.
package struct BootstrapExplanation: Hashable, Sendable {
    /// The current status, most important first.
    package var facts: [String]
    /// The operator's next steps, in order. Empty if no action is needed.
    package var next: [String]
}

extension NodeStatus {
    package var explanation: BootstrapExplanation {
        var text = BootstrapExplanation(facts: [], next: [])
        if let problem = membershipProblem {
            return BootstrapExplanation(
                facts: ["PROBLEM: \(problem.text)."],
                next: problem.remedy.instructions.map(Self.sentence))
        }
        guard let policy else {
            text.facts.append(
                "The token has no bootstrap policy: the mesh works, but no cluster is "
                    + "bootstrapped.")
            text.next.append(
                "Create a token with `\(replacementTokenCommand)` and start over with it.")
            return text
        }
        text.next += clusterEntry.instructions.map(Self.sentence)
        for finding in cluster.findings {
            let mark = finding.level == .note ? "Note" : "PROBLEM"
            text.facts.append("\(mark): \(finding.text).")
            text.next.append(Self.sentence(finding.remedy.text))
        }
        explainProgress(policy, into: &text)
        explainVoters(policy, into: &text)
        // An alarm is among the findings.
        if let bootstrap, bootstrapping.alarm == nil {
            text.next += bootstrap.remedy.instructions.map(Self.sentence)
        } else if bootstrapping.phase != .ready, cluster.phase == .none {
            text.next.append("Run `edgevpn-swift doctor` on a machine that has the cluster option.")
        }
        if let alarm = bootstrapping.alarm {
            text.facts.insert("ALARM: \(alarm).", at: 0)
        }
        return text
    }

    private func name(_ node: NodeID) -> String {
        if node == id { return "this machine" }
        return names[node].map { "\($0) (\(node.short))" } ?? node.short
    }

    private static func sentence(_ clause: String) -> String {
        clause.prefix(1).uppercased() + clause.dropFirst() + "."
    }

    private func explainProgress(_ policy: BootstrapPolicy, into text: inout BootstrapExplanation) {
        let owner = bootstrapping.owner.map { name($0) } ?? "an unknown node"
        switch bootstrapping.phase {
        case .ready:
            let votes = bootstrapping.readyCertificate?.votes.count ?? 0
            text.facts.append(
                "The cluster exists: \(owner) bootstrapped it. The decision is final and has "
                    + (votes == 1 ? "1 signature." : "\(votes) signatures."))
            text.next.append(
                "To add machines, start them with the same token and cluster option, or with an invitation if the token is closed."
            )
        case .starting, .claiming, .fenced:
            text.facts.append(
                bootstrapping.owner == nil
                    ? "The voters are electing the founder." : "\(owner) holds the bootstrap claim."
            )
        case .waiting, .refused, .none, .alarm:
            text.facts.append(
                bootstrapping.owner == nil
                    ? "No cluster has been bootstrapped yet."
                    : "\(owner) holds the bootstrap claim.")
        }
        if bootstrapping.generation > 1 {
            text.facts.append(
                bootstrapping.reset == nil
                    ? "This is generation \(bootstrapping.generation), which replaces an earlier bootstrap."
                    : "This is generation \(bootstrapping.generation); an operator reset the bootstrap."
            )
        }
        // Once the cluster exists, the bootstrap status does not reflect its health.
        if !bootstrapping.reason.isEmpty, bootstrapping.phase != .ready {
            text.facts.append("Status: \(bootstrapping.reason).")
        }
        if !cluster.reason.isEmpty, cluster.reason != bootstrapping.reason {
            text.facts.append("Local datastore: \(cluster.reason).")
        } else if bootstrapping.phase == .ready,
            !cluster.findings.contains(where: { $0.level > .note })
        {
            let count = cluster.members.count { $0.isVoter && $0.isStarted }
            let servers = count == 1 ? "1 server is" : "\(count) servers are"
            text.facts.append("The cluster is healthy: \(servers) responding.")
        }
        if case .designated(let founder) = policy.mode, policy.voterLimit == 1 {
            text.facts.append(
                "The token designates \(name(founder)) as the founder; no other node votes.")
        } else if policy.voterLimit == 1 {
            text.facts.append("The bootstrap policy is for 1 machine, which becomes the founder.")
        } else {
            text.facts.append(
                "The bootstrap policy is for \(policy.voterLimit) machines that elect the founder: "
                    + "\(bootstrapping.quorum) must agree, which tolerates "
                    + "\(policy.diskLosses) lost \(policy.diskLosses == 1 ? "disk" : "disks").")
        }
    }

    private func explainVoters(_ policy: BootstrapPolicy, into text: inout BootstrapExplanation) {
        for voter in bootstrapping.voters {
            var words: [String] = []
            if voter.node == id {
                words.append(bootstrapping.votingProblem.map { "not voting: \($0)" } ?? "voting")
            } else if bootstrapping.phase == .ready {
                continue
            } else if voter.answers {
                words.append("responding")
            } else if let silence = voter.silence {
                words.append("no response for \(Int(silence.inSeconds)) s")
            } else {
                words.append("not seen since this node started")
            }
            if voter.hasLocalData { words.append("already has datastore data") }
            text.facts.append("Voter \(name(voter.node)): \(words.joined(separator: ", ")).")
        }
    }

}
