import ClusterModel
import MeshBase
import NetAddress

/// Formats and parses host reports for the bootstrap log.
extension HostReport {
    var text: String {
        switch self {
        case .inspected(let datastore): "inspected \(datastore.text)"
        case .founded(let cluster, let facts): "founded \(cluster.text)\(facts.word)"
        case .bootstrapFailed(let generation, let reason):
            "founding-failed \(generation) \(reason.fields)"
        case .dataSetAside: "aside-set"
        case .requestMade(let request): "request-made \(word(request))"
        case .admitted(let joiner, let nonce, let role, let sealed):
            "admitted \(joiner) \(word(nonce)) \(role.rawValue) \(word(sealed))"
        case .postponed(let joiner, let nonce, let reason):
            "postponed \(joiner) \(word(nonce)) \(reason.rawValue)"
        case .refused(let joiner, let nonce, let reason):
            "refused \(joiner) \(word(nonce)) \(reason.rawValue)"
        case .mustConfirm(let joiner, let nonce, let memberID):
            "must-confirm \(joiner) \(word(nonce)) \(memberID)"
        case .running(let cluster, let role): "running \(cluster.text) \(role.rawValue)"
        case .startFailed(let failure, let reason):
            "start-failed \(failure.rawValue) \(reason.fields)"
        case .paused(let kind, let reason): "paused \(kind.rawValue) \(quoted(reason))"
        case .observed(let observation): "observed \(observation.text)"
        case .unobservable(let reason): "unobservable \(reason.fields)"
        case .evicted(let memberID): "evicted \(memberID)"
        case .expelled(let leaver, let nonce): "expelled \(leaver) \(word(nonce))"
        case .retired: "retired"
        case .leaderMoved: "leader-moved"
        case .stepTaken(let obstacle): "step-taken \(quoted(obstacle ?? ""))"
        case .secretSealed(let sealed, let node): "secret-sealed \(word(sealed)) \(node)"
        case .stillStarting(let reason): "still-starting \(quoted(reason))"
        case .failed(let reason): "failed \(reason.fields)"
        case .exited(let reason): "exited \(reason.fields)"
        }
    }

    init(_ words: inout LogFieldReader) throws(LogParseError) {
        switch try words.word() {
        case "inspected": self = .inspected(try LocalDatastore(&words))
        case "founded":
            self = .founded(
                try ClusterIdentity(&words),
                facts: BootstrapFacts(certified: try words.lastBytes()))
        case "founding-failed":
            self = .bootstrapFailed(
                generation: try words.number(), reason: try FailureCause(&words))
        case "aside-set": self = .dataSetAside
        case "request-made": self = .requestMade(try words.bytes())
        case "admitted":
            self = .admitted(
                joiner: try words.node(), nonce: try words.bytes(),
                role: try words.code(DatastoreRole.self), sealed: try words.bytes())
        case "postponed":
            self = .postponed(
                joiner: try words.node(), nonce: try words.bytes(),
                try words.code(PostponeReason.self))
        case "refused":
            self = .refused(
                joiner: try words.node(), nonce: try words.bytes(),
                try words.code(JoinRejectionReason.self))
        case "must-confirm":
            self = .mustConfirm(
                joiner: try words.node(), nonce: try words.bytes(),
                memberID: try words.number())
        case "running":
            self = .running(try ClusterIdentity(&words), try words.code(DatastoreRole.self))
        case "start-failed":
            self = .startFailed(try words.raw(StartFailure.self), reason: try FailureCause(&words))
        case "paused": self = .paused(try words.raw(PauseKind.self), reason: try words.text())
        case "observed": self = .observed(try Observation(&words))
        case "unobservable": self = .unobservable(reason: try FailureCause(&words))
        case "evicted": self = .evicted(memberID: try words.number())
        case "expelled": self = .expelled(try words.node(), nonce: try words.bytes())
        case "retired": self = .retired
        case "leader-moved": self = .leaderMoved
        case "step-taken":
            let obstacle = try words.text()
            self = .stepTaken(obstacle: obstacle.isEmpty ? nil : obstacle)
        case "secret-sealed": self = .secretSealed(try words.bytes(), for: try words.node())
        case "still-starting": self = .stillStarting(reason: try words.text())
        case "failed": self = .failed(reason: try FailureCause(&words))
        case "exited": self = .exited(reason: try FailureCause(&words))
        default: throw LogParseError()
        }
    }
}

