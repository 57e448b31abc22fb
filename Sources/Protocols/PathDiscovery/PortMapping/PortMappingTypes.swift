import MeshBase
import NetAddress

/// An action that the caller of a ``PortMapper`` must perform, in order.
package enum PortMappingAction: Hashable, Sendable {
    /// Send a datagram from the mapper's port to the gateway or to a multicast group on its link.
    case send([UInt8], to: SocketAddress)
    /// Open a TCP connection, send these bytes and read until EOF. Pass the result to
    /// ``PortMapper/exchanged(_:answer:_:)``.
    case exchange(UInt32, [UInt8], with: SocketAddress)
    /// ``PortMapper/mapped`` changed.
    case changed
}

package typealias PortMappingContext = CoreContext<BootInstant, PortMappingAction>

/// A port mapping protocol.
package enum PortMappingMethod: String, Hashable, Sendable, CaseIterable {
    case pcp = "PCP"
    case natPMP = "NAT-PMP"
    case upnp = "UPnP"

    var next: PortMappingMethod? {
        switch self {
        case .pcp: .natPMP
        case .natPMP: .upnp
        case .upnp: nil
        }
    }
}
