import CoreInputs
import Cryptography
import Kademlia
import MeshBase
import NetAddress
import SimulatedDHT

/// DHT nodes on a simulated network with delay and loss. Runs are deterministic for a seed.
struct VirtualDHT {
    var agents: [SocketAddress: DHTAgent] = [:]
    var random: SeededGenerator
    var now = BootInstant(nanoseconds: 1_000_000_000)
    /// Each machine's clock offset in seconds.
    var clockError: [SocketAddress: Int64] = [:]
    var loss = 0.0
    /// The machines on the far side of a network partition.
    var farSide: Set<SocketAddress> = []
    var walks: [SocketAddress: [DHTOperation: DHTLookupResult]] = [:]
    var writes: [SocketAddress: [DHTOperation: DHTWriteResult]] = [:]
    var found: [SocketAddress: Set<UInt64>] = [:]
    var peers: [SocketAddress: Set<SocketAddress>] = [:]
    var signals: [SocketAddress: [[UInt8]]] = [:]
    var drops: [DHTDropReason: Int] = [:]
    var sentBytes = 0
    /// Called for each datagram that is sent.
    var observer: ((_ source: SocketAddress, _ target: SocketAddress, BootInstant) -> Void)?
    /// Whether a member that finds another one counts as connected from then on.
    var connectsOnDiscovery = false
    /// Nodes that ignore `get`, like clients that support only BEP 5.
    var withoutGet: Set<SocketAddress> = []
    /// Sybil nodes, which refer to each other and accept writes but return no values.
    var sybils: [SocketAddress: KademliaID] = [:]
    /// The contacts that a Sybil node returns instead of the other Sybil nodes.
    var fakeContacts: ((_ liar: SocketAddress) -> [NodeContact])?
    /// Further nodes, which only respond.
    var large: LargeDHT?
    private var deadlines: [SocketAddress: BootInstant] = [:]
    /// A min-heap of timers, some of which are stale.
    private var alarms: [Alarm] = []
    private var inFlight: [Datagram] = []
    private var order = 0

    private struct Alarm {
        var time: BootInstant
        var address: SocketAddress
    }

    private struct Datagram {
        var arrival: BootInstant
        var order: Int
        var bytes: [UInt8]
        var room: Int
        var source, target: SocketAddress

        var isGet: Bool {
            guard let message = try? KRPCMessage(decoding: bytes),
                case .query(let query) = message.body
            else { return false }
            if case .get = query.method { return true }
            return false
        }
    }

    /// 2023-11-14 22:13:20: 13 minutes into an hour.
    static let start: Int64 = 1_700_000_000

    init(seed: UInt64) {
        random = SeededGenerator(seed: seed)
    }

    func clock(of address: SocketAddress) -> Now {
        let seconds = Int64(now.nanoseconds / 1_000_000_000) + Self.start
        let nanoseconds = UInt32(now.nanoseconds % 1_000_000_000)
        return Now(
            boot: now,
            wall: WallTime(
                seconds: seconds + (clockError[address] ?? 0), nanoseconds: nanoseconds))
    }

    /// Adds a node. With `member` and `secret` it runs a rendezvous, and with `announces` also a
    /// peer announcer. With `isPublic`, its address is on a local interface.
    mutating func add(
        _ address: SocketAddress, rules: DHTRules, bootstrap: [SocketAddress],
        member: NodeID? = nil, secret: SecretBytes? = nil, announces: Bool = false,
        isPublic: Bool = false
    ) {
        var meeting: Rendezvous?
        if let member, let secret {
            meeting = Rendezvous(node: member, secret: secret, at: now)
            meeting?.setEndpoints([address], at: now)
        }
        var agent = DHTAgent(
            configuration: DHTConfiguration(rules: rules, families: [address.family]),
            rendezvous: meeting,
            announcer: secret.flatMap {
                announces ? PeerAnnouncer(secret: $0, port: address.port, at: now) : nil
            }, at: now, random: &random)
        if isPublic { agent.setLocalAddresses([address.ip], at: now) }
        agent.addBootstrap(bootstrap, at: now)
        agents[address] = agent
        setAlarm(address, agent.deadline)
    }

