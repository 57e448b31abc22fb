import MeshBase

/// All user-facing text for findings is generated here.
extension ClusterFinding {
    /// A stable, machine-readable identifier.
    package var code: String {
        switch issue {
        case .quorumLost: "quorum-lost"
        case .serverAbsent: "server-down"
        case .serverFails: "server-failing"
        case .starting: "starting"
        case .notListed: "not-a-member"
        case .leaving: "leaving"
        case .serverStalled: "server-not-started"
        case .serverListedAsAgent: "server-listed-as-agent"
        case .memberUnknown: "member-unknown"
        case .memberRevoked: "member-withdrawn"
        case .agentAbsent: "agent-down"
        case .agentFails: "agent-failing"
        case .joinFails(.alarm): "alarm"
        case .joinFails(.foreignDatastore): "foreign-datastore"
        case .joinFails: "join-stuck"
        case .foundingFails: "founding-failing"
        case .revoked: "withdrawn"
        case .serversMissing: "servers-missing"
        }
    }

    /// One sentence, without a final period, that states what is wrong and where.
    package var text: String {
        let words =
            switch issue {
            case .quorumLost(let answering, let voters):
                "the datastore has no quorum: \(answering) of \(voters) servers are responding, "
                    + "\(voters / 2 + 1) required"
            case .serverAbsent(let presence): "server \(name) \(presence.words)"
            case .serverFails:
                isOwn
                    ? "the datastore on this machine is not responding"
                    : "the datastore on server \(name) is not responding"
            case .starting: "the datastore on this machine is starting and has not responded yet"
            case .notListed: "this machine is not a voting member of the datastore"
            case .leaving: "this machine is being removed from the datastore"
            case .serverStalled: "\(name) was admitted as a server but has not started"
            case .serverListedAsAgent:
                "\(name) reports that it is a server, but the datastore lists it as an agent"
            case .memberUnknown: "the datastore lists \(listed), which is not in this mesh"
            case .memberRevoked:
                "\(name) was revoked, but the datastore still lists it"
            case .agentAbsent(let presence): "agent \(name) \(presence.words)"
            case .agentFails:
                isOwn
                    ? "this agent cannot reach the datastore"
                    : "agent \(name) cannot reach the datastore"
            case .joinFails(let obstacle): "\(location) \(obstacle.words)"
            case .foundingFails:
                "\(name) cannot bootstrap the cluster: its datastore failed to start"
            case .revoked: "this machine was revoked with the admin key"
            case .serversMissing(let present, let wanted, _):
                "the cluster has only \(present) of \(wanted) servers"
            }
        return detail.isEmpty ? words : "\(words) (\(detail))"
    }

    /// The suggested fix: the safe step first, then the last resort, if there is one.
    package var remedy: String {
        ([firstStep] + [lastResort.map(advice)].compactMap { $0 }).joined(separator: "; ")
    }

    private var firstStep: String {
        switch issue {
        case .quorumLost:
            unreachableServers.isEmpty
                ? "run `edgevpn-swift doctor` on each server to see why its datastore is down"
                : "start \(unreachableServers.joined(separator: " and "))"
        case .serverAbsent: "start \(name), or restore its network connection"
        case .serverFails:
            isOwn
                ? "fix that error (the datastore's log has the details); the node retries "
                    + "automatically"
                : "wait if \(name) is starting; otherwise run `edgevpn-swift doctor` there"
        case .starting: "wait; `edgevpn-swift wait-for cluster` returns when it is ready"
        case .notListed: "wait; a server that was removed normally rejoins automatically"
        case .leaving: "wait; the removal needs another server that is ready"
        case .serverStalled:
            "check `edgevpn-swift cluster status` and the node's log on \(location); the node "
                + "retries automatically"
        case .serverListedAsAgent: "restart the datastore on \(location)"
        case .memberUnknown: "start that machine's node if it still exists"
        case .memberRevoked: "make sure that the other servers are ready"
        case .agentAbsent: "no action is needed if it was shut down on purpose"
        case .agentFails: "check the datastore's log on \(location)"
        case .joinFails(let obstacle): obstacle.remedy(on: location)
        case .foundingFails: "fix that error on \(location); the node retries automatically"
        case .revoked:
            "stop this node; to rejoin, it needs an empty state directory and a valid token"
        case .serversMissing(_, _, let agentPromotion):
            switch agentPromotion {
            case .complete: ""
            case .joining: "no action is needed: a machine is joining as a server"
            case .postponed where !hasAgents, .nobody where !hasAgents:
                "add a machine to the cluster"
            case .postponed:
                "an agent will be promoted once all servers are responding and no other node is "
                    + "joining"
            case .nobody:
                "no agent is eligible for promotion; add a machine, or remove "
                    + "\"role: agent\" from an agent's configuration and restart its node"
            case .promotionCandidate:
                isOwn
                    ? "no action is needed: this agent will be promoted in a few minutes"
                    : "no action is needed: agent \(name) will be promoted in a few minutes"
            }
        }
    }

