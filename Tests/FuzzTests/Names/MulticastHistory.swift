import DNS
import FuzzInput
import MeshBase
import NetAddress

/// Fuzzes mDNS with datagrams from a non-member on the LAN, interleaved with time steps. A member
/// that starts afterward must still be discovered.
package func fuzzMulticast(_ input: [UInt8]) {
    var history = MulticastHistory()
    for step in Step.all(in: input, shorterThan: 128) {
        history.play(step.kind, step.number, step.bytes)
    }
    history.meetMember()
}

/// The libFuzzer entry point that `.scripts/fuzz` links.
@_cdecl("fuzz_multicast")
package func fuzzOneMulticast(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> Int32 {
    fuzzMulticast(Array(UnsafeBufferPointer(start: bytes, count: count)))
    return 0
}

private struct MulticastHistory {
    private static let service = DNSName("_edgevpn._udp.local") ?? .root
    private static let start = BootInstant(nanoseconds: 5_000_000_000)
    private static let member = announcements(of: 2)
    /// Announcements from another mesh and from the node itself.
    private static let recordings = announcements(of: 3).datagrams + announcements(of: 1).datagrams

    private var node = machine(1)
    private var now = start
    private var random = SeededGenerator(seed: 5)
    private var hasFoundMember = false
    private var wasFlooded = false

    private static func address(_ number: UInt8) -> IPAddress { .v4(0xC0A8_0100 + UInt32(number)) }

    private static func machine(_ number: UInt8) -> LocalDiscovery {
        var random = SeededGenerator(seed: UInt64(number))
        var machine = LocalDiscovery(
            configuration: LocalDiscoveryConfiguration(
                serviceType: service, port: 4_000, texts: [[110, 61, number]]), random: &random)
        var unused: [LocalDiscoveryAction] = []
        withCoreContext(at: start, random: &random, into: &unused) {
            machine.setInterfaces(
                [DiscoveryInterface(index: 2, addresses: [address(number)], prefixes: [])], &$0)
        }
        return machine
    }

    /// Returns the datagrams that a node sends in its first two seconds.
    private static func announcements(of number: UInt8) -> (name: DNSName, datagrams: [[UInt8]]) {
        var machine = machine(number)
        var random = SeededGenerator(seed: 6)
        var actions: [LocalDiscoveryAction] = []
        while let due = machine.deadline, due < start + .seconds(2) {
            withCoreContext(at: due, random: &random, into: &actions) { machine.timeout(&$0) }
        }
        let datagrams = actions.compactMap { action -> [UInt8]? in
            if case .send(let bytes, _) = action { bytes } else { nil }
        }
        return (machine.instance, datagrams)
    }

    mutating func play(_ step: UInt8, _ number: UInt8, _ text: [UInt8]) {
        switch step % 6 {
        case 0: receive(text, port: 5_353 + UInt16(number % 2))
        case 1: pass(.milliseconds(Int(number) * Int(number) * 10))
        case 2 where number == 0 && !wasFlooded:
            wasFlooded = true
            flood(ttl: text.prefix(4).reduce(1) { $0 << 8 | UInt32($1) })
        default:
            // The payload is pairs of an offset and a replacement byte.
            var datagram = Self.recordings[Int(number) % Self.recordings.count]
            var changes = text[...]
            while let position = changes.popFirst(), let byte = changes.popFirst() {
                datagram[Int(position) % datagram.count] = byte
            }
            receive(datagram, port: number < 224 ? 5_353 : 9)
        }
    }

    /// Fills the service table with services that never resolve.
    private mutating func flood(ttl: UInt32) {
        for first in stride(from: 0, to: MulticastBrowser.maximumServices, by: 16) {
            var message = DNSMessage(flags: [.response, .authoritative])
            message.answers = (first..<first + 16)
                .compactMap { Self.service.prepending(Array("s\($0)".utf8)) }
                .map { ResourceRecord(Self.service, .ptr($0), ttl: ttl) }
            receive(message.encoded())
        }
    }

    mutating func meetMember() {
        for datagram in Self.member.datagrams { receive(datagram) }
        precondition(hasFoundMember, "a stranger hides a member")
    }

    private mutating func pass(_ span: Duration) {
        now = now + span
        var actions: [LocalDiscoveryAction] = []
        withCoreContext(at: now, random: &random, into: &actions) { node.timeout(&$0) }
        carryOut(actions)
    }

    private mutating func receive(_ datagram: [UInt8], port: UInt16 = 5_353) {
        var actions: [LocalDiscoveryAction] = []
        withCoreContext(at: now, random: &random, into: &actions) {
            node.receive(
                datagram, from: SocketAddress(ip: Self.address(2), port: port), interface: 2,
                toGroup: true, &$0)
        }
        carryOut(actions)
    }

    private mutating func carryOut(_ actions: [LocalDiscoveryAction]) {
        for action in actions {
            switch action {
            case .found(let found) where found.instance == Self.member.name: hasFoundMember = true
            case .found(let found): if wasFlooded { node.reject(found.instance) }
            case .send(let bytes, _):
                precondition((try? DNSMessage(decoding: bytes)) != nil, "it sends no message")
            case .lost, .dropped: break
            }
        }
    }
}
