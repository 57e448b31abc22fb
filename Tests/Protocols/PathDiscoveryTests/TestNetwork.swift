import MeshBase
import NetAddress
import PathDiscovery

/// Connected members with 20 ms of one-way delay. All of them are relays.
struct TestNetwork {
    private struct Packet {
        let arrival: BootInstant
        let datagram: [UInt8]
        let source: SocketAddress
        let receiver: Int
    }

    var finders: [PathFinder]
    var random = SeededGenerator(seed: 3)
    private(set) var now = BootInstant(nanoseconds: 1_000_000_000)
    private var inFlight: [Packet] = []

    let addresses: [SocketAddress]
    /// The addresses on a second network between the same machines.
    let secondAddresses: [SocketAddress]

    /// Further addresses at which a member receives, but from which it does not send.
    var aliases: [SocketAddress: Int] = [:]
    /// The external addresses that have replaced a member's own.
    private var translations: [Int: SocketAddress] = [:]
    /// How many of a sender's next datagrams are lost.
    var losses: [Int: Int] = [:]
    /// Networks that drop everything, by the first byte of their addresses.
    var deadNetworks: Set<UInt32> = []
    /// Pairs that cannot reach each other, the smaller index first.
    var blockedPairs: Set<[Int]> = []
    /// Members whose links have another one-way delay.
    var delays: [Int: Duration] = [:]

    // Counters since the last ``resetCounters()``.
    /// Datagrams by sender.
    private(set) var sent: [Int]
    /// Datagrams by destination.
    private(set) var sentTo: [SocketAddress: Int] = [:]
    /// Each path selection and the member that made it.
    private(set) var selections: [(member: Int, address: SocketAddress)] = []
    /// The destinations of all TCP connection attempts.
    private(set) var connections: [SocketAddress] = []

    /// By member, the ID of the last probe that it has requested inside a tunnel.
    private(set) var lastTunnelProbes: [Int: UInt32] = [:]

    init(
        _ count: UInt32 = 3, onOneLink: Bool = true, hasSecondNetwork: Bool = false,
        capabilities: UInt32 = PathCapability.relays
    ) {
        addresses = (1...count).map {
            SocketAddress(ip: .v4(0x2D12_0001 + ($0 << (onOneLink ? 0 : 8))), port: 700)
        }
        secondAddresses = (1...count).map { SocketAddress(ip: .v4(0x2E12_0001 + $0), port: 700) }
        sent = addresses.map { _ in 0 }
        finders = (1...count).map { number in
            var configuration = testConfiguration(UInt8(number))
            configuration.capabilities = capabilities
            return PathFinder(configuration: configuration)
        }
        let networks = hasSecondNetwork ? [addresses, secondAddresses] : [addresses]
        for near in finders.indices {
            var actions: [PathAction] = []
            withCoreContext(at: now, random: &random, into: &actions) { step in
                finders[near].networkChanged(local: networks.map { $0[near] }, &step)
            }
            for far in finders.indices where near != far {
                for network in networks {
                    finders[near].addCandidate(network[far], source: .lan, at: now)
                }
            }
        }
        run(.seconds(5))
    }

    func node(_ index: Int) -> NodeID { finders[index].localNode }

    mutating func keepAlive(_ far: Int, by near: Int = 0, for span: Duration = .seconds(60)) {
        finders[near].keepAlive(node(far), candidates: [], for: span, at: now)
    }

    /// Reports a tunnel packet of the second member to the first one.
    mutating func receiveData(from source: SocketAddress) {
        var actions: [PathAction] = []
        let sender = node(1)
        withCoreContext(at: now, random: &random, into: &actions) {
            finders[0].recordPacket(of: sender, from: source, &$0)
        }
        execute(actions, of: 0)
    }

    /// Sends a message that is not a path message, as the failure detector does.
    mutating func sendMessage(from sender: Int, to receiver: Int) {
        var actions: [PathAction] = []
        let target = node(receiver)
        withCoreContext(at: now, random: &random, into: &actions) {
            finders[sender].send([1], to: target, &$0)
        }
        execute(actions, of: sender)
    }

    /// Moves a member to another external address, without its knowledge.
    mutating func translate(_ member: Int, to address: SocketAddress) {
        translations[member] = address
        aliases[address] = member
    }