    private func advice(_ step: DestructiveStep) -> String {
        switch step {
        case .remove where issue == .memberRevoked: "then run `\(removal)` on a server"
        case .remove: "if it is permanently lost, run `\(removal)` on a server"
        case .rejoin:
            "if the problem persists, run `edgevpn-swift cluster rejoin` on \(location) to replace its "
                + "data with a copy from the other servers"
        case .restoreWithoutUnreachable:
            "if that is impossible, run this on a remaining server: `edgevpn-swift cluster restore"
                + unreachableServers.map { " --without \($0)" }.joined() + "`"
        case .restoreElsewhere:
            "if the data is damaged, run `edgevpn-swift cluster restore` on a server whose data is "
                + "intact"
        case .restoreSnapshot:
            "if the data is damaged, run `edgevpn-swift cluster restore SNAPSHOT`, because no other "
                + "server has a copy"
        case .manualRecovery:
            "if that is impossible, follow the datastore's manual to recover from one server"
        }
    }

    private var location: String { isOwn ? "this machine" : name }
    private var listed: String { memberName ?? "a member without a name" }
    private var removal: String { "edgevpn-swift cluster remove \(memberName ?? name)" }
}

extension MachinePresence {
    fileprivate var words: String {
        switch self {
        case .here: "is online"
        case .stopped: "is down: its node was stopped"
        case .silent: "is down: it stopped responding"
        case .unheard: "is down: it has not been seen since this node started"
        }
    }
}

extension JoinObstacle {
    /// The text that follows a machine's name.
    fileprivate var words: String {
        switch self {
        case .none: "has joined the datastore"
        case .noServer: "cannot join the datastore: no ready server is responding"
        case .noPlace: "is waiting for a server slot: all slots are in use"
        case .postponed: "cannot join the datastore: the servers keep postponing its request"
        case .notNamed: "cannot become a server: it was not made a voter with the admin key"
        case .deniedByPolicy: "cannot join the datastore: the access policy does not allow it"
        case .addressInUse: "cannot join the datastore: another member has its address"
        case .refused: "cannot join the datastore: the servers rejected its request"
        case .startFails: "cannot join the datastore: its local datastore process failed to start"
        case .foreignDatastore: "has a datastore that this mesh did not bootstrap"
        case .becomesServer: "is joining as a server"
        case .alarm: "stopped bootstrapping: a safety check failed"
        case .other: "cannot join the datastore"
        }
    }

    fileprivate func remedy(on location: String) -> String {
        switch self {
        case .none, .becomesServer: ""
        case .noServer:
            "run `edgevpn-swift peers` on \(location) to check that it can reach the servers"
        case .noPlace:
            "to make it an agent, remove \"role: server\" from the configuration of \(location) "
                + "and restart its node, or free a slot with "
                + "`edgevpn-swift cluster remove`"
        case .postponed: "run `edgevpn-swift cluster status` on the servers"
        case .notNamed: "make it a voter with `edgevpn-swift token voter ID` and the admin key"
        case .deniedByPolicy:
            "add one of its groups to cluster.servers or cluster.agents and run "
                + "`edgevpn-swift access apply FILE`, or start \(location) without --cluster"
        case .addressInUse:
            "if the member that has the address is permanently lost, remove it with "
                + "`edgevpn-swift cluster remove`"
        case .refused: "check the node's log on \(location)"
        case .startFails:
            "check the datastore's log on \(location), and that its binary is installed and its "
                + "ports are free"
        case .foreignDatastore:
            "stop that datastore, move its data elsewhere, and restart the node on \(location)"
        case .alarm, .other: "run `edgevpn-swift cluster explain` on \(location) for the next step"
        }
    }
}

extension Finding {
    package init(_ finding: ClusterFinding) {
        self.init(
            code: finding.code, level: finding.level, machine: finding.machine?.description,
            hostname: finding.name.isEmpty ? nil : finding.name, text: finding.text,
            fix: finding.remedy)
    }
}
