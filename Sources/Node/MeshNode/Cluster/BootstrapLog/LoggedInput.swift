import Bootstrap
import ClusterControl
import ClusterModel
import Cryptography
import MeshBase

/// An input to the bootstrap state machine or the coordinator, as recorded in a bootstrap log.
package enum LoggedInput {
    case bootstrapping(BootstrapInput)
    /// The coordinator received a bootstrap summary. A replay derives it from earlier steps.
    case summary
    case cluster(ClusterInput)
}

extension LoggedInput {
    package var text: String {
        switch self {
        case .bootstrapping(let input): "founding " + input.text
        case .summary: "cluster founding"
        case .cluster(let input): "cluster " + input.text
        }
    }

    package init(_ words: inout LogFieldReader) throws(LogParseError) {
        switch try words.word() {
        case "founding": self = .bootstrapping(try BootstrapInput(&words))
        case "cluster":
            if let input = try ClusterInput(&words) {
                self = .cluster(input)
            } else {
                self = .summary
            }
        default: throw LogParseError()
        }
        try words.finish()
    }
}

extension BootstrapInput {
    fileprivate var text: String {
        switch self {
        case .message(let bytes, let peer): "message \(peer) \(word(bytes))"
        case .certificate(let bytes): "certificate \(word(bytes))"
        case .order(let order): "reset \(word(order.encoded))"
        case .objection(let objection, let server):
            "objection \(server) \(word(objection?.encoded ?? []))"
        case .stake(let stake): "stake \(stake.text)"
        case .split(let isSplit): "split \(word(isSplit))"
        case .operatorFollow: "operator-follow"
        case .voterSeen(let voter): "voter-seen \(voter)"
        case .reachable(let nodes): "reachable \(words(nodes) { "\($0)" })"
        case .datastoreReady(let caHash, let facts):
            "datastore-ready \(word(caHash))\(factsField(facts))"
        case .datastoreFailed(let reason): "datastore-failed \(quoted(reason))"
        case .datastoreFenced: "datastore-fenced"
        case .addressable(let isAddressable): "addressable \(word(isAddressable))"
        case .runnable(let isRunnable): "runnable \(word(isRunnable))"
        case .priorCluster(let state): "prior-cluster \(state.rawValue)"
        case .founders(let nodes): "founders \(nodes.map { words($0.sorted()) { "\($0)" } } ?? "-")"
        case .owner(let owner, let kept):
            "owner \(owner.map { "\($0)" } ?? "-") \(words(kept) { word($0) })"
        case .operatorInit: "operator-init"
        case .operatorTakeover: "operator-takeover"
        case .operatorOrder(let order): "operator-reset \(word(order.encoded))"
        case .timeout: "timeout"
        }
    }

    fileprivate init(_ words: inout LogFieldReader) throws(LogParseError) {
        switch try words.word() {
        case "message":
            let peer = try words.node()
            self = .message(try words.bytes(), from: peer)
        case "certificate": self = .certificate(try words.bytes())
        case "reset": self = .order(try words.order())
        case "objection":
            let (server, bytes) = (try words.node(), try words.bytes())
            self = .objection(try? Objection(decoding: bytes), from: server)
        case "stake", "activity": self = .stake(try ClusterStake(&words))
        case "split": self = .split(try words.flag())
        case "operator-follow": self = .operatorFollow
        case "voter-seen": self = .voterSeen(try words.node())
        case "reachable": self = .reachable(try words.nodes())
        case "datastore-ready":
            let caHash = try words.bytes32()
            let facts = try words.lastBytes()
            guard facts.count <= Outcome.factsLimit else { throw LogParseError() }
            self = .datastoreReady(caHash: caHash, facts: facts)
        case "datastore-failed": self = .datastoreFailed(reason: try words.text())
        case "datastore-fenced": self = .datastoreFenced
        case "addressable": self = .addressable(try words.flag())
        case "runnable": self = .runnable(try words.flag())
        case "prior-cluster":
            guard let state = PriorCluster(rawValue: String(try words.word())) else {
                throw LogParseError()
            }
            self = .priorCluster(state)
        case "founders":
            self = .founders(
                try words.optional { words throws(LogParseError) in Set(try words.nodes()) })
        case "owner":
            self = .owner(
                try words.optional { words throws(LogParseError) in try words.node() },
                keeping: try words.list { words throws(LogParseError) in try words.bytes32() })
        case "operator-init": self = .operatorInit
        case "operator-takeover": self = .operatorTakeover
        case "operator-reset": self = .operatorOrder(try words.order())
        case "timeout": self = .timeout
        default: throw LogParseError()
        }
    }
}

extension ClusterStake {
    fileprivate var text: String {
        switch self {
        case .data(let generation, let names, let hasQuorum):
            "data \(generation) \(words(names.compactMap(\.founder)) { "\($0)" }) \(word(hasQuorum))"
        case .awaitingServers: "awaiting-servers"
        case .agent: "agent"
        case .none: "none"
        }
    }

