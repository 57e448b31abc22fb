import AccessPolicy
import DataPlane
import MeshBase
import NetAddress

extension Micro {
    /// Filters UDP requests of 10,000 flows to 500 machines. Only the last rule allows them.
    static func accessLookups() {
        let machines = (0..<500 as Range<UInt32>).map { number in
            AccessDirectory.Machine(
                id: NodeID(Bytes32(word0: UInt64(number), word1: 0, word2: 0, word3: 0)),
                addresses: [.v4(0x0A01_0000 | number)])
        }
        let directory = AccessDirectory(local: machines[0], peers: Array(machines[1...]))
        let packets = UnsafeMutablePointer<UInt8>.allocate(capacity: 10_000 * 32)
        let flows = UDPFlowTable()
        defer {
            packets.deallocate()
            flows.deallocate()
        }
        for flow in 0..<10_000 {
            var writer = ByteWriter()
            writer.write(raw: [0x45, 0, 0, 32, 0, 0, 0, 0, 64, 17, 0, 0, 10, 1, 0, 0, 10, 1])
            for field in [1 + flow * 7 % 499, 30_000 + flow, 7_301] { writer.write(UInt16(field)) }
            writer.pad(to: 32)
            (packets + flow * 32).initialize(from: writer.bytes, count: 32)
        }
        for count in [10, 1_000, 4_000] {
            let rules = (0..<UInt16(count)).reversed().map { number in
                AccessRule(
                    from: [.everyone], to: [.everyone],
                    allow: [.udp(7_301 + 2 * number...7_301 + 2 * number)])
            }
            let evaluator = AccessEvaluator(ResolvedPolicy(rules: rules))
            measure("compile \(count) rules for 500 machines", 3) {
                _ = PacketFilter(evaluator, directory: directory)
            }
            let filter = PacketFilter(evaluator, directory: directory)
            let classifier = filter.classifier
            measure("filter and record a UDP packet, \(count) rules", 10, parts: 10_000) {
                for flow in 0..<10_000 {
                    let packet = ParsedPacket(packets + flow * 32, count: 32)
                    precondition(classifier.verdict(for: packet, .outbound) == .udpRequest)
                    flows.record(packet, at: 1)
                }
            }
            withExtendedLifetime(filter) {}
        }
    }
}
