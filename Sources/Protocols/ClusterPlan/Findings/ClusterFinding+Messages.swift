import MeshBase

extension ClusterFinding {
    /// A stable, machine-readable identifier.
    package var code: String {
        switch issue {
        case .quorumLost, .quorumUnknown: "quorum-lost"
        case .maintenance: "maintenance"
        case .notConfigured: "datastore-not-configured"
        case .tokenNotLoaded: "server-token-not-loaded"
        case .datastoreFull: "datastore-full"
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
        case .leaseVotersLost: "lease-voters-lost"
        case .votersLost: "voters-lost"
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
            case .quorumUnknown(let answering, let voters):
                "this machine cannot reach a majority of the servers: \(answering) of \(voters) "
                    + "servers are responding, so the others are down or this machine is cut off"
            case .maintenance:
                "datastores are restarting for a restore, an upgrade or a token rotation on \(name)"
            case .notConfigured:
                "\(location) is in the cluster, but its node runs without a datastore"
            case .tokenNotLoaded:
                "no server can join, because the servers have not loaded the rotated server token"
            case .datastoreFull: "etcd has reached its quota, and rejects all writes"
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
            case .leaseVotersLost(let answering, let voters):
                "`lock` and `elect` do not work: \(answering) of \(voters) lease voters are "
                    + "responding, \(voters / 2 + 1) required"
            case .votersLost:
                "new machines cannot join the cluster, because no machine that voted for its "
                    + "bootstrap is still a member"
            case .serversMissing(let present, let wanted, _):
                "the cluster has only \(present) of \(wanted) servers"
            }
        return detail.isEmpty ? words : "\(words) (\(detail))"
    }

    /// Explains why this finding prevents a leave.
    var leaveBlockerText: String {
        memberName == nil
            ? "the removal needs a quorum, but \(text)"
            : "the remaining servers would have no quorum, because \(text)"
    }

    private var location: String { target.text }
    private var listed: String { memberName ?? "a member without a name" }
}

extension MachinePresence {
    fileprivate var words: String {
        switch self {
        case .here: "is online"
        case .stopped: "is down: its node was stopped"
        case .silent: "is down or unreachable: it stopped responding"
        case .unheard: "is down or unreachable: it has not been seen since this node started"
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
}

extension Diagnostic {
    package init(_ finding: ClusterFinding) {
        self.init(
            code: finding.code, level: finding.level,
            machine: finding.name.isEmpty ? nil : finding.subject, text: finding.text,
            remedy: finding.remedy)
    }
}
