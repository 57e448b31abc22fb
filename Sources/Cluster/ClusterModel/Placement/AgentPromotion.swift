import Cryptography
import MeshBase

/// Which agent, if any, replaces a server that left or was removed.
package enum AgentPromotion: Hashable, Sendable {
    /// The cluster has enough servers, or its members are not known yet.
    case complete
    /// Membership changes only while all voters respond and no node is joining.
    case postponed
    /// A machine is joining as a server.
    case joining
    /// No agent is eligible.
    case nobody
    case promotionCandidate(NodeID)
}

extension Roster {
    /// Selects the best-placed eligible agent from published facts, so that all nodes agree.
    package var agentPromotion: AgentPromotion {
        guard bootstrapping == .ready, !members.isEmpty, members.count < serverLimit else {
            return .complete
        }
        let isUnderWay = machines.values.contains {
            $0.presence == .here && $0.joinStatus?.obstacle == .becomesServer
        }
        if isUnderWay { return .joining }
        guard obstacle(to: .promote) == nil else { return .postponed }
        let candidates = promotableAgents.filter(followsTarget)
        let successors = candidates.filter { machines[$0]?.succeedsServer == true }
        if let best = nextServer(
            among: successors.isEmpty ? candidates : successors, joining: serverNodes)
        {
            return .promotionCandidate(best)
        }
        // An agent's member list lags behind what the new servers report.
        let servers = machines.values.count {
            $0.presence == .here && $0.role == .server && $0.isReady
        }
        return servers > members.count ? .joining : .nobody
    }
}
