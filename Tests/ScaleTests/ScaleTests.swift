import Foundation
import Ledger
import Membership
import MeshBase
import Prerequisites
import Testing

/// Measures update latency and idle traffic in a large mesh, using only the state machines.
@Suite("Large meshes", .serialized, .needsReleaseBuild) struct ScaleTests {
    static let nodes = 1_000
    /// Each test uses a copy, because connecting a thousand nodes takes longer than most of the
    /// tests.
    private static let connected: LargeMesh = {
        var mesh = LargeMesh(count: nodes, seed: 11)
        // A node paces the first digests to its peers.
        mesh.run(for: .seconds(16))
        return mesh
    }()

    @Test("An update reaches all of 1,000 nodes", arguments: [(0.2, 3), (0.5, 6)])
    func convergence(loss: Double, seconds: Int) {
        var mesh = Self.connected
        mesh.loss = loss
        var all: [Duration] = []
        for update in 0..<2 {
            let writer = update * 217 % Self.nodes
            let start = mesh.now
            let id = LedgerKey(bucket: "dns", key: "update \(update)", owner: mesh.ids[writer])
            mesh.put(writer, "dns", "update \(update)", Array(repeating: 1, count: 60))
            mesh.run(for: .seconds(30)) { $0.arrivals[id]?.count == Self.nodes }
            let delays = mesh.delays(of: id, since: start)
            // Nodes that it has not reached by now have to wait for anti-entropy.
            let missing = Self.nodes - delays.count
            all += Array(repeating: Duration.seconds(30), count: missing)
            all += delays
        }
        all.sort()
        let late = all[all.count * 99 / 100]
        print(
            "measured: loss \(loss): median \(all[all.count / 2]), p99 \(late), last \(all.last ?? .zero)"
        )
        #expect(late <= .seconds(seconds))
    }

    @Test("An idle mesh of 1,000 nodes uses at most 200 B/s on any node")
    func idle() {
        var mesh = Self.connected
        mesh.startProbes()
        mesh.run(for: .seconds(70))
        let before = mesh.bytes
        let seconds = 20
        mesh.run(for: .seconds(seconds))
        let rates = zip(before, mesh.bytes).map { Double($1 - $0) / Double(seconds) }
        let mean = rates.reduce(0, +) / Double(rates.count)
        print("measured: idle \(mean) B/s on average, at most \(rates.max() ?? 0)")
        #expect(rates.allSatisfy { $0 <= 200 })
    }

    @Test("In a large mesh, each node has few sessions and is within seven hops")
    func graph() {
        let mesh = Self.connected
        let degrees = mesh.links.map(\.count)
        #expect(degrees.allSatisfy { (4...40).contains($0) })
        #expect(degrees.reduce(0, +) < 14 * Self.nodes)
        var reached: Set<Int> = [0]
        var edge: Set<Int> = [0]
        var hops = 0
        while reached.count < Self.nodes, hops < 100 {
            hops += 1
            edge = Set(edge.flatMap { mesh.links[$0] }).subtracting(reached)
            reached.formUnion(edge)
        }
        #expect(hops <= 7, "\(hops) hops")
    }
}
