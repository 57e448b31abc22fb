import MeshBase
import NetAddress

// A path that does not use the node's main UDP port has a virtual address, so that higher layers
// can treat it like any other:
//
//     relay               100::/64 (discard block, RFC 6666): 32 bits of the relay ID, the channel
//     TCP or TLS stream   127.86.80.1, one port per stream
//     extra UDP socket    127.86.80.2, one port per flow
//
// These never appear on the network. The runtime hands datagrams over at the loopback addresses
// (RFC 6890), whose middle bytes spell "VP".
extension SocketAddress {
    package init(relay: NodeID, channel: UInt32) {
        self.init(
            ip: .v6(
                Self.relayBlock, relay.bytes.prefix64 & ~0xFFFF_FFFF | UInt64(channel)),
            port: 1)
    }

    private static let relayBlock: UInt64 = 0x0100_0000_0000_0000

    /// Whether this is the virtual address of a relay channel.
    package var isRelayed: Bool {
        guard case .v6(let high, _) = ip else { return false }
        return high == Self.relayBlock
    }

    /// The channel of a relayed address.
    package var relayChannel: UInt32? {
        guard case .v6(Self.relayBlock, let low) = ip else { return nil }
        return UInt32(truncatingIfNeeded: low)
    }

    /// Whether this is the virtual address of a TCP or TLS stream.
    package var isStream: Bool { ip == IPAddress.streamHost }
    /// Whether this is the virtual address of a flow on an extra UDP socket.
    package var isExtraSocket: Bool { ip == IPAddress.extraSocketHost }
    /// Whether this address is meaningful only on this machine.
    package var isVirtual: Bool { isRelayed || isStream || isExtraSocket }
    /// Whether packets go directly to the member over UDP.
    package var isDirect: Bool { !isRelayed && !isStream }

    /// Whether a member may advertise this as one of its endpoints.
    var isUsableCandidate: Bool {
        !isRelayed && !ip.isMulticast && !ip.isUnspecified && !ip.isLoopback && port != 0
    }
}

extension IPAddress {
    package static let streamHost = IPAddress.v4(0x7F56_5001)
    package static let extraSocketHost = IPAddress.v4(0x7F56_5002)
}