    /// Powers off a machine.
    mutating func remove(_ address: SocketAddress) {
        agents[address] = nil
        deadlines[address] = nil
    }

    /// Runs `body` on a machine and performs the resulting actions.
    @discardableResult
    mutating func with<Result>(
        _ address: SocketAddress,
        _ body: (inout DHTAgent, inout DHTContext) -> Result
    ) -> Result? {
        guard let index = agents.index(forKey: address) else { return nil }
        var actions: [DHTAction] = []
        let clock = clock(of: address)
        let result = withCoreContext(at: clock, random: &random, into: &actions) {
            body(&agents.values[index], &$0)
        }
        setAlarm(address, agents.values[index].deadline)
        perform(actions, of: address)
        return result
    }

    /// Runs a lookup to completion. Returns `nil` if it takes more than a minute.
    mutating func walk(
        _ address: SocketAddress,
        _ begin: (inout DHTNode, inout DHTContext)
            -> DHTOperation?
    ) -> (operation: DHTOperation, walk: DHTLookupResult)? {
        let begun = with(address) { agent, context in
            agent.with(&context, begin)
        }
        guard case .some(.some(let operation)) = begun else { return nil }
        run(until: now + .seconds(60)) { $0.walks[address]?[operation] != nil }
        return walks[address]?[operation].map { (operation, $0) }
    }

    /// Runs a write after a lookup to completion.
    mutating func put(
        _ value: StoredValue, after operation: DHTOperation, from address: SocketAddress
    ) -> DHTWriteResult? {
        let isBegun = with(address) { agent, context in
            agent.with(&context) { node, context in
                node.put(value, after: operation, &context)
            }
        }
        guard isBegun == true else { return nil }
        run(until: now + .seconds(60)) { $0.writes[address]?[operation] != nil }
        return writes[address]?[operation]
    }

    // MARK: - Time

    mutating func run(for duration: Duration) {
        run(until: now + duration) { _ in false }
    }

    /// Runs until `isDone` or `end`, and returns the final value of `isDone`.
    @discardableResult
    mutating func run(until end: BootInstant, _ isDone: (VirtualDHT) -> Bool) -> Bool {
        while !isDone(self) {
            let timer = nextAlarm?.time ?? .distantFuture
            let next = min(inFlight.last?.arrival ?? .distantFuture, timer)
            guard next <= end else {
                now = end
                return isDone(self)
            }
            now = max(now, next)
            if let datagram = inFlight.last, datagram.arrival <= now {
                inFlight.removeLast()
                deliver(datagram)
            } else if let alarm = nextAlarm {
                with(alarm.address) { $0.timeout(&$1) }
            }
        }
        return true
    }

    private mutating func deliver(_ datagram: Datagram) {
        if sybils[datagram.target] != nil { return lie(datagram) }
        if large?.contains(datagram.target) == true {
            guard
                let bytes = large?.respond(
                    to: datagram.bytes, from: datagram.source, at: datagram.target, now: now)
            else { return }
            return send(bytes, room: 0, from: datagram.target, to: datagram.source)
        }
        if withoutGet.contains(datagram.target), datagram.isGet { return }
        with(datagram.target) {
            $0.receive(datagram.bytes, from: datagram.source, room: datagram.room, &$1)
        }
    }

    /// The earliest timer that is not stale.
    private var nextAlarm: Alarm? {
        mutating get {
            while let first = alarms.first, deadlines[first.address] != first.time { popAlarm() }
            return alarms.first
        }
    }

    private mutating func setAlarm(_ address: SocketAddress, _ time: BootInstant?) {
        guard deadlines[address] != time else { return }
        deadlines[address] = time
        guard let time else { return }
        var index = alarms.count
        alarms.append(Alarm(time: time, address: address))
        while index > 0, alarms[index].time < alarms[(index - 1) / 2].time {
            alarms.swapAt(index, (index - 1) / 2)
            index = (index - 1) / 2
        }
    }

