import Cryptography
import MeshBase
import NetAddress

/// Finds out which path reaches each member, and carries sealed messages outside of tunnels.
///
/// An input goes to the part that owns its table. What follows for other parts is a list of steps here,
/// one after the other.
///
///     somebody may be at an address   ``FirstContact``     hellos, until a welcome comes
///     a member is known               ``PeerPaths``        probes, and the path that packets take
///     nothing answers directly        ``RelayClient``      another member forwards
///                                     ``HolePunching``     both ends open their NATs for each other
///                                     ``ExtraSockets``     from a port that no router remembers
///                                     ``PortGuessing``     where a NAT gives every flow another port
///     nothing answers by UDP          ``StreamFallback``   TCP and TLS
///     others need a relay             ``RelayServer``      this node forwards
///     another node has this key       ``TwinTable``        claims, until one of the two concedes
package struct PathFinder {
    var configuration: PathConfiguration
    /// Everybody who showed a certificate.
    var peers = PeerTable<PeerPaths>()
    /// Those of ``peers`` whom the node has not admitted, oldest first.
    var newcomers: [NodeID] = []
    var messages = MemberMessages()
    var replayLimits = ReplayLimits()
    var firstContact = FirstContact()
    var ownAddresses = OwnAddresses()
    var punching = HolePunching()
    var extraSockets = ExtraSockets()
    var guessing = PortGuessing()
    var relayClient = RelayClient()
    var relayServer = RelayServer()
    var streams = StreamFallback()
    /// What the mesh itself carries.
    var overlay = OverlayDestinations()
    var twins = TwinTable()
    /// Decides against a twin which node keeps the identity.
    package var seniority = Seniority()
    private var lastTimeout: BootInstant?
    /// Bytes of the datagrams made since the start, by what they say.
    package internal(set) var sentBytes: [String: UInt64] = [:]

    /// The body of a member message: the envelope's maximum less header, hint, counters and tag.
    package static let messageLimit = 1_100

    package init(configuration: PathConfiguration) {
        self.configuration = configuration
    }

    package var localNode: NodeID { configuration.node }

    // MARK: - Time

    /// When ``timeout(at:random:into:)`` wants to run next.
    package var deadline: BootInstant? {
        guard twins.quietUntil == nil else { return twins.deadline }
        var first = earlier(firstContact.deadline, peers.deadline)
        first = earlier(first, punching.deadline)
        // Whether streams are needed matters only while somebody is searched for.
        if first != nil || streams.hasStreams || extraSockets.hasFlows {
            first = earlier(first, streams.deadline)
        }
        first = earlier(first, earlier(guessing.deadline, twins.deadline))
        return earlier(first, earlier(relayClient.deadline, relayServer.deadline))
    }

    /// The members about which ``timeout(at:random:into:)`` would decide now, sorted.
    package func membersDue(at now: BootInstant) -> [NodeID] {
        Set(peers.due(at: now)).union(punching.due(at: now)).sorted()
    }

    package mutating func timeout(
        at now: BootInstant, random: inout SeededGenerator, into actions: inout [PathAction]
    ) {
        sendDueClaims(at: now, random: &random, into: &actions)
        guard twins.quietUntil == nil else { return }
        if wasSuspended(at: now) { revalidateAllPaths(at: now, random: &random, into: &actions) }
        lastTimeout = now
        for address in firstContact.due(at: now) {
            sendHello(to: address, at: now, random: &random, into: &actions)
        }
        for node in membersDue(at: now) {
            if peers.isDue(node, at: now) {
                maintainPaths(to: node, at: now, random: &random, into: &actions)
            }
            if punching.isDue(node, at: now) {
                continuePunching(to: node, at: now, random: &random, into: &actions)
            }
        }
        guessPorts(at: now, random: &random, into: &actions)
        checkStreams(at: now, into: &actions)
        endChannels(relayClient.expire(at: now, among: peers), into: &actions)
        if relayServer.expire(at: now) { actions.append(.channelsChanged) }
    }

    /// Whether this machine was asleep: it is much later than the timers wanted to run.
    private func wasSuspended(at now: BootInstant) -> Bool {
        guard let lastTimeout, now - lastTimeout > .seconds(8), let deadline else { return false }
        return now - deadline > .seconds(5)
    }

    // MARK: - Sending

    /// Seals `body` for a member whose path is known; silently nothing otherwise.
    ///
    /// - Parameter body: at most ``messageLimit`` bytes.
    package mutating func send(
        _ body: [UInt8], to node: NodeID, random: inout SeededGenerator,
        into actions: inout [PathAction]
    ) {
        precondition(body.count <= Self.messageLimit, "a message must fit in one datagram")
        guard let address = peers[node]?.selected,
            let datagram = seal(body, for: node, random: &random)
        else { return }
        actions.append(.send(datagram, to: address))
    }

    /// Sends a message to a member, by default over the selected path.
    ///
    /// - Parameter hops: how far it may go; anywhere if `nil`.
    mutating func send(
        _ message: PathMessage, to node: NodeID, at address: SocketAddress? = nil,
        hops: UInt8? = nil, random: inout SeededGenerator, into actions: inout [PathAction]
    ) {
        guard let address = address ?? peers[node]?.selected,
            let datagram = seal(message.encode(), for: node, random: &random)
        else { return }
        if let hops {
            actions.append(.sendShort(datagram, to: address, hops: hops))
        } else {
            actions.append(.send(datagram, to: address))
        }
    }

    /// The datagram with `body`; `nil` for a member with a bad key.
    mutating func seal(
        _ body: [UInt8], for node: NodeID, random: inout SeededGenerator
    ) -> [UInt8]? {
        guard let datagram = messages.seal(body, for: node, configuration, random: &random) else {
            return nil
        }
        sentBytes[PathMessage.name(of: body), default: 0] += UInt64(datagram.count)
        return datagram
    }

    /// Sends a hello or a welcome.
    mutating func sendContact(
        _ kind: EnvelopeKind, _ transaction: [UInt8], to address: SocketAddress,
        random: inout SeededGenerator, into actions: inout [PathAction]
    ) {
        let message = ContactMessage(
            transaction: transaction, suites: configuration.suites,
            capabilities: configuration.capabilities, bootNonce: configuration.bootNonce,
            observed: address, credential: configuration.credential)
        let body = message.encode(
            kind: kind, meshID: configuration.meshID, key: configuration.signingKey)
        let datagram = configuration.keys.sealContact(kind, body, random: &random)
        sentBytes[kind == .hello ? "hello" : "welcome", default: 0] += UInt64(datagram.count)
        actions.append(.send(datagram, to: address))
    }
}