    fileprivate init(_ words: inout LogFieldReader) throws(LogParseError) {
        switch try words.word() {
        case "data":
            let generation: UInt32 = try words.number()
            let names = try words.nodes().map { BootstrapID(generation: generation, founder: $0) }
            self = .data(generation: generation, names: names, hasQuorum: try words.flag())
        case "awaiting-servers": self = .awaitingServers
        case "agent": self = .agent
        case "none": self = .none
        default: throw LogParseError()
        }
    }
}

extension LogFieldReader {
    fileprivate mutating func order() throws(LogParseError) -> BootstrapOrder {
        guard let order = try? BootstrapOrder(decoding: try bytes()) else { throw LogParseError() }
        return order
    }
}

extension ClusterInput {
    fileprivate var text: String {
        switch self {
        case .bootstrapping: "founding"
        case .peers(let peers): "peers \(words(peers) { $0.text })"
        case .fact(let owner, let key, let value):
            "fact \(owner) \(quoted(key)) \(value.map { word($0) } ?? "-")"
        case .message(let bytes, let sender): "message \(sender) \(word(bytes))"
        case .report(let report): "report \(report.text)"
        case .leave: "leave"
        case .moveServers(let moves): "move-servers \(words(moves) { "\($0.from) \($0.to)" })"
        case .serverTarget(let target):
            "server-target \(target.map { "\($0.version) \($0.servers)" } ?? "-")"
        case .leaseVoters(let nodes): "lease-voters \(words(nodes) { "\($0)" })"
        case .request(let change, let isWanted): "request \(change.rawValue) \(word(isWanted))"
        case .rejoin: "rejoin"
        case .retry: "retry"
        case .remove(let machine): "remove \(quoted(machine))"
        case .revoked(let nodes): "revoked \(words(nodes.sorted()) { "\($0)" })"
        case .forgotten(let nodes): "forgotten \(words(nodes.sorted()) { "\($0)" })"
        case .evidence(let evidence):
            "evidence \(words(evidence.unresponsive.sorted()) { "\($0)" }) "
                + "\(words(evidence.inOtherHistory.sorted()) { "\($0)" }) \(evidence.split.rawValue)"
        case .moveLeader(let nodes): "move-leader \(words(nodes) { "\($0)" })"
        case .timeout: "timeout"
        }
    }

    /// Returns `nil` for a bootstrap summary.
    fileprivate init?(_ words: inout LogFieldReader) throws(LogParseError) {
        switch try words.word() {
        case "founding": return nil
        case "peers":
            self = .peers(
                try words.list { words throws(LogParseError) in try ClusterPeer(&words) })
        case "fact":
            self = .fact(
                owner: try words.node(), key: try words.text(),
                value: try words.optional { words throws(LogParseError) in try words.bytes() })
        case "message":
            let sender = try words.node()
            self = .message(try words.bytes(), from: sender)
        case "report": self = .report(try HostReport(&words))
        case "leave": self = .leave
        case "move-servers":
            self = .moveServers(
                try words.list { words throws(LogParseError) in
                    ServerMove(from: try words.node(), to: try words.node())
                })
        case "server-target":
            self = .serverTarget(
                try words.optional { words throws(LogParseError) in
                    ServerTarget(version: try words.number(), servers: try words.number())
                })
        case "lease-voters": self = .leaseVoters(try words.nodes())
        case "request":
            self = .request(try words.code(PlannedChange.self), isWanted: try words.flag())
        case "rejoin": self = .rejoin
        case "retry": self = .retry
        case "remove": self = .remove(machine: try words.text())
        case "evidence":
            var evidence = RosterEvidence()
            evidence.unresponsive = Set(try words.nodes())
            evidence.inOtherHistory = Set(try words.nodes())
            evidence.split = try words.code(RosterEvidence.Split.self)
            self = .evidence(evidence)
        case "forgotten": self = .forgotten(Set(try words.nodes()))
        case "revoked": self = .revoked(Set(try words.nodes()))
        case "move-leader": self = .moveLeader(from: try words.nodes())
        case "timeout": self = .timeout
        default: throw LogParseError()
        }
    }
}

extension ClusterPeer {
    fileprivate var text: String {
        "\(id) \(word(staticKey.bytes)) \(word(ipv4)) \(ipv6) \(quoted(hostname)) "
            + "\(quoted(dnsLabel)) \(isObserved ? word(isAlive) : "-") \(word(mayServe))"
            + deniedRoles.map { "/\($0.rawValue)" }.sorted().joined()
            + predecessors.sorted().map { "/\($0)" }.joined()
    }

    fileprivate init(_ words: inout LogFieldReader) throws(LogParseError) {
        self.init(
            id: try words.node(), staticKey: StaticPublicKey(try words.bytes32()),
            ipv4: try words.optional { words throws(LogParseError) in try words.address() },
            ipv6: try words.address(), hostname: try words.text(), dnsLabel: try words.text(),
            isAlive: true)
        let state = try words.optional { words throws(LogParseError) in try words.flag() }
        let fields = try words.word().split(separator: "/" as Character)
        var roles = LogFieldReader(fields.joined(separator: " "))
        (isAlive, isObserved, mayServe) = (state ?? true, state != nil, try roles.flag())
        for field in fields.dropFirst() {
            if field.count == 1 {
                deniedRoles.insert(try roles.code(DatastoreRole.self))
            } else {
                predecessors.insert(try roles.node())
            }
        }
    }
}
