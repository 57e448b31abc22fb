import MeshBase

/// Why a ``ClusterChange`` may not happen now.
package enum Obstacle: Error, Hashable, Sendable {
    /// What must happen before a machine that is online can be forgotten or removed.
    package enum Retirement: Hashable, Sendable { case stop, leave, move, startOthers }

    case noCluster
    case notInside
    /// Only a working voter can change the membership.
    case notServing
    case splitBrain
    case otherHistory(Remedy.Machine)
    case notReady([Remedy.Machine])
    case serverMissing
    /// Two servers are left of this number, and the quorum needs both.
    case noSpareServer(of: Int)
    case dataDiffers([Remedy.Machine])
    case noQuorum(Majority)
    case costsQuorum(Majority)
    /// The data on this machine may be the only usable copy.
    case othersLackQuorum
    /// The other servers are too few for a quorum, even if all of them work.
    case indispensable
    case lastServer
    /// The datastore would reject the removal until this finding is resolved.
    case blocked(by: Diagnostic)
    case stillReachable(Remedy.Machine, first: Retirement)
    case online(Remedy.Machine, first: Retirement)
    case tokenNotLoaded
    /// The other servers would remove this one, which could then not join again.
    case wrongVersion
    /// More servers than the target cannot become agents.
    case fixedServers([Remedy.Machine])
    case scaling
    case changingRole([Remedy.Machine])
    case maintenance
    /// These machines do not follow the current number of servers.
    case unconfirmed([Remedy.Machine])
    case leaseVoters
    case otherChange(Remedy.Machine, PlannedChange)
    case rebootUnfinished(Remedy.Machine)
    /// These servers have not granted a machine's turn.
    case ungranted([Remedy.Machine])

    package var text: String {
        switch self {
        case .noCluster: "the mesh has no cluster, or this machine does not know its servers yet"
        case .notInside: "this machine is not an active server or agent of the cluster"
        case .notServing: "this machine is not a server, or its datastore has no quorum"
        case .splitBrain: "the cluster has two histories"
        case .otherHistory(let server):
            "the data on \(server.name) belongs to another history of the cluster"
        case .notReady(let machines):
            "the cluster is not healthy: \(machines.names(joinedBy: "and")) "
                + "\(machines.count == 1 ? "is" : "are") not ready"
        case .serverMissing: "a server is missing, so a move would risk the quorum"
        case .noSpareServer(let target):
            "the cluster has only 2 of its \(target) servers, and the quorum needs both"
        case .dataDiffers(let servers):
            "the etcd data on \(servers.names(joinedBy: "and")) may be damaged"
        case .noQuorum(let servers):
            "the datastore cannot remove a machine with \(servers.count) of \(servers.servers) responding"
        case .costsQuorum(let servers):
            "the datastore will lose its quorum: \(servers.count) of its \(servers.servers) would stay online"
        case .othersLackQuorum:
            "the other servers have no quorum, so the cluster may need the data on this machine"
        case .indispensable:
            "the other servers have no quorum without this one, because they are too few"
        case .lastServer: "this machine is the only voting server"
        case .blocked(let finding): finding.leaveBlockerText
        case .stillReachable(let machine, _): "\(machine.name) is still reachable"
        case .online(let machine, _): "\(machine.name) is online"
        case .tokenNotLoaded:
            "the servers have not loaded the rotated server token, so no server can join"
        case .wrongVersion: "this machine's version of etcd cannot join the cluster"
        case .fixedServers(let servers): "\(servers.names(joinedBy: "and")) cannot become agents"
        case .scaling: "`cluster scale` has not finished"
        case .changingRole(let machines):
            "the role change of \(machines.names(joinedBy: "and")) has not finished"
        case .maintenance: "a restore, an upgrade or a token rotation is in progress"
        case .unconfirmed(let machines):
            "the number of servers is not confirmed by \(machines.names(joinedBy: "and"))"
        case .leaseVoters: "the lease voters have not followed the servers yet"
        case .otherChange(let machine, .external):
            "the external drain of \(machine.name) has not finished; `kubectl uncordon` ends it"
        case .otherChange(let machine, let change):
            "the \(change.noun) of \(machine.name) has not finished"
        case .rebootUnfinished(let machine): "\(machine.name) has not returned from its reboot"
        case .ungranted(let servers):
            "the change is not confirmed by \(servers.names(joinedBy: "and"))"
        }
    }

    package var remedy: Remedy {
        func manual(_ text: String) -> Remedy { Remedy(.manual(text)) }
        return switch self {
        case .noCluster: Remedy(.local(.explain))
        case .lastServer:
            manual(
                "first add a server, or hand over with `edgevpn-swift cluster move --from SERVER --to AGENT`"
            )
        case .notInside:
            manual("run `edgevpn-swift cluster status` to list the cluster's members")
        case .notServing: manual("run the command on a healthy server")
        case .splitBrain, .otherHistory:
            manual("choose one history first; `edgevpn-swift doctor` shows the commands")
        case .notReady, .serverMissing, .dataDiffers: Remedy(.run(.doctor, on: .server))
        case .noSpareServer:
            manual("add a machine to the cluster")
                .or(.admin(.scale(servers: 1)), "to continue with one server")
        case .noQuorum:
            manual(
                "start the other servers, or recover as `edgevpn-swift doctor` advises on a server")
        case .costsQuorum:
            manual(
                "start the other servers, or recover afterward as `edgevpn-swift doctor` advises")
        case .othersLackQuorum: manual("start or repair the other servers first")
        case .indispensable:
            manual(
                "if its data is damaged, restore the cluster as `edgevpn-swift doctor` advises"
            )
        case .blocked(let finding): finding.remedy
        case .stillReachable(_, first: .stop):
            manual("run `edgevpn-swift cluster leave` on that machine, or stop it")
        case .stillReachable(_, let first): manual(first.text)
        case .online(let machine, let first):
            manual(
                "\(first.text); if it was stolen, run `edgevpn-swift revoke "
                    + "\(machine.id?.description ?? machine.name)` on another member")
        case .tokenNotLoaded: manual("restart K3s on each server in turn")
        case .wrongVersion: manual("install the cluster's version, then run `edgevpn-swift reload`")
        case .fixedServers(let servers):
            Remedy(.configure(.automaticRole, on: .oneOf(servers)), "if it has \"role: server\"")
                .or(.manual("add it to cluster.agents in the access policy"))
        case .scaling, .changingRole, .maintenance, .leaseVoters: .awaitingScaling
        case .otherChange: .awaitingTurn
        case .rebootUnfinished(let machine):
            Remedy(.start([machine]), "if it is off")
                .or(.run(.doctor, on: .machine(machine)), "if it is on")
                .or(
                    .run(.local(.cancelReboots), on: .thisMachine),
                    "to drop the pending reboots")
        case .unconfirmed(let machines), .ungranted(let machines):
            Remedy(
                .manual("upgrade edgevpn-swift on \(machines.names(joinedBy: "and"))"),
                "if the problem persists")
        }
    }

    /// Whether no consent of the operator can override it.
    package var isFinal: Bool {
        switch self {
        case .online, .noCluster, .fixedServers, .splitBrain: true
        default: false
        }
    }

    /// Whether a failure is the cause, and not the request. This decides a command's exit code.
    package var isFailure: Bool {
        switch self {
        case .notServing, .notReady, .serverMissing, .tokenNotLoaded: true
        default: false
        }
    }
}

extension Majority {
    fileprivate var servers: String { total == 1 ? "1 server" : "\(total) servers" }
}

extension Obstacle.Retirement {
    fileprivate var text: String {
        switch self {
        case .stop: "stop its node first"
        case .leave:
            "to keep the quorum, run `edgevpn-swift cluster leave` on it before you stop its node"
        case .move:
            "it is the only server, so first hand its role to an agent with "
                + "`edgevpn-swift cluster move --from SERVER --to AGENT`"
        case .startOthers: "the quorum needs it, so first start the servers that are offline"
        }
    }
}

extension Remedy {
    fileprivate static let awaitingScaling: Remedy = Remedy(
        waitingBecause: "the scaling continues automatically")
}

extension Roster {
    /// For a cluster that has more servers than its target.
    var scalingRemedy: Remedy {
        guard case .waiting(let obstacle) = scalingStep else { return .awaitingScaling }
        switch obstacle {
        // These have their own findings.
        case .notReady, .tokenNotLoaded, .dataDiffers, .splitBrain:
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
