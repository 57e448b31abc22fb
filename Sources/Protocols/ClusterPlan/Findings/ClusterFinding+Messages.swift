import MeshBase

extension ClusterFinding {
    /// A stable identifier for scripts. Each comment below is a row in docs/reference/findings.md.
    package var code: String {
        switch issue {
        // No majority of the servers responds to this machine. See
        // [The cluster is down](docs/troubleshooting.md#the-cluster-is-down). (outage)
        case .quorumLost, .quorumUnknown: "quorum-lost"
        // Datastores are restarting for a restore, an upgrade or a token rotation. Wait. Three
        // minutes after the last step, any remaining failure is reported under its own code.
        // (outage, note)
        case .maintenance: "maintenance"
        // A machine is in the cluster, but its node runs without the `cluster` option or with
        // `role: none`. (problem)
        case .notConfigured: "datastore-not-configured"
        // After `k3s token rotate`, running servers reject the new token. No agent is promoted, and
        // `cluster move` and a server's `cluster rejoin` are rejected. Restart K3s on each listed
        // server in turn. (note)
        case .tokenNotLoaded: "server-token-not-loaded"
        // etcd has reached its quota. Wait for the
        // [automatic repair](docs/reference/failures.md#automatic-repairs-of-etcd). If the finding
        // persists, delete data or raise the quota. (outage)
        case .datastoreFull: "datastore-full"
        // A server's node is stopped or unreachable. (problem)
        case .serverAbsent: "server-down"
        // A server's node is running, but its datastore does not respond. (outage, problem)
        case .serverFails: "server-failing"
        // The datastore on this machine is starting. (outage)
        case .starting: "starting"
        // The datastore does not list this server as a voting member. Wait: a removed server
        // normally rejoins automatically. If it does not, run `cluster rejoin`. (outage)
        case .notListed: "not-a-member"
        // This machine is being removed from the datastore. Wait. The removal needs another server
        // that is ready. (outage)
        case .leaving: "leaving"
        // A machine was admitted as a server, but never started or never caught up. (problem)
        case .serverStalled: "server-not-started"
        // A machine runs as a server, but the datastore lists it as an agent. (problem)
        case .serverListedAsAgent: "server-listed-as-agent"
        // The datastore lists a member that is not a node of this mesh. (problem)
        case .memberUnknown: "member-unknown"
        // A machine was revoked, but the datastore still lists it. (problem)
        case .memberRevoked: "member-withdrawn"
        // An agent's node is stopped or unreachable. (note)
        case .agentAbsent: "agent-down"
        // An agent's node is running, but the agent cannot reach the datastore. (outage, problem)
        case .agentFails: "agent-failing"
        // A node stopped taking part in the bootstrap, for example because of conflicting votes or
        // different bootstrap policies. Run `doctor` on that machine. (outage, problem)
        case .joinFails(.alarm): "alarm"
        // A machine has a datastore that this mesh did not bootstrap. Stop that datastore, move its
        // data elsewhere, and restart the node. To keep a K3s,
        // [adopt it](docs/guides/adopt-k3s.md). (outage, problem)
        case .joinFails(.foreignDatastore): "foreign-datastore"
        // A machine [cannot join](docs/troubleshooting.md#a-machine-does-not-join-the-cluster) the
        // datastore. (outage, problem)
        case .joinFails: "join-stuck"
        // This machine is the founder, but its datastore fails to start. (outage)
        case .foundingFails: "founding-failing"
        // This machine was revoked. Stop the node. To join again, run `leave-mesh`, delete the
        // installed token, and run `install` with a new invitation. (outage)
        case .revoked: "withdrawn"
        // Half or more of the lease voters are down, so `lock`, `elect`, `cluster upgrade` and
        // `cluster move` do not work. Start them, or
        // [appoint new voters](docs/guides/repair-a-cluster.md#replace-lost-voters). (problem)
        case .leaseVotersLost: "lease-voters-lost"
        // No machine that voted for the bootstrap is still a member, so new machines cannot verify
        // the cluster. Run `cluster appoint` with the owner key. (problem)
        case .votersLost: "voters-lost"
        // The cluster has fewer servers than the policy specifies. Wait if a machine is joining.
        // Otherwise, an eligible agent is promoted once all servers respond. If there is none, add
        // a machine, or remove `role: agent` from an agent. (note)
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
            case .serverFails where isCausedByAuthentication:
                "etcd rejects the node's requests, because its user authentication is enabled"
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
        case .paused: "has a paused datastore"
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