    private mutating func popAlarm() {
        alarms.swapAt(0, alarms.count - 1)
        alarms.removeLast()
        var index = 0
        while 2 * index + 1 < alarms.count {
            var least = 2 * index + 1
            if least + 1 < alarms.count, alarms[least + 1].time < alarms[least].time { least += 1 }
            guard alarms[least].time < alarms[index].time else { return }
            alarms.swapAt(index, least)
            index = least
        }
    }

    private mutating func perform(_ actions: [DHTAction], of address: SocketAddress) {
        for action in actions {
            switch action {
            case .send(let bytes, let target, let room):
                send(bytes, room: max(room, bytes.count), from: address, to: target)
            case .lookupFinished(let operation, let walk):
                walks[address, default: [:]][operation] = walk
            case .stored(let operation, let storing):
                writes[address, default: [:]][operation] = storing
            case .found(let records):
                found[address, default: []].formUnion(records.map(\.tag))
                if connectsOnDiscovery {
                    agents[address]?.setIsolated(false, at: now)
                    setAlarm(address, agents[address]?.deadline)
                }
            case .dropped(let reason):
                drops[reason, default: 0] += 1
            case .foundPeers(let addresses):
                peers[address, default: []].formUnion(addresses)
            case .signal(let payload, _):
                signals[address, default: []].append(payload)
            case .observed, .queried, .online, .clockStepped, .met, .earlyResult:
                break
            }
        }
    }

    /// Has each Sybil node ping every `step`-th honest node to enter its routing table. In a large
    /// DHT, most tables would have no room for them.
    mutating func introduceSybils(toEach step: Int) {
        for (liar, id) in sybils.sorted(by: { $0.value < $1.value }) {
            let honest = agents.keys.sorted { $0.description < $1.description }
            for target in stride(from: 0, to: honest.count, by: step).map({ honest[$0] }) {
                let ping = KRPCMessage(
                    transaction: [1], body: .query(KRPCQuery(sender: id, method: .ping)))
                send(ping.encoded, room: 0, from: liar, to: target)
            }
            run(for: .seconds(2))
        }
    }

    private mutating func lie(_ datagram: Datagram) {
        guard let message = try? KRPCMessage(decoding: datagram.bytes),
            case .query(let query) = message.body, let id = sybils[datagram.target]
        else { return }
        var response = KRPCResponse(sender: id)
        response.token = [1, 2, 3, 4]
        response.nodes = sybils.sorted { $0.value < $1.value }.prefix(8).map {
            NodeContact(id: $0.value, address: $0.key)
        }
        if let fakeContacts { response.nodes = fakeContacts(datagram.target) }
        if case .ping = query.method { response = KRPCResponse(sender: id) }
        let answer = KRPCMessage(transaction: message.transaction, body: .response(response))
        send(answer.encoded, room: 0, from: datagram.target, to: datagram.source)
    }

    private mutating func send(
        _ bytes: [UInt8], room: Int, from source: SocketAddress, to target: SocketAddress
    ) {
        sentBytes += bytes.count
        observer?(source, target, now)
        guard agents[target] != nil || sybils[target] != nil || large?.contains(target) == true,
            farSide.contains(source) == farSide.contains(target),
            Double(random.next() >> 11) / Double(1 << 53) >= loss
        else { return }
        order += 1
        let arrival = now + random.duration(in: .milliseconds(5)...(.milliseconds(60)))
        // Sorted with the earliest at the end.
        var (low, high) = (0, inFlight.count)
        while low < high {
            let middle = (low + high) / 2
            let isLater = (inFlight[middle].arrival, inFlight[middle].order) > (arrival, order)
            if isLater { low = middle + 1 } else { high = middle }
        }
        inFlight.insert(
            Datagram(
                arrival: arrival, order: order, bytes: bytes, room: room, source: source,
                target: target), at: low)
    }
}
