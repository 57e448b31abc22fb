import AccessPolicy
import MeshBase
import NetAddress

/// A policy for the engine's two ends and 500 other machines. Every rule connects the two ends, and
/// only the last one allows the measured traffic, in one direction.
enum BenchmarkPolicy {
    static func filter(rules count: Int, own: IPAddress, other: IPAddress) -> PacketFilter {
        let addresses = [own, other] + (0..<500).map { .v4(0x0AD4_0000 | $0) }
        let machines = addresses.enumerated().map { number, address in
            AccessDirectory.Machine(
                id: NodeID(Bytes32(word0: UInt64(number), word1: 0, word2: 0, word3: 0)),
                addresses: [address])
        }
        var rules = (1..<count).map { number in
            let port = UInt16(clamping: 10_000 + 2 * number)
            return AccessRule(
                from: [.everyone], to: [.everyone], allow: [.tcp(port...port), .udp(port...port)])
        }
        rules.append(
            AccessRule(
                from: [.machine(machines[own < other ? 0 : 1].id)], to: [.everyone],
                allow: [.tcp(5_201...5_201), .udp(7_301...7_301), .ping]))
        return PacketFilter(
            AccessEvaluator(ResolvedPolicy(rules: rules)),
            directory: AccessDirectory(local: machines[0], peers: Array(machines[1...])))
    }
}