    mutating func resetCounters() {
        sent = addresses.map { _ in 0 }
        sentTo = [:]
        selections = []
        connections = []
    }

    /// Runs for `span` or until `isDone`.
    ///
    /// - Returns: the elapsed time.
    @discardableResult
    mutating func run(
        _ span: Duration, until isDone: (TestNetwork) -> Bool = { _ in false }
    ) -> Duration {
        let begin = now
        let end = now + span
        while now < end, !isDone(self) {
            for index in finders.indices {
                if let due = finders[index].deadline, due <= now {
                    var actions: [PathAction] = []
                    withCoreContext(at: now, random: &random, into: &actions) {
                        finders[index].timeout(&$0)
                    }
                    execute(actions, of: index)
                }
            }
            let due = inFlight.filter { $0.arrival <= now }
            inFlight.removeAll { $0.arrival <= now }
            for packet in due { deliver(packet) }
            let next = inFlight.isEmpty ? finders.compactMap(\.deadline).min() ?? end : now
            now = min(max(now + .milliseconds(5), next), end)
        }
        return now - begin
    }

    private mutating func execute(_ actions: [PathAction], of sender: Int) {
        for action in actions {
            if case .selected(_, let address) = action { selections.append((sender, address)) }
            if case .probeTunnel(_, _, let id) = action { lastTunnelProbes[sender] = id }
            if case .socket(.connect(let address, _)) = action { connections.append(address) }
            guard case .send(let datagram, let target) = action,
                let (bytes, hop) = finders[sender].route(datagram, to: target),
                let receiver = addresses.firstIndex(of: hop) ?? secondAddresses.firstIndex(of: hop)
                    ?? aliases[hop]
            else { continue }
            sent[sender] += 1
            sentTo[hop, default: 0] += 1
            if let count = losses[sender], count > 0 {
                losses[sender] = count - 1
                continue
            }
            if blockedPairs.contains([min(sender, receiver), max(sender, receiver)]) { continue }
            if translations[receiver] ?? hop != hop { continue }
            if case .v4(let address) = hop.ip, deadNetworks.contains(address >> 24) { continue }
            let network = secondAddresses.contains(hop) ? secondAddresses : addresses
            let delay = delays[sender] ?? delays[receiver] ?? .milliseconds(20)
            inFlight.append(
                Packet(
                    arrival: now + delay, datagram: bytes,
                    source: translations[sender] ?? network[sender],
                    receiver: receiver))
        }
    }

    private mutating func deliver(_ packet: Packet) {
        let index = packet.receiver
        var (datagram, source) = (packet.datagram, packet.source)
        var actions: [PathAction] = []
        if RelayFrame.channel(of: datagram) != nil {
            switch finders[index].decapsulate(datagram, from: source) {
            case .forward(let next):
                execute([.send(datagram, to: next)], of: index)
                return
            case .arrived(let inner, let address): (datagram, source) = (inner, address)
            case nil: return
            }
        }
        withCoreContext(at: now, random: &random, into: &actions) {
            finders[index].receive(datagram, from: source, &$0)
        }
        execute(actions, of: index)
    }

    // MARK: - The first member's view

    /// Whether the path to the second member was just validated.
    var isConfirmed: Bool { finders[0].isConfirmed(node(1), at: now) }

    /// Whether the first member selected a relay since the last ``resetCounters()``.
    var hasSelectedRelay: Bool {
        selections.contains { $0.member == 0 && $0.address.isRelayed }
    }

    /// The state of the path to the second member.
    var state: PathState? {
        finders[0].report(of: node(1), at: now)?.paths.first { $0.address == addresses[1] }?.state
    }

    /// The directly reachable members, lowest RTT first. Relays are tried in this order.
    var nearest: [NodeID] {
        finders.indices.dropFirst().compactMap { index -> (Duration, NodeID)? in
            let paths = finders[0].report(of: node(index), at: now)?.paths ?? []
            let trips = paths.filter { $0.isUsable && !$0.address.isRelayed }
                .compactMap(\.roundTrip)
            return trips.min().map { ($0, node(index)) }
        }.sorted { $0 < $1 }.map(\.1)
    }
}
