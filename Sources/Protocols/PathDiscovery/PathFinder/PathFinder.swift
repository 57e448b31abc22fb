import Cryptography
import MeshBase
import NetAddress

/// Discovers and selects a path to each member, and carries encrypted messages outside tunnels.
///
/// Each input goes to the component that owns the relevant state. This type then applies the
/// effects on other components, in order.
///
///     a candidate address        ``HelloScheduler``: sends hellos until a welcome arrives
///     a node behind a NAT        ``Meetings``: punches on a signal through the DHT
///     a known member             ``PeerPaths``: probes paths and selects one
///     no direct path             ``RelayClient``: forwards through another member
///                                ``HolePunching``: opens the NATs on both sides
///                                ``ExtraSockets``: punches from a fresh port
///                                ``PortGuessing``: traverses a symmetric NAT
///     no UDP path                ``StreamFallback``: uses TCP or TLS
///     a NAT that may forget      ``RelayFlow``: sends keepalives to one relay
///     a dead uplink              ``Uplinks``: tries another
///     a dead tunnel              ``TunnelFailure``: leaves the paths that filter it
///     other nodes need a relay   ``RelayServer``: forwards for them
///     a duplicate node key       ``CloneDetector``: sends claims until one node concedes
package struct PathFinder {
    var wire: PathWire
    /// All peers that presented a certificate.
    var peers = PeerTable<PeerPaths>()
    /// The ``peers`` that the node has not admitted, oldest first.
    var unadmittedPeers: [NodeID] = []
    /// See PathFinder+Absence.
    var absent: Set<NodeID> = []
    var firstContact = HelloScheduler()
    var localEndpoints = LocalEndpoints()
    var punching = HolePunching()
    var extraSockets = ExtraSockets()
    var guessing = PortGuessing()
    var meetings: Meetings
    var inbound: InboundEvidence = InboundEvidence()
    var relayClient = RelayClient()
    var relayServer = RelayServer()
    var relayFlow: RelayFlow?
    /// The addresses of the configured peers.
    var configured: Set<SocketAddress> = []
    /// Configured addresses that get no hellos, but are still the first choice for streams and relays.
    var paused: Set<SocketAddress> = []
    /// The source of a configured peer's last welcome, if that is another address than the configured
    /// one.
    var responseSources: [SocketAddress: SocketAddress] = [:]
    var streams = StreamFallback()
    /// The destinations routed through the mesh.
    var overlay = OverlayDestinations()
    /// The destinations routed through other VPNs.
    var otherTunnels = OverlayDestinations()
    var uplinks = Uplinks()
    var clones: CloneDetector = CloneDetector()
    private var lastTimeout: BootInstant?

    /// The maximum body of a member message: the envelope limit minus header, hint, counters and
    /// tag.
    package static let messageLimit = 1_100

    package init(configuration: PathConfiguration) {
        wire = PathWire(configuration: configuration)
        meetings = Meetings(localNode: configuration.node)
    }

    var configuration: PathConfiguration { wire.configuration }
    /// Bytes sent since startup, by message type.
    package var sentBytes: [String: UInt64] { wire.sentBytes }
    package var localNode: NodeID { configuration.node }

    // MARK: - Timers

    /// When to call ``timeout(_:)`` next.
    package var deadline: BootInstant? {
        guard clones.quietUntil == nil else { return clones.deadline }
        var first = earlier(firstContact.deadline, peers.deadline)
        first = earlier(first, punching.deadline)
        // The TCP fallback only matters while a search is running.
        if first != nil || streams.hasStreams || extraSockets.hasFlows {
            first = earlier(first, streams.deadline)
        }
        first = earlier(first, earlier(relayFlow?.nextKeepalive, meetings.deadline))
        first = earlier(first, earlier(guessing.deadline, clones.deadline))
        return earlier(first, earlier(relayClient.deadline, relayServer.deadline))
    }

    /// Returns the members that ``timeout(_:)`` would process now, sorted.
    package func membersDue(at now: BootInstant) -> [NodeID] {
        let (checks, punches) = (peers.due(at: now), punching.due(at: now))
        return punches.isEmpty ? checks : Set(checks).union(punches).sorted()
    }

    package mutating func timeout(_ context: inout PathContext) {
        let now = context.now
        clones.sendDueClaims(&wire, &context)
        guard clones.quietUntil == nil else { return }
        if wasSuspended(at: now) { revalidateAllPaths(&context) }
        lastTimeout = now
        for address in firstContact.due(at: now) {
            sendHello(to: address, &context)
        }
        for node in membersDue(at: now) {
            if peers.isDue(node, at: now) {
                maintainPaths(to: node, &context)
            }
            if punching.isDue(node, at: now) {
                continuePunching(to: node, &context)
            }
        }
        sendNATKeepalive(&context)
        guessPorts(&context)
        advanceMeetings(&context)
        checkStreams(&context)
        removeChannelPaths(relayClient.expire(at: now, among: peers), &context)
        if relayServer.expire(at: now) { context.act(.channelsChanged) }
    }

    /// Whether this machine was suspended, inferred from timers that are long overdue.
    private func wasSuspended(at now: BootInstant) -> Bool {
        guard let lastTimeout, now - lastTimeout > .seconds(8), let deadline else { return false }
        return now - deadline > .seconds(5)
    }

    // MARK: - Sending

    /// Encrypts and sends `body` to a member. Does nothing if no path is known.
    ///
    /// - Parameter body: at most ``messageLimit`` bytes.
    package mutating func send(_ body: [UInt8], to node: NodeID, _ context: inout PathContext) {
        precondition(body.count <= Self.messageLimit, "a message must fit in one datagram")
        guard let address = peers[node]?.selected,
            let datagram = wire.seal(body, for: node, random: &context.random)
        else { return }
        peers[node]?.paths[address]?.lastMessageSent = context.now
        context.act(.send(datagram, to: address))
    }

    /// Sends a message to a member, by default over the selected path.
    ///
    /// - Parameter hops: the TTL; `nil` for the default.
    mutating func send(
        _ message: PathMessage, to node: NodeID, at address: SocketAddress? = nil,
        hops: UInt8? = nil, _ context: inout PathContext
    ) {
        guard let address = address ?? peers[node]?.selected,
            let datagram = wire.seal(message.encode(), for: node, random: &context.random)
        else { return }
        if let hops {
            context.act(.sendWithTTL(datagram, to: address, hops: hops))
        } else {
            context.act(.send(datagram, to: address))
        }
    }

}
