import ClusterControl
import ClusterModel
import Cryptography
import MeshBase
import NetAddress

/// Coordinators on a virtual network with a virtual clock. Node 0 owns the claim, and the test
/// supplies the certified decisions.
///
/// Host commands take time. A crash loses the running command, the queued messages and, before
/// READY, the datastore process.
struct SimulatedMesh {
    struct Node {
        var coordinator: ClusterCoordinator
        var random: SeededGenerator
        var summary = BootstrapSummary(phase: .waiting)
        var isUp = true
        /// The daemon's run counter. Reports from an earlier run are dropped.
        var life = 0
        var commands: [HostCommand] = []
        var isBusy = false
        /// Nodes that have been down since this one restarted, so their state is unknown.
        var unheard: Set<Int> = []
    }

    enum Event {
        case message([UInt8], from: Int, to: Int)
        case commandEnds(Int, life: Int)
        case fact(String, [UInt8], owner: Int, to: Int)
    }

    var nodes: [Node] = []
    var hosts: [SimulatedHost] = []
    var store = SimulatedDatastore()
    var now = BootInstant(nanoseconds: 1_000_000_000)
    var events: [(at: BootInstant, event: Event)] = []
    var random: SeededGenerator
    /// The percentages of lost and duplicated messages.
    var lossPercent: UInt64 = 0
    var duplicatePercent: UInt64 = 0
    /// Nodes that the others do not know, such as pending ones.
    var nonMembers: Set<Int> = []
    /// Malicious members whose messages the test injects.
    var maliciousPeers: [ClusterPeer] = []
    /// Added to the duration of every admission.
    var admissionDelay = Duration.zero
    var longestDelay = Duration.milliseconds(200)
    /// Facts that the ledger holds, replayed to a restarted node.
    var facts: [Int: [String: [UInt8]]] = [:]
    var bootstrapReady: Bytes32?
    var readyFacts = BootstrapFacts()
    var bootstrapFailures = 0
    var isReadyCertified = false
    /// How many grants were issued for each nonce.
    var grants: [[UInt8]: Int] = [:]
    /// Nodes that ever executed `found`.
    var bootstraps: Set<Int> = []
    var violations: [String] = []
    var drops: [ClusterDropReason] = []
    var alarms: [String] = []
    /// Every command issued, for tests that check their order.
    var history: [(node: Int, command: HostCommand)] = []
    /// The most members that the datastore may have.
    var serverLimit: Int
    /// Hostnames other than the default, `n` and the index.
    var hostnames: [Int: String] = [:]
    /// The machine that each machine replaces.
    var predecessors: [Int: Int] = [:]
    /// Whether a restarted node learns a peer's state only from that peer, as in the real mesh.
    var forgetsStates = false
    /// Members that probes list until they are removed, as an old K3s lists Nodes after a restore.
    var staleMembers: [DatastoreMember] = []

    /// Whether probes list agents by name and address only, as Kubernetes does.
    var listsClients = false

    init(
        roles: [RolePreference], serverLimit: Int = 3, seed: UInt64 = 1, kind: DatastoreKind = .etcd
    ) {
        random = SeededGenerator(seed: seed)
        self.serverLimit = serverLimit
        for index in roles.indices {
            nodes.append(
                Node(
                    coordinator: ClusterCoordinator(
                        configuration: ClusterConfiguration(
                            kind: kind, role: roles[index], node: node(index),
                            staticPublicKey: key(index), serverLimit: serverLimit,
                            hostname: "n\(index)", zone: "mesh.internal")),
                    random: SeededGenerator(seed: seed &* 100 &+ UInt64(index))))
            hosts.append(SimulatedHost())
        }
        for index in nodes.indices { reportMembership(index) }
    }

    func node(_ index: Int) -> NodeID {
        NodeID(Bytes32(word0: UInt64(index + 1) << 56, word1: 0, word2: 0, word3: 9))
    }

    func key(_ index: Int) -> StaticPublicKey {
        StaticPublicKey(Bytes32(word0: UInt64(index + 1), word1: 5, word2: 5, word3: 5))
    }