extension FailureCause {
    fileprivate var fields: String {
        quoted(text) + (fault.map { " " + word([$0.rawValue]) } ?? "")
    }

    fileprivate init(_ words: inout LogFieldReader) throws(LogParseError) {
        self.init(try words.text(), fault: try words.lastBytes().first.flatMap(DatastoreFault.init))
    }
}

extension ClusterIdentity {
    var text: String { "\(generation) \(word(caHash))" }

    init(_ words: inout LogFieldReader) throws(LogParseError) {
        self.init(generation: try words.number(), caHash: try words.bytes32())
    }
}

extension BootstrapFacts {
    /// The field with a leading space, or empty if there are no facts, as in older logs.
    var word: String { factsField(encoded) }
}

extension LocalDatastore {
    fileprivate var text: String {
        switch self {
        case .none: "none"
        case .bootstrapping(let cluster): "founding \(cluster.text)"
        case .server(let cluster): "server \(cluster.text)"
        case .agent(let cluster): "agent \(cluster.text)"
        case .foreign(let caHash): "foreign \(word(caHash))"
        case .retired: "retired"
        }
    }

    fileprivate init(_ words: inout LogFieldReader) throws(LogParseError) {
        switch try words.word() {
        case "none": self = .none
        case "founding": self = .bootstrapping(try ClusterIdentity(&words))
        case "server": self = .server(try ClusterIdentity(&words))
        case "agent": self = .agent(try ClusterIdentity(&words))
        case "foreign": self = .foreign(caHash: try words.bytes32())
        case "retired": self = .retired
        default: throw LogParseError()
        }
    }
}

extension Observation {
    fileprivate var text: String {
        let members = words(members) {
            "\($0.id) \(quoted($0.name)) \(word($0.ipv4)) \(word($0.isStarted)) "
                + word($0.isLearner)
        }
        let agents = words(agents) { "\(quoted($0.name)) \($0.node)" }
        let clients = words(clients) { "\(quoted($0.name)) \(word($0.ipv4))" }
        // Each trailing field is written only if it, or a later one, is set.
        let trailing = [
            word(rejectsServerToken), word(isFull), word(leader?.bytes ?? []),
            word(alarm.map { [$0.rawValue] } ?? []), "\(lastStart ?? 0)",
            words(differingServers) { "\($0)" },
            "\(own.boot) \(word(own.isNodeReady)) \(own.cordon.rawValue)",
        ]
        let count =
            own != OwnMachine()
            ? 7
            : lastStart != nil || !differingServers.isEmpty
                ? 6 : alarm != nil ? 4 : leader != nil ? 3 : isFull ? 2 : rejectsServerToken ? 1 : 0
        return ([word(isHealthy), members, agents, clients] + trailing.prefix(count))
            .joined(separator: " ")
    }

    fileprivate init(_ words: inout LogFieldReader) throws(LogParseError) {
        self.init(
            isHealthy: try words.flag(),
            members: try words.list { words throws(LogParseError) in
                DatastoreMember(
                    id: try words.number(), name: try words.text(),
                    ipv4: try words.optional { words throws(LogParseError) in try words.address() },
                    isStarted: try words.flag(), isLearner: try words.flag())
            },
            agents: try words.list { words throws(LogParseError) in
                ClusterAgent(name: try words.text(), node: try words.node())
            },
            clients: try words.list { words throws(LogParseError) in
                DatastoreClient(
                    name: try words.text(),
                    ipv4: try words.optional { words throws(LogParseError) in try words.address() })
            })
        rejectsServerToken = try words.lastFlag()
        isFull = try words.lastFlag()
        leader = IPAddress(bytes: try words.lastBytes())
        alarm = try words.lastBytes().first.flatMap(EtcdAlarm.init)
        guard !words.isAtEnd else { return }
        let start: UInt64 = try words.number()
        lastStart = start == 0 ? nil : start
        differingServers = try words.list { words throws(LogParseError) in try words.address() }
        guard !words.isAtEnd else { return }
        own.boot = try words.number()
        own.isNodeReady = try words.flag()
        own.cordon = try words.code(OwnMachine.Cordon.self)
    }
}
