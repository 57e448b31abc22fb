import Cryptography
import DNS
import Kademlia
import Membership
import MeshBase
import NetAddress
import PathDiscovery

/// The part of a node that finds out where members are, and moves datagrams there.
///
///     datagrams            ->  the DHT, first contact and probes, or a handshake for the members
///     multicast, gateways  ->  addresses where members may be, and where they find this machine
///          |
///     PathFinder               which address reaches a member     Reachability+Paths
///          |  PathAction
///     members and sessions hear of paths; datagrams to a member leave by the selected one
struct Reachability {
    let node: NodeID
    let listenPort: UInt16
    let token: NetworkToken
    var paths: PathFinder
    var localDiscovery: LocalDiscovery?
    var dht: DHTPresence?
    var portMapper: PortMapper?
    var interfaces: [LocalInterface] = []
    /// Everybody whose certificate the node keeps, and those with a session.
    var members: Set<NodeID> = []
    var connected: Set<NodeID> = []
    /// A machine on the same link that is in another mesh, the last one that was found.
    var stranger: IPAddress?

    /// Draws the nonce of this boot, then what each service draws.
    init(
        _ configuration: NodeConfiguration, restored: RestoredState, at now: BootInstant,
        random: inout SeededGenerator
    ) {
        node = configuration.identity.node
        listenPort = configuration.listenPort
        token = configuration.token
        paths = PathFinder(
            configuration: PathConfiguration(configuration, bootNonce: random.next() | 1))
        paths.setCanOpenSockets(configuration.canOpenSockets)
        if configuration.usesLocalDiscovery {
            localDiscovery = LocalDiscovery(token, port: listenPort, random: &random)
        }
        if configuration.mapsPorts {
            portMapper = PortMapper(internalPort: listenPort, random: &random)
        }
        dht = DHTPresence(configuration, at: now, random: &random)
        if let contacts = restored.dhtContacts { dht?.agent.restore(contacts, at: now) }
    }

    var deadline: BootInstant? {
        earlier(
            earlier(paths.deadline, localDiscovery?.deadline),
            earlier(dht?.deadline, portMapper?.deadline))
    }

    // MARK: - Datagrams

    /// Gives a datagram to whom it is for. The first byte tells: WireGuard's handshakes have 1...3,
    /// those of the AES suite 5 and 6, our envelope 0xEB, those of a DHT in the open `d`.
    mutating func receive(
        _ bytes: [UInt8], from source: SocketAddress, _ context: inout StepContext
    ) {
        // Also an answer would lead into the mesh, and its sender take that for a path.
        guard !paths.leadsThroughMesh(source) else {
            context.drop("through the mesh itself")
            return
        }
        // Streams and relays carry what members say to each other, nothing else.
        if !source.isVirtual, receiveDHT(bytes, from: source, &context) { return }
        switch bytes.first {
        case 1, 2, 3, 5, 6:
            if paths.quietUntil == nil { context.emit(.handshake(bytes, from: source)) }
        case EnvelopeFormat.magic[0]:
            if RelayFrame.channel(of: bytes) != nil {
                receiveRelayed(bytes, from: source, &context)
            } else {
                receiveEnvelope(bytes, from: source, &context)
            }
        default:
            context.drop("unknown datagram")
        }
    }

    private mutating func receiveEnvelope(
        _ bytes: [UInt8], from source: SocketAddress, _ context: inout StepContext
    ) {
        var results: [PathAction] = []
        paths.receive(
            bytes, from: source, at: context.now.boot, random: &context.random, into: &results)
        apply(results, &context)
    }

    /// Forwards a datagram on a channel of others, and decapsulates one of ours.
    private mutating func receiveRelayed(
        _ bytes: [UInt8], from source: SocketAddress, _ context: inout StepContext
    ) {
        switch paths.decapsulate(bytes, from: source) {
        case .forward(let target):
            context.act(.send(bytes, to: target))
        case .arrived(let datagram, let address):
            // A relay does not use relays, so nothing is encapsulated twice.
            guard RelayFrame.channel(of: datagram) == nil else {
                context.drop("relayed twice")
                return
            }
            receive(datagram, from: address, &context)
        case nil:
            context.drop("unknown channel")
        }
    }

    /// Where a datagram to this address goes first, and as what: an address may stand for a relay.
    ///
    /// - Returns: `nil` for an address that leads nowhere.
    private func route(
        _ datagram: [UInt8], to address: SocketAddress, _ context: inout StepContext
    ) -> (datagram: [UInt8], target: SocketAddress)? {
        guard let (bytes, target) = paths.route(datagram, to: address) else {
            context.drop("relay is gone")
            return nil
        }
        guard !paths.leadsThroughMesh(target) else {
            context.drop("through the mesh itself")
            return nil
        }
        return (bytes, target)
    }

    func send(_ datagram: [UInt8], to address: SocketAddress, _ context: inout StepContext) {
        guard let (bytes, target) = route(datagram, to: address, &context) else { return }
        context.act(.send(bytes, to: target))
    }

    /// Sends a datagram that nobody on the path may cut.
    func sendUnfragmented(
        _ datagram: [UInt8], to address: SocketAddress, _ context: inout StepContext
    ) {
        guard let (bytes, target) = route(datagram, to: address, &context) else { return }
        context.act(.sendUnfragmented(bytes, to: target))
    }

    /// Sends datagrams of one size in one call, which the kernel cuts.
    func sendJoined(
        _ datagrams: [[UInt8]], to address: SocketAddress, _ context: inout StepContext
    ) {
        let routed = datagrams.compactMap { route($0, to: address, &context) }
        guard let target = routed.first?.target, routed.count == datagrams.count else { return }
        context.act(.sendJoined(routed.map(\.datagram), to: target))
    }
}

extension PathConfiguration {
    fileprivate init(_ configuration: NodeConfiguration, bootNonce: UInt64) {
        let token = configuration.token
        let identity = configuration.identity
        self.init(
            meshID: token.meshID, discoverySecret: token.discoverySecret,
            admissionSecret: token.admissionSecret, signingKey: identity.signingKey,
            staticKey: identity.staticKey, credential: configuration.certificate.encode(),
            suites: configuration.suites.rawValue,
            capabilities: Members.joinsPieces | Members.propagatesMarks | Members.routesPods
                | Cluster.namesVoters | PathCapability.sendsClaims
                | (configuration.relay == .off ? 0 : PathCapability.relays)
                | (configuration.guessesPorts ? PathCapability.guessesPorts : 0),
            bootNonce: bootNonce, verifyCredential: token.credentialVerifier())
        hostname = configuration.hostname
    }
}
