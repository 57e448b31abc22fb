import Cryptography
import DNS
import Kademlia
import Membership
import MeshBase
import NetAddress
import PathDiscovery

/// The node component that discovers members and sends datagrams to them.
///
///     datagrams            ->  the DHT, first contact and probes, or handshakes for Members
///     multicast, gateways  ->  candidate addresses of members, and this machine's endpoints
///          |
///     PathFinder               selects the path to each member    Reachability+Paths
///          |  PathAction
///     Members is notified of paths; datagrams to a member use the selected one
struct Reachability {
    let node: NodeID
    let listenPort: UInt16
    var secrets: DiscoverySecrets
    var paths: PathFinder
    var localDiscovery: LocalDiscovery?
    var dht: DHTParticipant?
    var portMapper: PortMapper?
    var interfaces: [LocalInterface] = []
    /// See ``LocalNetworks/ipv6Source``.
    var ipv6Source: IPAddress?
    /// The addresses of the configured peers and DHT bootstrap nodes.
    var configured: (peers: Set<SocketAddress>, dht: Set<SocketAddress>) = ([], [])
    /// The external addresses that the operator has configured for this node.
    var advertised: [SocketAddress] = []
    /// Whether no member is connected.
    var isIsolated = true
    /// Whether a member that is not metered is connected.
    var hasUnmeteredConnection: Bool = false
    /// See ``Peering/isFullMesh``.
    var isFullMesh = true
    /// The most recently discovered on-link machine that belongs to another mesh.
    var nonMember: IPAddress?
    /// The addresses whose latest announcement on the LAN matched none of this node's secrets.
    var unrecognizedAddresses: Set<SocketAddress> = []
    /// When this node last dropped relayed packets at its current bandwidth limit.
    var relayDroppedAt: BootInstant?
    private(set) var isMetered = false
    var localContacts: LocalContacts = LocalContacts()
    /// The configured peers that are metered, and reachable through their home relays.
    var meteredPeers: Set<SocketAddress> = []

    /// A metered node leaves the configured peers to a member that is not metered.
    var isDiscoveryPaused: Bool { isMetered && hasUnmeteredConnection }

    /// Whether contact with a configured peer would only add traffic to a metered uplink.
    func isPaused(_ peer: SocketAddress) -> Bool {
        isDiscoveryPaused || meteredPeers.contains(peer)
    }

    /// Draws this run's nonce from `random` first, then the values for each service.
    init(
        _ configuration: NodeParameters, restored: RestoredState, rules: MembershipRules,
        at now: BootInstant, random: inout SeededGenerator
    ) {
        node = configuration.identity.node
        listenPort = configuration.listenPort
        secrets = DiscoverySecrets(token: configuration.token.discoverySecret)
        paths = PathFinder(
            configuration: PathConfiguration(
                configuration, rules: rules, bootNonce: random.next() | 1))
        paths.setCanOpenSockets(configuration.canOpenSockets)
        paths.isJoining = rules.isJoining
        var none: [PathAction] = []
        withCoreContext(at: now, random: &random, into: &none) {
            paths.setTransport(configuration.transport, &$0)
        }
        if configuration.usesLocalDiscovery {
            localDiscovery = LocalDiscovery(secrets, port: listenPort, random: &random)
        }
        if configuration.mapsPorts {
            portMapper = PortMapper(internalPort: listenPort, random: &random)
        }
        dht = DHTParticipant(configuration, at: now, random: &random)
        if let contacts = restored.dhtContacts { dht?.agent.restore(contacts, at: now) }
        setMetered(configuration.isMetered)
        paths.setMeetingsGuessPorts(configuration.portGuessing != .off)
    }

    private mutating func setMetered(_ isMetered: Bool) {
        self.isMetered = isMetered
        dht?.agent.setClientOnly(isMetered)
    }

    var deadline: BootInstant? {
        earlier(
            earlier(paths.deadline, earlier(localDiscovery?.deadline, localContacts.deadline)),
            earlier(dht?.deadline, portMapper?.deadline))
    }

    /// Applies the settings that concern paths, and reports the hostname and capabilities to peers.
    mutating func advertise(_ settings: NodeSettings, _ context: inout StepContext) {
        var results: [PathAction] = []
        setMetered(settings.isMetered)
        paths.setHostname(settings.hostname)
        paths.setMeetingsGuessPorts(settings.portGuessing != .off)
        context.run(into: &results) { paths.setTransport(settings.transport, &$0) }
        context.run(into: &results) { paths.setCapabilities(settings.capabilities, &$0) }
        apply(results, &context)
        context.emit(.pathTimersDue)
    }