    func name(_ index: Int) -> String {
        EtcdPlan.memberName(hostname: hostnames[index] ?? "n\(index)", node: node(index))
    }

    func caHash(of index: Int) -> Bytes32 {
        Bytes32(word0: 0xCA, word1: UInt64(index), word2: 0, word3: 0)
    }

    mutating func check(_ condition: Bool, _ text: String) {
        if !condition { violations.append("\(now): \(text)") }
    }

    // MARK: - Inputs

    mutating func apply(
        _ index: Int,
        _ input: (inout ClusterCoordinator, inout ClusterContext) -> Void
    ) {
        guard nodes[index].isUp else { return }
        var actions: [ClusterAction] = []
        let time = Now(boot: now, wall: WallTime(seconds: 0))
        var node = nodes[index]
        withCoreContext(at: time, random: &node.random, into: &actions) {
            input(&node.coordinator, &$0)
        }
        nodes[index] = node
        for action in actions { perform(action, of: index) }
    }

    private mutating func perform(_ action: ClusterAction, of index: Int) {
        switch action {
        case .host(let command):
            history.append((index, command))
            nodes[index].commands.append(command)
            if case .stop = command, nodes[index].isBusy {
                // The running command is interrupted, and its report is dropped.
                nodes[index].isBusy = false
                nodes[index].life += 1
                nodes[index].commands.removeAll { $0 != command }
            }
            startNextCommand(index)
        case .send(let target, let message):
            check(isReadyCertified, "a message left before READY")
            check(message.count <= 1200, "a message of \(message.count) bytes")
            send(message, from: index, to: target)
        case .publish(let key, let value):
            check(isReadyCertified, "a fact left before READY")
            check(value.count <= 4096, "a fact of \(value.count) bytes")
            facts[index, default: [:]][key] = value
            for other in nodes.indices {
                schedule(.fact(key, value, owner: index, to: other), after: delay())
            }
        case .bootstrapReady(let caHash, let facts): (bootstrapReady, readyFacts) = (caHash, facts)
        case .bootstrapFailed: bootstrapFailures += 1
        case .alarm(let text): alarms.append(text)
        case .dropped(let reason): drops.append(reason)
        }
    }

    private mutating func send(_ message: [UInt8], from index: Int, to target: NodeID) {
        guard let receiver = nodes.indices.first(where: { node($0) == target }) else { return }
        if random.next() % 100 >= lossPercent {
            schedule(.message(message, from: index, to: receiver), after: delay())
        }
        if random.next() % 100 < duplicatePercent {
            let late = random.duration(in: .zero...Duration.seconds(60))
            schedule(.message(message, from: index, to: receiver), after: late)
        }
    }

    private mutating func delay() -> Duration {
        random.duration(in: Duration.milliseconds(1)...longestDelay)
    }

    private mutating func schedule(_ event: Event, after delay: Duration) {
        events.append((now + delay, event))
    }

    /// Commands run one after the other and take up to two seconds.
    private mutating func startNextCommand(_ index: Int) {
        guard !nodes[index].isBusy, !nodes[index].commands.isEmpty else { return }
        nodes[index].isBusy = true
        var duration = random.duration(in: Duration.milliseconds(10)...Duration.seconds(2))
        if case .admit = nodes[index].commands.first { duration += admissionDelay }
        schedule(.commandEnds(index, life: nodes[index].life), after: duration)
    }

    private mutating func endCommand(_ index: Int, life: Int) {
        guard nodes[index].isUp, nodes[index].life == life, nodes[index].isBusy else { return }
        nodes[index].isBusy = false
        guard !nodes[index].commands.isEmpty else { return }
        let command = nodes[index].commands.removeFirst()
        if let report = execute(command, on: index) {
            apply(index) { $0.hostReported(report, &$1) }
        }
        startNextCommand(index)
    }

    // MARK: - Scenario steps

