import AccessPolicy
import Cryptography
import NetAddress
import WireGuard

/// The complete peer state that the packet threads need. It is republished on every change.
package struct ForwardingSnapshot: Sendable {
    package var peers: [ForwardingPeer]
    package var channels: ForwardingChannels
    /// The access policy, compiled for the addresses of ``peers``. `nil` allows all traffic.
    package var filter: PacketFilter?
    package var anycastRoutes: [AnycastRoute]
    /// A local IPv4 address and TCP port to which no peer may open a connection.
    package var closedService: SocketAddress?

    package init(
        peers: [ForwardingPeer] = [], channels: ForwardingChannels = ForwardingChannels(),
        filter: PacketFilter? = nil, anycastRoutes: [AnycastRoute] = []
    ) {
        self.peers = peers
        self.channels = channels
        self.filter = filter
        self.anycastRoutes = anycastRoutes
    }
}

/// An event from the packet threads to the control thread.
package enum DataPlaneEvent: Hashable, Sendable {
    /// A datagram outside any session: a handshake message, an envelope or KRPC. Its source is
    /// unauthenticated.
    case datagram([UInt8], from: SocketAddress)
    /// The non-IP payload of an authenticated packet, including padding.
    case controlFrame(peer: StaticPublicKey, [UInt8], from: SocketAddress)
    /// Packets are queued for a peer that has no sending session. Repeated at most once a second
    /// while packets keep arriving.
    case sessionWanted(peer: StaticPublicKey)
    /// Bulk traffic is being sent to the peer. Repeated at most once a second while it lasts.
    case bulkSent(peer: StaticPublicKey)
    /// A packet to a peer with `isSampled`, with its source and destination port if it is TCP. Each
    /// worker reports at most ten per second and peer.
    case packetSampled(peer: StaticPublicKey, tcpPorts: [UInt16])
    /// An authenticated packet arrived on a session newer than the sending session. May repeat
    /// until a snapshot sends on that session.
    case sessionConfirmed(peer: StaticPublicKey, localIndex: UInt32)
    /// An authenticated packet arrived from a new source. With `roamsEndpoints`, the data plane has
    /// already switched to it. Otherwise the event repeats every second.
    case endpointMoved(peer: StaticPublicKey, SocketAddress)
    /// The access policy denied a packet. Each worker reports at most ten per second, after a burst
    /// of twenty.
    case denied(AccessDenial)
}

/// Why a packet was dropped. Drops are counted, and the peer is not notified.
package enum PacketDropReason: Int, Hashable, Sendable, CaseIterable {
    // Outbound, from the interface.
    case malformedFromDevice
    case noRoute
    /// The peer has no session, and the queue is full.
    case waitingQueueFull
    /// The packet exceeds the path MTU. Its sender got an ICMP error.
    case tooLarge
    /// The socket buffer stayed full, or the kernel rejected the destination.
    case sendFailed
    /// The access policy denied the packet. Its sender got an ICMP error or a TCP reset.
    case deniedOutbound
    // Inbound, from the network.
    /// Neither a transport packet nor a control datagram.
    case unrecognized
    /// The control thread's ring is full, or a rate limit for unauthenticated datagrams was
    /// exceeded.
    case controlRingFull
    /// An unauthenticated datagram was queued for so long that its sender no longer expects a
    /// response.
    case stale
    case unknownSession
    case expiredSession
    case notAuthentic
    case replayed
    case malformedPayload
    /// The second of a packet's two fragments never arrived.
    case pieceWithoutOther
    /// The packet is not ECN-capable, and its outer header was marked CE (RFC 6040 section 4.2) or
    /// it would have joined a standing queue in this machine.
    case congested
    /// The rate limit for relayed traffic was exceeded.
    case relayBudgetSpent
    /// The inner source address does not belong to the sending peer.
    case wrongSource
    /// A guest sent to a destination that it may not reach, or a peer to the closed service.
    case forbiddenDestination
    /// The access policy denied a packet from a member or a guest.
    case deniedInbound
    /// There is no interface, or it rejected the packet.
    case deviceRefused
}

/// The traffic counters for one peer. As in WireGuard, they count whole datagrams without the IP
/// and UDP headers.
package struct PeerTraffic: Hashable, Sendable {
    package var receivedPackets: UInt64 = 0
    package var receivedBytes: UInt64 = 0
    package var sentPackets: UInt64 = 0
    package var sentBytes: UInt64 = 0

    package init() {}

    static func += (sum: inout PeerTraffic, other: PeerTraffic) {
        sum.receivedPackets += other.receivedPackets
        sum.receivedBytes += other.receivedBytes
        sum.sentPackets += other.sentPackets
        sum.sentBytes += other.sentBytes
    }
}
