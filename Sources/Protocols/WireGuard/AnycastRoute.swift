import Cryptography
import NetAddress

/// A destination that several machines can serve, each with its own connection state: a Service,
/// the Kubernetes API or a subnet.
///
/// A new flow goes to the next hop, which is the peer whose ``ForwardingPeer/prefixes`` list the
/// prefix. The flow then stays with that machine.
package struct AnycastRoute: Equatable, Sendable {
    /// The ports of a Service that accept new flows.
    package struct Ports: Equatable, Sendable {
        package var tcp: [UInt16]
        package var udp: [UInt16]
        /// Whether the Service has no other TCP or UDP ports.
        package var isComplete: Bool

        package init(tcp: [UInt16] = [], udp: [UInt16] = [], isComplete: Bool = true) {
            (self.tcp, self.udp, self.isComplete) = (tcp, udp, isComplete)
        }
    }

    package var prefix: IPPrefix
    /// The peers that keep the flows they have, and may send the replies.
    package var keepers: [StaticPublicKey]
    /// Whether the next hop takes over the flows of other peers. If not, those flows wait.
    package var movesFlows: Bool
    /// Whether this machine is the next hop.
    package var isLocal: Bool
    /// `nil` unless the destination is a Service.
    package var ports: Ports?

    package init(
        _ prefix: IPPrefix, keepers: [StaticPublicKey], movesFlows: Bool, isLocal: Bool = false,
        ports: Ports? = nil
    ) {
        (self.prefix, self.keepers, self.movesFlows) = (prefix, keepers, movesFlows)
        (self.isLocal, self.ports) = (isLocal, ports)
    }
}
