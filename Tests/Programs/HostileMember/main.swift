import Cryptography
import Glibc
import LinuxIO
import Membership
import MeshBase
import MeshNode
import NetAddress
import Sabotage
import WireGuard

// A malicious member. It runs a real node, so peers discover, certify and connect to it normally.
// It sends every member the frames that a ``MaliciousMember`` generates, in 20 rounds per second, and
// persists nothing. It prints its frame counts to standard output.
//
//     HostileMember TOKEN-FILE HOSTNAME OWN-ADDRESS:PORT PEER:PORT ...
//
// With PRETENDERS=COUNT in its environment, it creates that many fake nodes (``SybilAttacker``)
// instead. With PUBLISHING=1, these also publish records.

/// The process's main loop, which runs until the test removes its namespace.
struct MaliciousNode {
    private let socket: DatagramSocket
    private var node: Node
    /// Exactly one of these two is set.
    private var saboteur: MaliciousMember?
    private var pretenders: SybilAttacker?
    private var first: [NodeAction] = []
    /// The peers to attack, which exclude other attackers.
    private let victims: [SocketAddress]
    private var routes: [ForwardingPeer] = []
    private var sessions: [UInt32: (key: StaticPublicKey, session: TransportSession)] = [:]
    private var rounds = 0

    init(
        token: NetworkToken, hostname: String, address: SocketAddress, victims: [SocketAddress]
    ) throws {
        self.victims = victims
        socket = try DatagramSocket(boundTo: address)
        let labSeed = getenv("LAB_SEED").flatMap { UInt64(String(cString: $0)) } ?? 1
        // Attackers in one lab need different identities.
        let name = "\(hostname) \(address)"
        var random = SeededGenerator(seed: name.utf8.reduce(labSeed) { $0 &* 31 &+ UInt64($1) })
        func secret() -> Bytes32 {
            Bytes32(
                word0: random.next(), word1: random.next(), word2: random.next(),
                word3: random.next())
        }
        let identity = NodeIdentity(
            signingSeed: SecretBytes(secret()), staticSecret: SecretBytes(secret()))
        guard let issuer = token.issuer(for: .member) else { throw CertificateProblem.issuer }
        let certificate = try MembershipCertificate.issue(
            nodeID: identity.node, staticKey: identity.staticKey.publicKey, roles: .member,
            serial: 1, meshID: token.meshID, delegation: issuer.delegation,
            issuerKey: issuer.key)
        var configuration = NodeParameters(
            token: token, identity: identity, certificate: certificate, hostname: hostname,
            listenPort: address.port)
        configuration.usesLocalDiscovery = false
        let now = SystemClock.now()
        let seed = secret().prefix64
        if let count = getenv("PRETENDERS").flatMap({ Int(String(cString: $0)) }) {
            pretenders = SybilAttacker(
                token: token, count: count, publishes: getenv("PUBLISHING") != nil, seed: seed)
        } else {
            saboteur = try MaliciousMember(configuration, seed: seed, at: now.boot)
        }
        node = Node(
            configuration: configuration, restored: RestoredState(), seed: secret(),
            at: now, into: &first)
    }

    mutating func run() {
        carryOut(first)
        step(.interfaces([interface]))
        step(.candidates(victims))
        var nextRound = SystemClock.boot()
        while true {
            var set = pollfd(fd: socket.descriptor, events: Int16(POLLIN), revents: 0)
            poll(&set, 1, 10)
            while case .datagram(let arrived) = socket.receive() {
                take(arrived.bytes, from: arrived.source)
            }
            let now = SystemClock.boot()
            if node.deadline.map({ $0 <= now }) ?? false { step(.timeout) }
            guard now >= nextRound else { continue }
            nextRound = now + .milliseconds(50)
            attack()
        }
    }

    private var interface: LocalInterface {
        let ip = socket.localAddress.ip
        let network = IPPrefix(ip, length: 24) ?? IPPrefix(host: ip)
        return LocalInterface(
            index: 1, name: "eth0", addresses: [ip], prefixes: [network], isMulticast: false)
    }

