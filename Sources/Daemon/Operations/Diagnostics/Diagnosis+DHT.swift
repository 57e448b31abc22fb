import MeshBase
import MeshNode
import ProcessSupport

/// Whether peers can discover this machine through the DHT.
extension Diagnosis {
    var dhtFindings: [Diagnostic] {
        guard let dht = status.dht else { return [] }
        guard dht.mode != "off" else {
            return [Diagnostic(.dhtOff)]
        }
        return [nodes(dht), clock(dht), service(dht), address(dht)].compactMap { $0 }
    }

    private func nodes(_ dht: DHTModel) -> Diagnostic? {
        let count = dht.nodesIPv4 + dht.nodesIPv6
        guard count == 0 else {
            return Diagnostic(
                .dhtConnected, "\(dht.mode), \(dht.nodesIPv4) IPv4 and \(dht.nodesIPv6) IPv6 nodes")
        }
        // The node reports an unreachable public DHT itself.
        guard dht.mode == "private" else { return nil }
        return status.peers.contains { $0.state == .alive }
            ? Diagnostic(.dhtUnreachable, .detail, "private, but no DHT node responds")
            : Diagnostic(.dhtNoBootstrap)
    }

    /// 1 December 2026, before this release existed.
    private static let earliestTime: Int64 = 1_796_083_200

    /// The DHT's slots change every hour. A machine without a clock battery starts in the past.
    private func clock(_ dht: DHTModel) -> Diagnostic? {
        guard dht.mode == "public", let clock = details.clock, clock.seconds < Self.earliestTime
        else { return nil }
        return Diagnostic(
            .dhtClockWrong, status.peers.contains { $0.state == .alive } ? .note : .problem)
    }

    /// Reachability matters only in the public DHT.
    private func service(_ dht: DHTModel) -> Diagnostic? {
        guard dht.mode == "public" else { return nil }
        return dht.reachable
            ? Diagnostic(
                .dhtServing, "serving queries and storing \(counted(dht.storedItems, "value"))")
            : Diagnostic(.dhtClientOnly)
    }

    private func address(_ dht: DHTModel) -> Diagnostic? {
        let seen = external([dht.observedIPv4, dht.observedIPv6].compactMap { $0 })
        guard !seen.isEmpty else { return nil }
        return Diagnostic(
            .externalAddress, "this node's external address is \(seen.joined(separator: " and "))")
    }
}
