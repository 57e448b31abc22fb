import CoreInputs
import Cryptography
import MeshBase
import NetAddress
import Pairing
import StateComparison
import Testing

/// A simulated LAN with new machines and members. Tests control packet delivery.
struct PairingLink {
    struct Packet: Equatable {
        var bytes: [UInt8]
        var from: SocketAddress
        /// `nil` for a broadcast.
        var to: SocketAddress?
    }

    var now = BootInstant(nanoseconds: 1_000_000_000)
    var random = SeededGenerator(seed: 7)
    var machines: [SocketAddress: Enrollee] = [:]
    var members: [SocketAddress: Configurator] = [:]
    /// Maps each packet and its sequence number to the packets that are delivered.
    var wire: (Int, Packet) -> [Packet] = { [$1] }
    /// The decision of the user, who sees both screens; `nil` for none yet.
    var user: (_ member: String, _ machine: String?) -> Bool? = { $0 == $1 }
    /// If set, storing the package fails with this error.
    var storingProblem: String?

    private(set) var stored: [SocketAddress: [PairingPackage]] = [:]
    private(set) var news: [EnrolleeEvent] = []
    private(set) var machineEnds: [SocketAddress: EnrolleeResult] = [:]
    private(set) var memberEnds: [SocketAddress: ConfiguratorResult] = [:]
    private(set) var warnings = 0
    private(set) var wasAsked = false
    private(set) var packetCount = 0
    private var queue: [Packet] = []
    private var machineWords: String?

    static func address(_ last: UInt32) -> SocketAddress {
        SocketAddress(ip: .v4(0xC0A8_3C00 + last), port: 61_271)
    }

    static let package = PairingPackage(
        token: Array("evpn1 and much more".utf8) + [UInt8](repeating: 65, count: 2_500),
        options: [
            .init(name: "cluster", values: ["k3s"]), .init(name: "peer", values: ["a:1", "b:2"]),
        ])

    /// Adds a new machine and returns its code.
    mutating func addMachine(_ last: UInt32, digits: PairingCode? = nil) -> PairingCode {
        let key = SigningKey(seed: SecretBytes(random.bytes32()))
        var code = PairingCode(key: key.publicKey, random: &random)
        if let digits {
            code = digits
            code.key = key.publicKey
        }
        machines[Self.address(last)] = Enrollee(
            code: code, key: key, host: "machine\(last)", validity: .seconds(600), at: now)
        return code
    }

    mutating func accept(_ code: PairingCode, at last: UInt32) throws {
        let host = "member\(last)"
        let new = Configurator(code: code, host: host, mesh: "lab", package: Self.package)
        var member = try #require(new)
        var actions: [ConfiguratorAction] = []
        withCoreContext(at: now, random: &random, into: &actions) { member.start(&$0) }
        let address = Self.address(last)
        members[address] = member
        memberEnds[address] = nil
        perform(actions, of: address)
    }

    /// Delivers packets and runs timers for `limit`.
    mutating func run(_ limit: Duration = .seconds(60)) {
        let end = now + limit
        while true {
            if !queue.isEmpty {
                deliver(queue.removeFirst())
                continue
            }
            let deadlines = machines.values.map(\.deadline) + members.values.map(\.deadline)
            guard let next = deadlines.compactMap({ $0 }).min(), next <= end else { break }
            now = max(now, next)
            for address in machines.keys.sorted() {
                var actions: [EnrolleeAction] = []
                withCoreContext(at: now, into: &actions) { machines[address]?.timeout(&$0) }
                perform(actions, of: address)
            }
            for address in members.keys.sorted() {
                var actions: [ConfiguratorAction] = []
                withCoreContext(at: now, random: &random, into: &actions) {
                    members[address]?.timeout(&$0)
                }
                perform(actions, of: address)
            }
        }
        now = end
    }

    mutating func deliver(_ packet: Packet) {
        for address in machines.keys.sorted() where packet.to == nil || packet.to == address {
            var actions: [EnrolleeAction] = []
            withCoreContext(at: now, random: &random, into: &actions) {
                machines[address]?.receive(packet.bytes, from: packet.from, &$0)
            }
            perform(actions, of: address)
        }
        guard let address = packet.to, members[address] != nil else { return }
        var actions: [ConfiguratorAction] = []
        withCoreContext(at: now, random: &random, into: &actions) {
            members[address]?.receive(packet.bytes, from: packet.from, &$0)
        }
        perform(actions, of: address)
    }

    private mutating func send(_ packet: Packet) {
        queue += wire(packetCount, packet)
        packetCount += 1
    }

    private mutating func perform(_ actions: [EnrolleeAction], of address: SocketAddress) {
        for action in actions {
            switch action {
            case .send(let bytes, let to): send(Packet(bytes: bytes, from: address, to: to))
            case .show(let event):
                news.append(event)
                if case .member(_, _, _, let words) = event { machineWords = words }
            case .store(let package, _):
                if storingProblem == nil { stored[address, default: []].append(package) }
                var more: [EnrolleeAction] = []
                withCoreContext(at: now, into: &more) {
                    machines[address]?.stored(problem: storingProblem, &$0)
                }
                perform(more, of: address)
            case .end(let end): machineEnds[address] = end
            }
        }
    }

    private mutating func perform(_ actions: [ConfiguratorAction], of address: SocketAddress) {
        for action in actions {
            switch action {
            case .find(let bytes): send(Packet(bytes: bytes, from: address, to: nil))
            case .send(let bytes, let to): send(Packet(bytes: bytes, from: address, to: to))
            case .compare(let words, _, _):
                wasAsked = true
                guard let answer = user(words, machineWords) else { continue }
                var more: [ConfiguratorAction] = []
                withCoreContext(at: now, into: &more) { members[address]?.decide(answer, &$0) }
                perform(more, of: address)
            case .warn: warnings += 1
            case .end(let end): memberEnds[address] = end
            }
        }
    }

    var snapshot: StateSnapshot { StateSnapshot((machines, members)) }
}
