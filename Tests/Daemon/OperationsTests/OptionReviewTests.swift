import Configuration
import HTTPAPI
import MeshBase
import MeshNode
import Operations
import Simulator
import Testing

@Suite("Reviewing a change of options")
struct OptionReviewTests {
    @Test("A local change rejects the machine as its own exit node, and warns about others")
    func localExitNode() throws {
        let world = Simulation(options: SimulationOptions(seed: 1, machines: 2))
        world.run(until: world.now + .seconds(15))
        let node = try #require(world.node(of: 0))
        func warning(_ name: String?) throws -> String? {
            let old = DaemonOptions(hostname: "a")
            var new = old
            new.exitNode = name
            return try OptionReview(from: old, to: new, on: node).exitWarning()
        }
        let own = try #require(node.hostnames[node.configuration.identity.node])
        for name in [own, "\(node.ipv6)"] {
            #expect(throws: APIError.self) { try warning(name) }
        }
        let peer = try #require(world.nodeID(of: 1))
        #expect(try warning(peer.short)?.contains("is not an exit node yet") == true)
        #expect(try warning("hbu")?.contains("\"hbu\", so Internet traffic is blocked") == true)
        #expect(try warning(nil) == nil)
    }
}
