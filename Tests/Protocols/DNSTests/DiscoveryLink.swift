import DNS
import MeshBase
import NetAddress
import StateComparison
import Testing

/// Nodes on one or more links, with a virtual clock. A datagram takes a millisecond.
struct DiscoveryLink {
    var nodes: [LocalDiscovery] = []
    var random = SeededGenerator(seed: 5)
    var now = BootInstant(nanoseconds: 5_000_000_000)
    var flying: [Flight] = []
    var found: [[LocalService]] = []
    var lost: [[DNSName]] = []
    var drops: [DNSDropReason] = []
    /// Every message sent, for inspection.
    var wire: [Sent] = []
    /// Returns whether multicast from one node to another is dropped.
    var isCut: (Int, Int) -> Bool = { _, _ in false }

    struct Flight {
        var bytes: [UInt8]
        var from: Int
        var source: SocketAddress
        var to: Int?
        var arrival: BootInstant
    }

    struct Sent {
        var node: Int
        var at: BootInstant
        var message: DNSMessage
        var destination: DiscoveryDestination
    }

    static let serviceType = DNSName("_edgevpn._udp.local") ?? .root

    static func address(_ node: Int) -> IPAddress { .v4(0xC0A8_0101 + UInt32(node)) }
    static func linkLocal(_ node: Int) -> IPAddress { .v6(0xFE80_0000_0000_0000, UInt64(node) + 1) }

    static func interface(_ node: Int) -> DiscoveryInterface {
        DiscoveryInterface(
            index: 2, addresses: [address(node), linkLocal(node)],
            prefixes: [IPPrefix("192.168.1.0/24"), IPPrefix("fe80::/64")].compactMap { $0 })
    }

    @discardableResult
    mutating func start(seed: UInt64? = nil) -> Int {
        let node = nodes.count
        var own = SeededGenerator(seed: seed ?? UInt64(100 + node))
        nodes.append(
            LocalDiscovery(
                configuration: LocalDiscoveryConfiguration(
                    serviceType: DiscoveryLink.serviceType, port: UInt16(4000 + node),
                    texts: [Array("n=\(node)".utf8)]), random: &own))
        found.append([])
        lost.append([])
        var actions: [LocalDiscoveryAction] = []
        withCoreContext(at: now, random: &random, into: &actions) {
            nodes[node].setInterfaces([DiscoveryLink.interface(node)], &$0)
        }
        perform(actions, by: node)
        return node
    }

    mutating func perform(_ actions: [LocalDiscoveryAction], by node: Int) {
        for action in actions {
            switch action {
            case .found(let service): found[node].append(service)
            case .lost(let instance): lost[node].append(instance)
            case .dropped(let reason): drops.append(reason)
            case .send(let bytes, let destination):
                guard let message = try? DNSMessage(decoding: bytes) else {
                    Issue.record("a node sent a malformed message")
                    continue
                }
                wire.append(
                    Sent(node: node, at: now, message: message, destination: destination))
                let arrival = now + .milliseconds(1)
                switch destination {
                case .multicast(_, let family):
                    let ip =
                        family == .ipv4
                        ? DiscoveryLink.address(node) : DiscoveryLink.linkLocal(node)
                    flying.append(
                        Flight(
                            bytes: bytes, from: node, source: SocketAddress(ip: ip, port: 5353),
                            to: nil, arrival: arrival))
                case .unicast(let target, _):
                    let to = nodes.indices.first {
                        DiscoveryLink.address($0) == target.ip
                            || DiscoveryLink.linkLocal($0) == target.ip
                    }
                    guard let to else { continue }
                    flying.append(
                        Flight(
                            bytes: bytes, from: node,
                            source: SocketAddress(ip: DiscoveryLink.address(node), port: 5353),
                            to: to,
                            arrival: arrival))
                }
            }
        }
    }

    mutating func setInterfaces(_ interfaces: [DiscoveryInterface], of node: Int) {
        var actions: [LocalDiscoveryAction] = []
        withCoreContext(at: now, random: &random, into: &actions) {
            nodes[node].setInterfaces(interfaces, &$0)
        }
        perform(actions, by: node)
    }

    mutating func run(_ duration: Duration) {
        let end = now + duration
        while true {
            let timers = nodes.compactMap(\.deadline).min()
            let arrivals = flying.map(\.arrival).min()
            guard let next = earlier(timers, arrivals), next <= end else { break }
            now = max(now, next)
            let due = flying.filter { $0.arrival <= now }
            flying.removeAll { $0.arrival <= now }
            for flight in due { deliver(flight) }
            for node in nodes.indices where nodes[node].deadline.map({ $0 <= now }) ?? false {
                var actions: [LocalDiscoveryAction] = []
                withCoreContext(at: now, random: &random, into: &actions) {
                    nodes[node].timeout(&$0)
                }
                perform(actions, by: node)
            }
        }
        now = end
    }

    /// Multicast reaches the sender too, as it does on a machine with several responders.
    private mutating func deliver(_ flight: Flight) {
        for node in nodes.indices where flight.to.map({ $0 == node }) ?? true {
            if flight.to == nil, isCut(flight.from, node) { continue }
            receive(flight.bytes, from: flight.source, at: node, toGroup: flight.to == nil)
        }
    }

    mutating func receive(
        _ bytes: [UInt8], from source: SocketAddress, at node: Int, toGroup: Bool = true
    ) {
        var actions: [LocalDiscoveryAction] = []
        withCoreContext(at: now, random: &random, into: &actions) {
            nodes[node].receive(bytes, from: source, interface: 2, toGroup: toGroup, &$0)
        }
        perform(actions, by: node)
    }

    func snapshot(_ node: Int) -> StateSnapshot { StateSnapshot(nodes[node]) }

    var outsider: SocketAddress { SocketAddress(ip: .v4(0xC0A8_01C8), port: 5353) }

    func question(
        _ name: DNSName, _ type: RecordType, unicast: Bool = false
    ) -> DNSMessage {
        var message = DNSMessage()
        let asked = unicast ? RecordClass.internet.marked : .internet
        message.questions = [DNSQuestion(name, type, recordClass: asked)]
        return message
    }
}