    /// Sends one round of malicious frames to every member with a session.
    private mutating func attack() {
        let entries = node.ledgerEntries(bucket: nil)
        let made = (try? pretenders?.round(entries: entries, at: SystemClock.boot())) ?? []
        for route in routes {
            guard let session = route.sending, let address = route.address else { continue }
            let now = SystemClock.boot()
            for frame in saboteur?.round(entries: entries, at: now) ?? made {
                if let datagram = session.seal(frame.encode(), at: now) {
                    socket.send(datagram, to: address)
                }
            }
        }
        rounds += 1
        if rounds.isMultiple(of: 20) { connectToAll() }
        if rounds.isMultiple(of: 20), let pretenders {
            let reached = routes.count { $0.sending != nil }
            say("\(pretenders.fakeMachineCount) machines made up for \(reached) members")
        } else if rounds.isMultiple(of: 20), let saboteur {
            let counts = "\(saboteur.said) said \(saboteur.forged) forged"
            say("\(counts) \(saboteur.replayed) replayed to \(routes.count) members")
        }
    }

    /// In a mesh of more than nine, a node otherwise keeps sessions with only some peers.
    private mutating func connectToAll() {
        for member in node.members.values where member.state == .alive && !member.isConnected {
            step(.sessionWanted(member.certificate.staticKey))
        }
    }

    private mutating func step(_ input: NodeInput) {
        var actions: [NodeAction] = []
        node.receive(input, at: SystemClock.now(), into: &actions)
        carryOut(actions)
    }

    private mutating func carryOut(_ actions: [NodeAction]) {
        for action in actions {
            switch action {
            case .send(let bytes, let target), .sendUnfragmented(let bytes, let target):
                if target.ip.isIPv4 { socket.send(bytes, to: target) }
            case .sendSegmented(let datagrams, let target):
                for bytes in datagrams where target.ip.isIPv4 { socket.send(bytes, to: target) }
            case .forwardingChanged:
                routes = node.forwarding.filter { route in
                    route.address.map(victims.contains) ?? false
                }
                sessions = [:]
                for route in node.forwarding {
                    for session in route.receiving {
                        sessions[session.localIndex] = (route.key, session)
                    }
                }
            default: break
            }
        }
    }

    /// Handles a datagram as the packet threads would.
    private mutating func take(_ bytes: [UInt8], from source: SocketAddress) {
        guard bytes.first == 4 else { return step(.datagram(bytes, from: source)) }
        guard bytes.count >= 32,
            let (key, session) = sessions[loadLittleEndian32(bytes, at: 4)],
            let payload = session.open(bytes, at: SystemClock.boot())
        else { return }
        let sending = node.forwarding.first { $0.key == key }?.sending
        if sending !== session { step(.sessionConfirmed(localIndex: session.localIndex)) }
        guard let first = payload.first, first >> 4 != 4, first >> 4 != 6 else { return }
        if let frame = try? ControlFrame(decoding: payload) { saboteur?.receive(frame) }
        step(.controlFrame(payload, from: key))
    }

    private func say(_ text: String) {
        let bytes = Array((text + "\n").utf8)
        _ = write(STDOUT_FILENO, bytes, bytes.count)
    }
}

let words = CommandLine.arguments
guard words.count > 4, let file = fopen(words[1], "re"), let own = SocketAddress(words[3]) else {
    exit(2)
}
var text = [UInt8](repeating: 0, count: 4_096)
let length = fread(&text, 1, text.count, file)
let token = try NetworkToken(
    parsing: String(decoding: text[..<length], as: UTF8.self)
        .split(whereSeparator: \.isWhitespace).map(String.init).first ?? "")
var impostor = try MaliciousNode(
    token: token, hostname: words[2], address: own,
    victims: words.dropFirst(4).compactMap { SocketAddress($0) })
impostor.run()