    mutating func certify(_ summary: BootstrapSummary, owner: Int) {
        if summary.phase == .ready { isReadyCertified = true }
        for index in nodes.indices {
            var own = summary
            own.owner = node(owner)
            own.isOwner = index == owner
            nodes[index].summary = own
            apply(index) { $0.bootstrapChanged(own, &$1) }
        }
    }

    /// Claims for node 0 and certifies READY as soon as its datastore is healthy.
    mutating func foundByNode0() {
        certify(
            BootstrapSummary(phase: .starting, generation: 1, startDeadline: now + .seconds(600)),
            owner: 0)
        run(for: .seconds(30)) { $0.bootstrapReady != nil }
        certify(
            BootstrapSummary(
                phase: .ready, generation: 1, caHash: bootstrapReady, facts: readyFacts),
            owner: 0)
    }

    /// Nodes 0 to 2 as ready servers. The other nodes have never run.
    static func threeServers(of count: Int = 3, seed: UInt64 = 1) -> SimulatedMesh {
        var mesh = SimulatedMesh(roles: Array(repeating: .auto, count: count), seed: seed)
        mesh.forgetsStates = true
        for index in 3..<count { mesh.crash(index) }
        mesh.foundByNode0()
        let isFormed = mesh.run(for: .seconds(600)) { $0.isComplete(servers: 3, agents: 0) }
        mesh.check(isFormed, "the cluster did not form")
        mesh.run(for: .seconds(30)) { _ in false }
        return mesh
    }

    /// An operator's reset begins generation 2, and node `owner` claims it.
    mutating func resetAndFound(by owner: Int) {
        bootstraps = []
        certify(
            BootstrapSummary(phase: .starting, generation: 2, startDeadline: now + .seconds(60)),
            owner: owner)
    }

    /// Kills the daemon and, before READY, the datastore process.
    mutating func crash(_ index: Int, withProcess: Bool = false) {
        // Half of the time, the running command has taken effect but its report is lost.
        if nodes[index].isUp, nodes[index].isBusy, random.next() % 2 == 0,
            let command = nodes[index].commands.first
        {
            _ = execute(command, on: index)
        }
        nodes[index].isUp = false
        nodes[index].life += 1
        nodes[index].commands = []
        nodes[index].isBusy = false
        if hosts[index].isBound || withProcess { stopProcess(on: index) }
        for other in nodes.indices { reportMembership(other) }
    }

    mutating func restart(_ index: Int) {
        guard !nodes[index].isUp else { return }
        nodes[index].isUp = true
        for other in nodes.indices { nodes[other].unheard.remove(index) }
        if forgetsStates { nodes[index].unheard = Set(nodes.indices.filter { !nodes[$0].isUp }) }
        nodes[index].coordinator = ClusterCoordinator(
            configuration: nodes[index].coordinator.configuration)
        let summary = nodes[index].summary
        for other in nodes.indices { reportMembership(other) }
        apply(index) { $0.bootstrapChanged(summary, &$1) }
        tell(index, facts)
    }

    /// Delivers other nodes' facts.
    mutating func tell(_ index: Int, _ told: [Int: [String: [UInt8]]]) {
        for owner in told.keys.sorted() {
            for (key, value) in (told[owner] ?? [:]).sorted(by: { $0.key < $1.key }) {
                let id = node(owner)
                apply(index) {
                    $0.factChanged(owner: id, key: key, value: value, &$1)
                }
            }
        }
    }

    mutating func reportMembership(_ index: Int) {
        let peers = nodes.indices.filter { $0 == index || !nonMembers.contains($0) }.map {
            other -> ClusterPeer in
            let isUnheard = nodes[index].unheard.contains(other)
            var peer = ClusterPeer(
                id: node(other), staticKey: key(other), ipv4: address(other),
                ipv6: .v6(0xFD00 << 48, UInt64(other)), hostname: hostnames[other] ?? "n\(other)",
                isAlive: nodes[other].isUp || isUnheard, isObserved: !isUnheard)
            if let former = predecessors[other] { peer.predecessors = [node(former)] }
            return peer
        }
        apply(index) { [maliciousPeers] in
            $0.membershipChanged(peers + maliciousPeers, &$1)
        }
    }

