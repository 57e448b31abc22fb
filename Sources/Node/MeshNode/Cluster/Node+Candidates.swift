import Consensus
import Membership
import MeshBase

extension MachineFacts {
    var isVoterCandidate: Bool {
        get { self[.voterCandidate] != nil }
        set { self[.voterCandidate] = newValue ? [] : nil }
    }
}

/// Lets the machines that may vote find each other in a mesh that is not fully connected.
extension Node {
    mutating func candidateFound() {
        guard membership.election.isCandidate, !membership.isSmall else { return }
        membership.scheduleSearch(at: context.now.boot)
    }

    mutating func updateLeadingCandidates() {
        membership.leadingCandidates = []
        guard membership.election.isCandidate else { return }
        let candidates = members.filter {
            $1.facts.isVoterCandidate && $1.state != .dead && $1.state != .left
        }
        membership.leadingCandidates = cluster.founding.leading(among: Array(candidates.keys))
    }
}
