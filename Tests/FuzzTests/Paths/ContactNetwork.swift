import CoreInputs
import Cryptography
import MeshBase
import NetAddress
import PathDiscovery

/// A node connected to an honest peer and a malicious one, with instant delivery. A fourth member
/// is offline.
struct ContactNetwork {
    private static let configurations = (UInt8(1)...4).map(configuration)
    static let members = configurations.map {
        PeerCredential(node: $0.node, staticKey: $0.staticKey.publicKey)
    }

    var node = finder(0, boot: 1)
    var isAttackerUnreachable = false
    private(set) var now = BootInstant(nanoseconds: 1_000_000_000)
    /// The peer's first datagrams, across all of its restarts.
    private(set) var recordings: [[UInt8]] = []
    /// The number of datagrams the node sent to each address.
    private(set) var sent: [SocketAddress: Int] = [:]
    /// The node's extra sockets that are open.
    private(set) var sockets: Set<UInt32> = []

    private var peer = finder(1, boot: 1)
    private var attacker = finder(2, boot: 1)
    private let nodeAddress = address(1)
    private let peerAddress = address(2)
    private var attackerAddress = address(3)
    private var nodeAddressSeenByAttacker = address(1)
    private var random = SeededGenerator(seed: 8)

    init() { meet() }

    static func address(_ number: Int, port: UInt8 = 0) -> SocketAddress {
        SocketAddress(ip: .v4(0x5800_0000 + UInt32(number) << 8 + 1), port: 7_000 + UInt16(port))
    }

    // MARK: - Machines

    private static func configuration(_ number: UInt8) -> PathConfiguration {
        let secret = { (byte: UInt8) in SecretBytes(copying: [UInt8](repeating: byte, count: 32)) }
        let signing = SigningKey(seed: secret(number))
        let tunnel = StaticPrivateKey(secret(number + 100))
        return PathConfiguration(
            meshID: [UInt8](repeating: 9, count: 16), discoverySecret: secret(1),
            admissionSecret: secret(2), signingKey: signing, staticKey: tunnel,
            credential: signing.publicKey.bytes.bytes + tunnel.publicKey.bytes.bytes, suites: 1,
            capabilities: PathCapability.relays | PathCapability.guessesPorts, bootNonce: 1
        ) { bytes in
            var reader = ByteReader(bytes)
            return try? PeerCredential(
                node: reader.readNodeID(), staticKey: StaticPublicKey(reader.readBytes32()))
        }
    }

    private static func finder(_ index: Int, boot: UInt64) -> PathFinder {
        var configuration = configurations[index]
        configuration.bootNonce = boot
        configuration.canOpenSockets = index == 0
        var finder = PathFinder(configuration: configuration)
        for member in members { finder.admit(member) }
        return finder
    }

    /// Returns the hello of the identity with this number.
    static func hello(of number: UInt8) -> (node: NodeID, datagram: [UInt8]) {
        var finder = PathFinder(configuration: configuration(number))
        var random = SeededGenerator(seed: UInt64(number))
        var actions: [PathAction] = []
        finder.addCandidate(address(1), source: .lan, at: .zero)
        withCoreContext(at: .zero, random: &random, into: &actions) { finder.timeout(&$0) }
        guard case .send(let datagram, _)? = actions.first else { preconditionFailure("no hello") }
        return (finder.localNode, datagram)
    }

    private mutating func meet() {
        peer.addCandidate(nodeAddress, source: .lan, at: now)
        attacker.addCandidate(nodeAddress, source: .lan, at: now)
        pass(.seconds(1))
        precondition(receivesFromPeer(), "the honest peer is not heard after a start")
    }

    mutating func restartPeer() {
        peer = Self.finder(1, boot: random.next())
        meet()
    }

    mutating func restartNode() {
        node = Self.finder(0, boot: random.next())
        sockets = []
        meet()
    }

    mutating func moveAttacker(to port: UInt8, seeingNodeAt seen: UInt8) {
        attackerAddress = Self.address(3, port: port)
        nodeAddressSeenByAttacker = Self.address(1, port: seen)
    }

