import MeshBase

/// Why no machine changes its role for `cluster scale`.
package enum ScalingObstacle: Hashable, Sendable {
    case noCluster
    /// More servers than the target cannot become agents.
    case fixedServers([Remedy.Machine])
    case notReady([Remedy.Machine])
    case tokenNotLoaded
    case changingRole([Remedy.Machine])
    case maintenance
    /// These machines do not follow the current number of servers.
    case unconfirmed([Remedy.Machine])
    case leaseVoters

    package var text: String {
        switch self {
        case .noCluster: "the mesh has no cluster, or this machine does not know its servers yet"
        case .fixedServers(let servers):
            "\(servers.names(joinedBy: "and")) cannot become agents"
        case .notReady(let servers):
            "not all servers are ready: \(servers.names(joinedBy: "and"))"
        case .tokenNotLoaded: ClusterRejoinError.tokenNotLoaded.text
        case .changingRole(let machines):
            "the role change of \(machines.names(joinedBy: "and")) has not finished"
        case .maintenance: "a restore, an upgrade or a token rotation is in progress"
        case .unconfirmed(let machines):
            "the number of servers is not confirmed by \(machines.names(joinedBy: "and"))"
        case .leaseVoters: "the lease voters have not followed the servers yet"
        }
    }

    package var remedy: Remedy {
        switch self {
        case .noCluster: Remedy(.local(.explain))
        case .fixedServers(let servers):
            Remedy(.configure(.automaticRole, on: .oneOf(servers)), "if it has \"role: server\"")
                .or(.manual("add it to cluster.agents in the access policy"))
        case .notReady, .tokenNotLoaded:
            Remedy(.run(.doctor, on: .server))
        case .changingRole, .maintenance, .leaseVoters: .awaitingScaling
        case .unconfirmed(let machines):
            Remedy(
                .manual("upgrade edgevpn-swift on \(machines.names(joinedBy: "and"))"),
                "if the problem persists")
        }
    }
}

extension Remedy {
    fileprivate static let awaitingScaling: Remedy = Remedy(
        waitingBecause: "the scaling continues automatically")
}

extension ClusterHealthState {
    /// For a cluster that has more servers than its target.
    var scalingRemedy: Remedy {
        guard case .waiting(let obstacle) = scalingStep else { return .awaitingScaling }
        switch obstacle {
        // These have their own findings.
        case .notReady, .tokenNotLoaded:
            return Remedy(waitingBecause: "the scaling continues when all servers work")
        default: return obstacle.remedy
        }
    }

    /// For a machine with `role: server` that finds no slot.
    var slotRemedy: Remedy {
        var remedy = Remedy()
        if serverLimit < 5 { remedy = remedy.or(.admin(.scale(servers: serverLimit + 2))) }
        if serverLimit > 1 {
            remedy = remedy.or(.local(.leave, on: .described("a server, to free its slot")))
        }
        return remedy
    }
}
