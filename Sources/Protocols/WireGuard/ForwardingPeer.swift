import Cryptography
import NetAddress

/// Everything that the packet threads need to know about a peer.
package struct ForwardingPeer: Equatable, Sendable {
    package var key: StaticPublicKey
    /// The peer's endpoint. It is applied only when it changes. In between, the data plane roams to
    /// the source of authenticated packets.
    package var endpoint: SocketAddress?
    /// The relay channel at `endpoint`, or 0 for a direct path.
    package var channel: UInt32
    /// The address that a packet's source is compared with to detect roaming: `endpoint`, or the
    /// channel's relayed address.
    package var address: SocketAddress?
    /// Increment it to reapply an unchanged `endpoint`, overriding any roaming.
    package var endpointSerial: UInt32
    /// The peer's allowed IPs. The longest match wins, and for equal prefixes the later peer in the
    /// list wins.
    package var prefixes: [IPPrefix]
    /// An exit node's allowed IPs, used when no prefix matches. They apply to this machine only,
    /// not to its guests.
    package var exitPrefixes: [IPPrefix]
    /// Subnets that are routed to other peers but also accepted from this one.
    package var standbyPrefixes: [IPPrefix]
    /// The session to send with. Packets are queued while there is none.
    package var sending: TransportSession?
    /// All sessions to receive on, which may include `sending`.
    package var receiving: [TransportSession]

    /// The largest UDP payload that the path carries, or `nil` to derive it from the interface MTU.
    package var pathLimit: Int?
    /// Whether the peer reassembles packets that were split into two fragments.
    package var reassemblesFragments: Bool
    /// Whether to send to the peer with UDP GSO.
    package var usesSegmentation: Bool
    /// Whether the peer is a guest, whose traffic with members is forwarded by this machine.
    package var isGuest: Bool
    /// The destinations that a guest may send to. Ignored for other peers.
    package var guestDestinations: [IPPrefix]
    /// Whether the peer copies ECN marks from outer datagrams to inner packets.
    package var propagatesECN: Bool
    /// Whether the packet threads report samples of the packets to the peer.
    package var isSampled: Bool

    package init(
        key: StaticPublicKey, endpoint: SocketAddress? = nil, endpointSerial: UInt32 = 0,
        prefixes: [IPPrefix] = [], exitPrefixes: [IPPrefix] = [], standbyPrefixes: [IPPrefix] = [],
        sending: TransportSession? = nil,
        receiving: [TransportSession] = [], channel: UInt32 = 0, address: SocketAddress? = nil,
        pathLimit: Int? = nil, reassemblesFragments: Bool = false, usesSegmentation: Bool = true,
        isGuest: Bool = false, guestDestinations: [IPPrefix] = [], propagatesECN: Bool = false,
        isSampled: Bool = false
    ) {
        self.key = key
        self.endpoint = endpoint
        self.channel = channel
        self.address = address ?? endpoint
        self.endpointSerial = endpointSerial
        self.prefixes = prefixes
        self.exitPrefixes = exitPrefixes
        self.standbyPrefixes = standbyPrefixes
        self.sending = sending
        self.receiving = receiving
        self.pathLimit = pathLimit
        self.reassemblesFragments = reassemblesFragments
        self.usesSegmentation = usesSegmentation
        self.isGuest = isGuest
        self.guestDestinations = guestDestinations
        self.propagatesECN = propagatesECN
        self.isSampled = isSampled
    }

    /// Whether the peers differ at most in their endpoints, sessions and path properties.
    package func isRouted(like other: ForwardingPeer) -> Bool {
        key == other.key && prefixes == other.prefixes && exitPrefixes == other.exitPrefixes
            && standbyPrefixes == other.standbyPrefixes && isGuest == other.isGuest
            && guestDestinations == other.guestDestinations
    }
}
