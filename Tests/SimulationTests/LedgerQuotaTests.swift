import Bootstrap
import Ledger
import MeshBase
import MeshNode
import Prerequisites
import Simulator
import Testing

@Suite("A machine's ledger quota", .needsReleaseBuild)
struct LedgerQuotaTests {
    private let world = Simulation(
        options: SimulationOptions(seed: 3, machines: 1, policy: BootstrapPolicy(voterLimit: 3)))

    /// Writes entries until one is rejected, and returns their number.
    private func fill(_ bucket: String, size: Int = 1) throws -> Int {
        world.run(until: world.now + .seconds(30))
        let count = world.perform(on: 0) { node in
            (0..<100).prefix { number in
                let value = [UInt8](repeating: 1, count: size)
                return
                    (try? node.records.put(
                        bucket: bucket, key: "k\(number)", value: value, &node.context)) != nil
            }.count
        }
        return try #require(count)
    }

    @Test("Users' entries leave room for the node's", arguments: [(1, 32), (4_096, 8)])
    func usersHaveHalf(size: Int, expected: Int) throws {
        #expect(try fill("app", size: size) == expected)
        #expect(try fill("cluster", size: 1_000) >= 20)
    }

    @Test("A mesh without a bootstrap policy keeps the whole quota for its users")
    func withoutCluster() throws {
        let world = Simulation(options: SimulationOptions(seed: 3, machines: 1))
        world.run(until: world.now + .seconds(30))
        for number in 0..<58 {
            try world.perform(on: 0) {
                try $0.records.put(bucket: "app", key: "k\(number)", value: [1], &$0.context)
            }
        }
        #expect(world.node(of: 0)?.ledgerEntries(bucket: "app").count == 58)
    }

    @Test("An entry of the node that did not fit is reported, and written after a deletion")
    func postponedEntry() throws {
        _ = try fill("cluster")
        func state() -> [Bool] {
            let node = world.node(of: 0)
            var status = world.status(of: 0)
            if var found = status {
                node?.findings.add(to: &found)
                status = found
            }
            return [
                node?.ledgerEntries(bucket: "cluster").contains { $0.key == "late" } == true,
                status?.diagnostics.contains { $0.has(.ledgerQuota) } == true,
            ]
        }
        world.perform(on: 0) {
            $0.records.publish(bucket: "cluster", key: "late", value: [1], &$0.context)
        }
        #expect(state() == [false, true])
        for number in 0..<5 {
            try world.perform(on: 0) {
                try $0.records.delete(bucket: "cluster", key: "k\(number)", &$0.context)
            }
        }
        #expect(state() == [true, false])
    }
}
