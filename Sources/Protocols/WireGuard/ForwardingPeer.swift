import Cryptography
import NetAddress

/// One peer as the packet threads see it: whoever knows a fact about a peer that they need puts it
/// here.
package struct ForwardingPeer: Sendable {
    package var key: StaticPublicKey
    /// Where to send. Applied when it differs from the last published one; in between the data
    /// plane follows the source of authentic packets by itself.
    package var endpoint: SocketAddress?
    /// The channel of the relay at `endpoint`; 0 when the peer itself is there.
    package var channel: UInt32
    /// What stands for the path in use when a packet's source is compared with it: `endpoint`, or
    /// the relayed address of the channel.
    package var address: SocketAddress?
    /// Raise it to apply an unchanged `endpoint` again, over what the data plane has followed.
    package var endpointSerial: UInt32
    /// Inner addresses that are sent to this peer and accepted from it. The longest match wins;
    /// of equal prefixes, the one of the later peer in the list.
    package var prefixes: [IPPrefix]
    /// The same of an exit node, for everything that no prefix covers; for this machine alone, and not for
    /// its guests.
    package var exitBlocks: [IPPrefix]
    /// Networks among the `prefixes` of other peers that are accepted from this one, too.
    package var standbyPrefixes: [IPPrefix]
    /// The session to send with; packets wait while there is none.
    package var sending: TransportSession?
    /// Every session to receive on, `sending` included or not.
    package var receiving: [TransportSession]

    /// The largest datagram (UDP payload) that the path to the peer carries; `nil` for what the
    /// device's MTU makes.
    package var pathLimit: Int?
    /// Whether the peer puts together packets that were sent in two pieces.
    package var joinsPieces: Bool
    /// Whether its datagrams may leave in one send that the kernel cuts; one by one otherwise.
    package var usesSegmentation: Bool
    /// Whether it is no member: what it and members send each other passes this machine.
    package var isGuest: Bool
    /// The destinations that a guest may send to. Ignored for other peers.
    package var guestDestinations: [IPPrefix]
    /// Whether the peer gives packets the congestion marks of the datagrams that they came in.
    package var propagatesMarks: Bool

    package init(
        key: StaticPublicKey, endpoint: SocketAddress? = nil, endpointSerial: UInt32 = 0,
        prefixes: [IPPrefix] = [], exitBlocks: [IPPrefix] = [], standbyPrefixes: [IPPrefix] = [],
        sending: TransportSession? = nil,
        receiving: [TransportSession] = [], channel: UInt32 = 0, address: SocketAddress? = nil,
        pathLimit: Int? = nil, joinsPieces: Bool = false, usesSegmentation: Bool = true,
        isGuest: Bool = false, guestDestinations: [IPPrefix] = [], propagatesMarks: Bool = false
    ) {
        self.key = key
        self.endpoint = endpoint
        self.channel = channel
        self.address = address ?? endpoint
        self.endpointSerial = endpointSerial
        self.prefixes = prefixes
        self.exitBlocks = exitBlocks
        self.standbyPrefixes = standbyPrefixes
        self.sending = sending
        self.receiving = receiving
        self.pathLimit = pathLimit
        self.joinsPieces = joinsPieces
        self.usesSegmentation = usesSegmentation
        self.isGuest = isGuest
        self.guestDestinations = guestDestinations
        self.propagatesMarks = propagatesMarks
    }
}