    // MARK: - Time

    /// Runs until the condition holds or `limit` elapses. Returns whether it held.
    @discardableResult
    mutating func run(for limit: Duration, until condition: (SimulatedMesh) -> Bool) -> Bool {
        let end = now + limit
        while true {
            if condition(self) { return true }
            guard let next = nextInstant, next <= end else {
                now = end
                return condition(self)
            }
            now = max(now, next)
            step()
            checkInvariants()
        }
    }

    private var nextInstant: BootInstant? {
        var next = events.map { $0.at }.min()
        for (index, node) in nodes.enumerated() where node.isUp {
            next = earlier(next, node.coordinator.deadline)
            next = earlier(next, hosts[index].deadline)
        }
        return next
    }

    private mutating func step() {
        for index in nodes.indices {
            // The supervisor's own timer.
            if let deadline = hosts[index].deadline, deadline <= now { stopProcess(on: index) }
            if nodes[index].isUp, let deadline = nodes[index].coordinator.deadline,
                deadline <= now
            {
                apply(index) { $0.timeout(&$1) }
                if nodes[index].coordinator.deadline == deadline {
                    check(false, "node \(index) asks for the same deadline again")
                    nodes[index].isUp = false
                }
            }
        }
        guard let first = events.indices.min(by: { events[$0].at < events[$1].at }),
            events[first].at <= now
        else { return }
        switch events.remove(at: first).event {
        case .message(let message, let from, let to):
            let sender = node(from)
            apply(to) { $0.receive(message, from: sender, &$1) }
        case .commandEnds(let index, let life): endCommand(index, life: life)
        case .fact(let key, let value, let owner, let to):
            // The ledger never replaces an entry with an older one.
            guard facts[owner]?[key] ?? value == value else { break }
            let id = node(owner)
            apply(to) {
                $0.factChanged(owner: id, key: key, value: value, &$1)
            }
        }
    }

    private mutating func checkInvariants() {
        check(store.members.count <= serverLimit, "more members than servers are wanted")
        check(store.members.filter { $0.isLearner }.count <= 1, "two learners")
        check(bootstraps.count <= 1, "two nodes founded")
        let names = store.members.map { $0.name }.filter { !$0.isEmpty }
        check(Set(names).count == names.count, "two members of one name")
    }

    // MARK: - Inspection

    func view(_ index: Int) -> ClusterView { nodes[index].coordinator.view }

    func findings(_ index: Int) -> [Diagnostic] {
        let unheard = nodes[index].unheard.map { (node($0), MachinePresence.unheard) }
        var evidence = nodes[index].coordinator.roster(
            presence: Dictionary(uniqueKeysWithValues: unheard), at: now)
        evidence.isRestorable = true
        return evidence.findings
    }

    /// What `wait-for cluster` waits for.
    func isReady(_ index: Int) -> Bool {
        [.ready, .joined].contains(view(index).phase)
            && !findings(index).contains { $0.level == .outage }
    }

    func isComplete(servers: Int, agents: Int) -> Bool {
        nodes.indices.filter { nodes[$0].isUp && nodes[$0].coordinator.isParticipating }
            .allSatisfy { index in
                let view = view(index)
                return [.ready, .joined].contains(view.phase) && view.members.count == servers
                    && view.members.allSatisfy { $0.isVoter && $0.isStarted }
                    && view.agents.count == agents
            }
    }

    var stateDescription: String {
        let lines = nodes.indices.map { index in
            let view = view(index)
            return "n\(index)\(nodes[index].isUp ? "" : " (down)"): \(view.phase) "
                + "\(view.role.map { "\($0)" } ?? "-") members \(view.members.map { $0.name }) "
                + "agents \(view.agents.map { $0.name }) \(view.reason)"
        }
        return (["at \(now)"] + lines + violations).joined(separator: "\n")
    }
}