    // MARK: - Datagrams

    /// Demultiplexes a datagram by its first byte: 1...3 for WireGuard handshakes, 5 and 6 for AES
    /// suite handshakes, 0xEB for envelopes, and `d` for unencrypted KRPC.
    mutating func receive(
        _ bytes: [UInt8], from source: SocketAddress, _ context: inout StepContext
    ) {
        // A response would also go through the mesh, and the peer would mistake that for a path.
        guard !paths.isRoutedThroughMesh(source) else {
            context.drop("through the mesh itself")
            return
        }
        // Streams and relays never carry DHT traffic.
        if !source.isVirtual, receiveDHT(bytes, from: source, &context) { return }
        if source.isExtraSocket, receiveObservation(bytes, from: source, &context) { return }
        if let reason = exclusion(of: source) { return context.drop(reason) }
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
        let results = context.run { paths.receive(bytes, from: source, &$0) }
        apply(results, &context)
    }

    /// Forwards a datagram on a channel that this node relays, or decapsulates one addressed to it.
    private mutating func receiveRelayed(
        _ bytes: [UInt8], from source: SocketAddress, _ context: inout StepContext
    ) {
        let results = context.run { paths.followRelayFrame(bytes, from: source, &$0) }
        apply(results, &context)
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

    /// Returns the next hop for `address` and the datagram, encapsulated if the next hop is a
    /// relay.
    ///
    /// - Returns: `nil` if the address is unroutable.
    private func route(
        _ datagram: [UInt8], to address: SocketAddress, _ context: inout StepContext
    ) -> (datagram: [UInt8], target: SocketAddress)? {
        guard let (bytes, target) = paths.route(datagram, to: address) else {
            context.drop("relay is gone")
            return nil
        }
        guard let reason = exclusion(of: target) else { return (bytes, target) }
        context.drop(reason)
        return nil
    }

    /// Returns why a path must not be used, as the name of a drop counter.
    func exclusion(of path: SocketAddress) -> String? {
        if paths.isRoutedThroughMesh(path) { return "through the mesh itself" }
        return paths.isDisabled(path) ? "UDP is turned off" : nil
    }

    func send(_ datagram: [UInt8], to address: SocketAddress, _ context: inout StepContext) {
        guard let (bytes, target) = route(datagram, to: address, &context) else { return }
        context.act(.send(bytes, to: target))
    }

    /// Sends a datagram with fragmentation disabled.
    func sendUnfragmented(
        _ datagram: [UInt8], to address: SocketAddress, _ context: inout StepContext
    ) {
        guard let (bytes, target) = route(datagram, to: address, &context) else { return }
        context.act(.sendUnfragmented(bytes, to: target))
    }

    /// Sends equal-sized datagrams in one call with UDP GSO.
    func sendSegmented(
        _ datagrams: [[UInt8]], to address: SocketAddress, _ context: inout StepContext
    ) {
        let routed = datagrams.compactMap { route($0, to: address, &context) }
        guard let target = routed.first?.target, routed.count == datagrams.count else { return }
        context.act(.sendSegmented(routed.map(\.datagram), to: target))
    }
}

extension NodeSettings {
    /// Bits 3, 5, 6, 14, 15 and 16, which a member with 0.6.0 tests.
    private static let generalCapabilities: UInt32 =
        1 << 3 | 1 << 5 | 1 << 6 | 1 << 14 | 1 << 15 | 1 << 16

    fileprivate var capabilities: UInt32 {
        Self.generalCapabilities | Peering.reassemblesFragments | Peering.propagatesECN
            | (relayBudget == .off ? 0 : PathCapability.relays)
            | (isMetered ? PathCapability.isMetered : 0)
            | (portGuessing == .on ? PathCapability.guessesPorts : 0)
            | (isEphemeral ? Peering.isEphemeral : 0)
    }
}

extension PathConfiguration {
    fileprivate init(_ configuration: NodeParameters, rules: MembershipRules, bootNonce: UInt64) {
        let token = configuration.token
        let identity = configuration.identity
        self.init(
            meshID: token.meshID, discoverySecret: token.discoverySecret,
            admissionSecret: token.admissionSecret, signingKey: identity.signingKey,
            staticKey: identity.staticKey, credential: configuration.certificate.encode(),
            suites: configuration.suites.rawValue,
            capabilities: configuration.settings.capabilities,
            bootNonce: bootNonce, verifyCredential: rules.credentialVerifier)
        hostname = configuration.hostname
    }
}
