/// The words of findings, made from their cases and nowhere else.
extension ClusterFinding {
    /// Stable names for programs.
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

    /// One sentence without a full stop: what is wrong, and where.
    package var text: String {
        let words =
            switch issue {
            case .quorumLost(let answering, let voters):
                "the datastore has no quorum: \(answering) of \(voters) servers answer, "
                    + "\(voters / 2 + 1) must"
            case .serverAbsent(let presence): "the server \(name) \(presence.words)"
            case .serverFails:
                isOwn
                    ? "the datastore on this machine does not answer"
                    : "the datastore on the server \(name) does not answer"
            case .starting: "the datastore on this machine is starting and has not responded yet"
            case .notListed: "this machine is not a voting member of the datastore"
            case .leaving: "this machine is being removed from the datastore"
            case .serverStalled: "\(name) was admitted as a server and did not come up"
            case .serverListedAsAgent:
                "\(name) says that it is a server, and the datastore lists it as an agent"
            case .memberUnknown: "the datastore lists \(listed), which is no machine of this mesh"
            case .memberRevoked:
                "the certificate of \(name) was withdrawn, and the datastore still lists it"
            case .agentAbsent(let presence): "the agent \(name) \(presence.words)"
            case .agentFails:
                isOwn
                    ? "this agent does not reach the datastore"
                    : "the agent \(name) does not reach the datastore"
            case .joinFails(let obstacle): "\(subject) \(obstacle.words)"
            case .foundingFails: "\(name) is to found the cluster, and its datastore does not start"
            case .revoked: "this machine's certificate was withdrawn by the mesh's root"
            case .serversMissing(let present, let wanted, _):
                "there are \(present) servers of \(wanted) that are wanted"
            }
        return detail.isEmpty ? words : "\(words) (\(detail))"
    }

    /// What to do about it: the harmless step first, then the last resort, if there is one.
    package var remedy: String {
        ([firstStep] + [lastResort.map(advice)].compactMap { $0 }).joined(separator: "; ")
    }

    private var firstStep: String {
        switch issue {
        case .quorumLost:
            absentees.isEmpty
                ? "run `edgevpn-swift doctor` on each server to see why its datastore is down"
                : "start \(absentees.joined(separator: " and ")) again"
        case .serverAbsent: "start \(name) or its network again"
        case .serverFails:
            isOwn
                ? "fix that error (the datastore's log has the details); the node retries by itself"
                : "wait if \(name) is starting; otherwise run `edgevpn-swift doctor` there"
        case .starting: "wait; `edgevpn-swift wait-for cluster` returns when it is ready"
        case .notListed: "wait; a server that was removed normally rejoins by itself"
        case .leaving: "wait; the removal needs another server that is ready"
        case .serverStalled:
            "look at `edgevpn-swift cluster status` and the node's log on \(place); it tries again "
                + "by itself"
        case .serverListedAsAgent: "restart the datastore on \(place)"
        case .memberUnknown: "start that machine's node if it still exists"
        case .memberRevoked: "make sure that the other servers are ready"
        case .agentAbsent: "nothing, if somebody switched it off"
        case .agentFails: "look at the datastore's log on \(place)"
        case .joinFails(let obstacle): obstacle.remedy(on: place)
        case .foundingFails: "mend what is said there; the node tries it again by itself"
        case .revoked:
            "stop the node here; to come back, it needs an empty state directory and a token that "
                + "is still good"
        case .serversMissing(_, _, let succession):
            switch succession {
            case .complete: ""
            case .postponed:
                "an agent takes the place once all servers answer and nobody else is joining"
            case .nobody:
                "start another machine, or an agent without --role agent: no agent here may become "
                    + "a server"
            case .heir:
                isOwn
                    ? "nothing: this agent takes the place in a few minutes"
                    : "nothing: the agent \(name) takes the place in a few minutes"
            }
        }
    }

    private func advice(_ step: DestructiveStep) -> String {
        switch step {
        case .remove where issue == .memberRevoked: "then run `\(removal)` on a server"
        case .remove: "if it is permanently lost, run `\(removal)` on a server"
        case .rejoin:
            "if the problem persists, run `edgevpn-swift cluster rejoin` on \(place) to replace its "
                + "data with a copy from the other servers"
        case .restoreWithoutAbsentees:
            "if that is impossible, run this on a remaining server: `edgevpn-swift cluster restore"
                + absentees.map { " --without \($0)" }.joined() + "`"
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

    private var subject: String { isOwn ? "this machine" : name }
    private var place: String { isOwn ? "this machine" : name }
    private var listed: String { memberName ?? "a member without a name" }
    private var removal: String { "edgevpn-swift cluster remove \(memberName ?? name)" }
}

extension MachinePresence {
    fileprivate var words: String {
        switch self {
        case .here: "answers"
        case .stopped: "is down: its node was stopped"
        case .silent: "is down: it does not answer any more"
        case .unheard: "is down: nothing was heard of it since this node started"
        }
    }
}

extension ClusterObstacle {
    /// What follows a machine's name.
    fileprivate var words: String {
        switch self {
        case .none: "has its part in the datastore"
        case .noServer: "cannot join the datastore: no ready server answers it"
        case .noPlace: "waits for a server's place: all are taken"
        case .postponed: "cannot join the datastore: the servers put it off again and again"
        case .notNamed: "may not become a server: the admin key did not name it"
        case .addressInUse: "cannot join the datastore: another member has its address"
        case .refused: "cannot join the datastore: the servers refuse it"
        case .startFails: "cannot join the datastore: its part of it does not start"
        case .foreignDatastore: "has a datastore that this mesh did not found"
        case .becomesServer: "was an agent and becomes a server"
        case .alarm: "stopped founding: something that it relies on was broken"
        case .other: "cannot join the datastore"
        }
    }

    fileprivate func remedy(on place: String) -> String {
        switch self {
        case .none, .becomesServer: ""
        case .noServer: "look whether \(place) reaches the servers: `edgevpn-swift peers` there"
        case .noPlace:
            "start it without --role server to make it an agent, or free a place with "
                + "`edgevpn-swift cluster remove`"
        case .postponed: "look at `edgevpn-swift cluster status` on the servers"
        case .notNamed: "name it with `edgevpn-swift token voter ID` and the admin key"
        case .addressInUse:
            "say `edgevpn-swift cluster remove` for the member that has the address, if it is gone"
        case .refused: "look at the node's log on \(place)"
        case .startFails:
            "look at the datastore's log on \(place): is its program installed, and are its ports "
                + "free"
        case .foreignDatastore:
            "stop that datastore, move its data away, and start the node on \(place) again"
        case .alarm, .other: "`edgevpn-swift cluster explain` on \(place) says what to do"
        }
    }
}
