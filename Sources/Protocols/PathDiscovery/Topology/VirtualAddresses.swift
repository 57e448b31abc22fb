import MeshBase
import NetAddress

// A path that does not leave by the node's own UDP port has a virtual address, so that every protocol
// above can treat it like any other:
//
//     through a relay       100::/64, the discard block (RFC 6666): 32 bits of the relay's id, the channel
//     by a TCP or TLS stream        127.86.80.1, a port for each stream
//     through an extra UDP socket   127.86.80.2, a port for each flow
//
// No network carries them. The loopback addresses (RFC 6890) are those at which the interpreter hands
// datagrams over; the letters "VP" are in their middle.
extension SocketAddress {
    package init(relay: NodeID, channel: UInt32) {
        self.init(
            ip: .v6(
                Self.relayBlock, relay.bytes.prefix64 & ~0xFFFF_FFFF | UInt64(channel)),
            port: 1)
    }

    private static let relayBlock: UInt64 = 0x0100_0000_0000_0000

    /// Whether it stands for a path through a relay.
    package var isRelayed: Bool {
        guard case .v6(let high, _) = ip else { return false }
        return high == Self.relayBlock
    }

    /// The channel of a relayed address.
    package var relayChannel: UInt32? {
        guard case .v6(Self.relayBlock, let low) = ip else { return nil }
        return UInt32(truncatingIfNeeded: low)
    }

    /// Whether it stands for a TCP or TLS stream to a member.
    package var isStream: Bool { ip == IPAddress.streamHost }
    /// Whether it stands for a path through an extra UDP socket.
    package var isExtraSocket: Bool { ip == IPAddress.extraSocketHost }
    /// Whether it means something on this machine only.
    package var isVirtual: Bool { isRelayed || isStream || isExtraSocket }
    /// Whether packets go straight to the member by UDP.
    package var isDirect: Bool { !isRelayed && !isStream }

    /// Whether a member may name it as a place where it can be reached.
    var isUsableCandidate: Bool {
        !isRelayed && !ip.isMulticast && !ip.isUnspecified && !ip.isLoopback && port != 0
    }
}

extension IPAddress {
    package static let streamHost = IPAddress.v4(0x7F56_5001)
    package static let extraSocketHost = IPAddress.v4(0x7F56_5002)
}
