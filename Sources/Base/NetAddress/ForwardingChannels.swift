/// The relay channels that the packet threads handle.
package struct ForwardingChannels: Hashable, Sendable {
    /// A channel that this node relays between two peers.
    package struct TransitChannel: Hashable, Sendable {
        package var channel: UInt32
        package var first: SocketAddress
        package var second: SocketAddress

        package init(channel: UInt32, first: SocketAddress, second: SocketAddress) {
            self.channel = channel
            self.first = first
            self.second = second
        }
    }

    /// A channel that terminates at this node.
    package struct TerminatedChannel: Hashable, Sendable {
        package var channel: UInt32
        package var relay: SocketAddress
        /// The virtual address that identifies the remote peer in events.
        package var address: SocketAddress

        package init(channel: UInt32, relay: SocketAddress, address: SocketAddress) {
            self.channel = channel
            self.relay = relay
            self.address = address
        }
    }

    package var carried: [TransitChannel]
    package var ended: [TerminatedChannel]
    /// The rate limit for all relayed traffic, or `nil` for no limit.
    package var bytesPerSecond: UInt64?

    package init(
        carried: [TransitChannel] = [], ended: [TerminatedChannel] = [],
        bytesPerSecond: UInt64? = nil
    ) {
        self.carried = carried
        self.ended = ended
        self.bytesPerSecond = bytesPerSecond
    }
}
