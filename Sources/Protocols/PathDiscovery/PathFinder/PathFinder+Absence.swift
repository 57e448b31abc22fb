import MeshBase
import NetAddress

/// An absent member has been dead for a while. It gets no relay requests and no hole punching, because
/// a relay that could reach it would report it as alive.
extension PathFinder {
    package func isAbsent(_ node: NodeID) -> Bool { absent.contains(node) }

    package mutating func setAbsent(_ isAbsent: Bool, _ node: NodeID) {
        if isAbsent {
            absent.insert(node)
        } else if absent.remove(node) != nil {
            relayClient.retryNow(for: node)
        }
    }

    /// Sends the usual hellos on the LAN, and a single one to each address beyond it.
    package mutating func searchForAbsentMember(at addresses: [SocketAddress], now: BootInstant) {
        for address in addresses where !address.isVirtual && !isRoutedThroughMesh(address) {
            _ = firstContact.add(
                address, source: isLocal(address) ? .member : .absentMember, at: now)
        }
    }
}
