import ClusterPlan
import Consensus
import MeshBase
import MeshNode
import Prerequisites
import Simulator
import Testing

@Suite("Revocations reach the datastore", .needsReleaseBuild) struct DatastoreRemovalTests {
    @Test("The servers remove a server that the admin log revokes, but not a withdrawn agent")
    func revokedServerIsRemoved() throws {
        let mesh = try AdministeredMesh(seed: 3, machines: 5) {
            $0.policy = GenesisPolicy(voterLimit: 3, servers: 3)
        }
        let view = { (index: Int) in
            try mesh.node(index).status(at: mesh.world.clock(of: index).boot).cluster
        }
        try mesh.expect(within: 120, "the cluster forms") {
            try (0..<5).allSatisfy {
                try view($0).members.count(where: \.isStarted) == 3 && view($0).agents.count == 2
            }
        }
        let servers = try (0..<5).filter { try view($0).role == .server }
        let agents = (0..<5).filter { !servers.contains($0) }
        try mesh.withdraw(mesh.ids[agents[1]], on: agents[0])
        try mesh.revoke(mesh.ids[servers[0]], on: agents[0])
        try mesh.expect(within: 5, "the server is removed") {
            try view(servers[1]).members.count == 2
        }
        mesh.run(seconds: 15)
        let rest = try view(servers[1])
        #expect(Set(rest.members.map(\.node)) == [mesh.ids[servers[1]], mesh.ids[servers[2]]])
        #expect(rest.agents.count == 2)
    }
}