    mutating func forgetMembers() {
        var actions: [PathAction] = []
        for member in Self.members {
            withCoreContext(into: &actions) { node.remove(member.node, &$0) }
        }
        carryOut(actions)
    }

    // MARK: - Time

    mutating func pass(_ span: Duration) {
        let end = now + span
        while now < end {
            var (ofNode, ofPeer, ofAttacker) = ([PathAction](), [PathAction](), [PathAction]())
            withCoreContext(at: now, random: &random, into: &ofNode) { node.timeout(&$0) }
            withCoreContext(at: now, random: &random, into: &ofPeer) { peer.timeout(&$0) }
            withCoreContext(at: now, random: &random, into: &ofAttacker) { attacker.timeout(&$0) }
            carryOut(ofNode)
            deliver(ofPeer, from: peerAddress)
            deliver(ofAttacker, from: attackerAddress)
            let next = earlier(node.deadline, earlier(peer.deadline, attacker.deadline)) ?? end
            now = min(max(next, now + .milliseconds(100)), end)
        }
    }

    /// Returns the number of relay channels left after `span` without traffic.
    mutating func channels(afterSilenceOf span: Duration) -> Int {
        var lost: [PathAction] = []
        now = now + span
        withCoreContext(at: now, random: &random, into: &lost) { node.timeout(&$0) }
        return node.relayedChannels.count
    }

    // MARK: - Datagrams

    mutating func sendAsAttacker(_ body: [UInt8]) {
        var actions: [PathAction] = []
        withCoreContext(at: .zero, random: &random, into: &actions) {
            attacker.send(body, to: node.localNode, &$0)
        }
        deliver(actions, from: attackerAddress)
    }

    /// Whether the peer's next message reaches the node.
    mutating func receivesFromPeer() -> Bool {
        var actions: [PathAction] = []
        withCoreContext(at: .zero, random: &random, into: &actions) {
            peer.send([1], to: node.localNode, &$0)
        }
        return deliver(actions, from: peerAddress).contains {
            if case .message(peer.localNode, [1]) = $0 { true } else { false }
        }
    }

    /// - Returns: the node's actions in response to the datagrams in `actions`.
    @discardableResult
    private mutating func deliver(
        _ actions: [PathAction], from source: SocketAddress
    ) -> [PathAction] {
        var results: [PathAction] = []
        for case .send(let datagram, let target) in actions where target.ip == nodeAddress.ip {
            if source == peerAddress, recordings.count < 256 { recordings.append(datagram) }
            results += receive(datagram, from: source)
        }
        return results
    }

    /// - Returns: the node's actions in response.
    @discardableResult
    mutating func receive(_ datagram: [UInt8], from source: SocketAddress) -> [PathAction] {
        var actions: [PathAction] = []
        withCoreContext(at: now, random: &random, into: &actions) {
            node.receive(datagram, from: source, &$0)
        }
        carryOut(actions)
        return actions
    }

    private mutating func carryOut(_ actions: [PathAction]) {
        for action in actions {
            switch action {
            case .send(let datagram, let target): send(datagram, to: target)
            case .sendWithTTL(_, let target, _), .socket(.send(_, _, let target, _)):
                sent[target, default: 0] += 1
            case .socket(.openSocket(let id)):
                sockets.insert(id)
                var next: [PathAction] = []
                withCoreContext(at: now, random: &random, into: &next) {
                    node.handle(.socketOpened(id, port: 5_000), &$0)
                }
                carryOut(next)
            case .socket(.closeSocket(let id)): sockets.remove(id)
            default: break
            }
        }
    }

    private mutating func send(_ datagram: [UInt8], to target: SocketAddress) {
        sent[target, default: 0] += 1
        var answers: [PathAction] = []
        if target == peerAddress {
            withCoreContext(at: now, random: &random, into: &answers) {
                peer.receive(datagram, from: nodeAddress, &$0)
            }
        } else if target == attackerAddress, !isAttackerUnreachable {
            withCoreContext(at: now, random: &random, into: &answers) {
                attacker.receive(datagram, from: nodeAddressSeenByAttacker, &$0)
            }
        }
        deliver(answers, from: target)
    }
}
