import Bootstrap
import MeshBase
import SimulationSupport
import Voting

/// A small mesh with a lossless network and one clock, for step-by-step tests.
struct Mesh {
    struct Member {
        var bootstrapping: BootstrapElection
        var disk: [UInt8]?
        var random: SeededGenerator
        var runs: UInt32?
        var deadline: BootInstant?
        var decided: [DecisionCertificate] = []
        var alarms: [String] = []
        var drops: [BootstrapDropReason] = []
        var fenced: [UInt32] = []
        var resets: [BootstrapReset] = []
        var objection: Objection?
        var starts = 0
        /// It became a voter, and its peers have not been notified yet.
        var becameVoter = false
    }

    var members: [NodeID: Member] = [:]
    var now = BootInstant.zero + .seconds(1)
    /// Messages in flight.
    var wire: [(from: NodeID, to: NodeID, bytes: [UInt8])] = []
    /// Nodes that are currently partitioned.
    var unreachable: Set<NodeID> = []
    /// Nodes that became voters during the run.
    var voters: Set<NodeID> = []
    var hasNewVoters = false
    /// Whether started datastores come up at once.
    var hostWorks = true
    /// Every message sent, for inspection.
    var sent: [(from: NodeID, to: NodeID, bytes: [UInt8])] = []
    let signer: @Sendable (NodeID) -> any VoteSigner

    init(signer: @escaping @Sendable (NodeID) -> any VoteSigner = KeyedHashSigner.init) {
        self.signer = signer
    }

    /// A mesh of T voters that all know each other.
    init(
        policy: BootstrapPolicy, count: Int? = nil,
        change: (inout BootstrapConfiguration) -> Void = { _ in }
    ) {
        self.init()
        for number in 0..<(count ?? policy.voterLimit) {
            add(nodeID(number), policy: policy, change: change)
        }
    }

    mutating func add(
        _ node: NodeID, policy: BootstrapPolicy?, restored: [UInt8]? = nil,
        change: (inout BootstrapConfiguration) -> Void = { _ in }
    ) {
        var configuration = BootstrapConfiguration(
            meshID: testMesh, policy: policy, node: node, isVoter: true, isDurable: true,
            mayFound: true, hasLocalData: false, root: testRoot)
        change(&configuration)
        let record = restored.flatMap { try? BootstrapRecord(decoding: $0) }
        let bootstrapping = BootstrapElection(
            configuration: configuration, restored: record, at: now, signer: signer(node))
        members[node] = Member(
            bootstrapping: bootstrapping, disk: restored,
            random: SeededGenerator(seed: node.bytes.prefix64 &+ now.nanoseconds))
    }

    var nodes: [NodeID] { members.keys.sorted() }

    func view(_ number: Int) -> BootstrapView? { members[nodeID(number)]?.bootstrapping.view }

    func fingerprint(_ node: NodeID) -> UInt64 {
        var fingerprint = Fingerprint()
        members[node]?.bootstrapping.fingerprint(into: &fingerprint)
        return fingerprint.value
    }

    mutating func step(
        _ node: NodeID,
        _ body: (inout BootstrapElection, inout BootstrapContext) throws
            -> Void
    ) rethrows {
        guard var member = members[node] else { return }
        var actions: [BootstrapAction] = []
        try withCoreContext(at: now, random: &member.random, into: &actions) {
            try body(&member.bootstrapping, &$0)
        }
        var comesUp = false
        for action in actions {
            switch action {
            case .persist(let record): member.disk = record
            case .send(let peer, let bytes):
                wire.append((node, peer, bytes))
                sent.append((node, peer, bytes))
            case .startDatastore(let generation, let deadline):
                member.runs = generation
                member.deadline = deadline
                member.starts += 1
                comesUp = hostWorks
            case .stopDatastore: member.runs = nil
            case .fenceDatastore(let generation):
                member.runs = nil
                member.fenced.append(generation)
            case .decided(let certificate): member.decided.append(certificate)
            case .reset(let reset): member.resets.append(reset)
            case .becomeVoter: member.becameVoter = true
            case .objection(let objection): member.objection = objection
            case .voterUnknown, .choice, .appointed, .superseded: break
            case .alarm(_, let text): member.alarms.append(text)
            case .dropped(let reason): member.drops.append(reason)
            }
        }
        members[node] = member
        if comesUp {
            step(node) { bootstrapping, context in
                bootstrapping.datastoreReady(caHash: node.bytes, facts: [10, 1, 0, 1], &context)
            }
        }
    }

    mutating func receive(_ bytes: [UInt8], at node: NodeID, from peer: NodeID) {
        step(node) { bootstrapping, context in
            bootstrapping.receive(bytes, from: peer, &context)
        }
    }

    mutating func take(_ input: BootstrapInput, on node: NodeID) throws {
        try step(node) { bootstrapping, context in
            try bootstrapping.take(input, &context)
        }
    }

    /// Delivers an order as the ledger does.
    mutating func deliver(_ order: BootstrapOrder, to node: NodeID) {
        step(node) { bootstrapping, context in
            bootstrapping.orderFound(order, &context)
        }
    }

    mutating func announceAll() {
        for node in nodes {
            for other in nodes where other != node {
                step(node) { bootstrapping, context in
                    bootstrapping.voterSeen(other, &context)
                }
            }
        }
        refresh()
    }

    /// Updates every node's reachable peers.
    mutating func refresh() {
        for node in nodes {
            let others = nodes.filter {
                $0 != node && !unreachable.contains($0) && !unreachable.contains(node)
            }
            members[node]?.bootstrapping.setReachable(others)
        }
        hasNewVoters = !voters.isEmpty
    }

    /// Advances time by `seconds`. Messages are delivered after 10 ms.
    mutating func run(seconds: Int) {
        let end = now + .seconds(seconds)
        while now < end {
            let arrived = wire
            wire = []
            for (from, to, bytes) in arrived
            where !unreachable.contains(from) && !unreachable.contains(to) {
                receive(bytes, at: to, from: from)
            }
            for node in nodes {
                guard let due = members[node]?.bootstrapping.deadline, due <= now else { continue }
                step(node) { bootstrapping, context in
                    bootstrapping.timeout(&context)
                }
            }
            announceNewVoters()
            let next = nodes.compactMap { members[$0]?.bootstrapping.deadline }.min() ?? end
            now =
                wire.isEmpty ? min(max(next, now + .milliseconds(1)), end) : now + .milliseconds(10)
        }
    }

    /// Delivers new voter certificates to reachable nodes, and to others when they reconnect.
    private mutating func announceNewVoters() {
        for voter in nodes where members[voter]?.becameVoter == true {
            voters.insert(voter)
            members[voter]?.becameVoter = false
            hasNewVoters = true
        }
        guard hasNewVoters else { return }
        hasNewVoters = false
        for node in nodes where !unreachable.contains(node) {
            for voter in voters where voter != node && !unreachable.contains(voter) {
                step(node) { bootstrapping, context in
                    bootstrapping.voterSeen(voter, &context)
                }
            }
        }
    }

    /// Restarts a node from its persisted record.
    mutating func restart(
        _ node: NodeID, policy: BootstrapPolicy,
        change: (inout BootstrapConfiguration) -> Void = { _ in }
    ) {
        let disk = members[node]?.disk
        add(node, policy: policy, restored: disk, change: change)
        for other in nodes where other != node {
            step(node) { bootstrapping, context in
                bootstrapping.voterSeen(other, &context)
            }
        }
        refresh()
    }
}
