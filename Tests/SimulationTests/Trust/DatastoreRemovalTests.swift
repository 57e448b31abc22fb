import AdminLog
import Bootstrap
import ClusterModel
import MeshBase
import MeshNode
import Prerequisites
import Simulator
import Testing

@Suite("Revocations reach the datastore", .needsReleaseBuild) struct DatastoreRemovalTests {
    @Test("The servers remove a server that the admin log revokes, but not a withdrawn agent")
    func revokedServerIsRemoved() throws {
        let mesh = try AdministeredMesh(seed: 3, machines: 5) {
            $0.policy = BootstrapPolicy(voterLimit: 3, servers: 3)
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

    @Test(
        "The servers remove a forgotten machine that is down, unless it has run since",
        arguments: [true, false])
    func forgottenMachineIsRemoved(isServer: Bool) throws {
        let mesh = try AdministeredMesh(seed: 3, machines: 5) {
            $0.policy = BootstrapPolicy(voterLimit: 3, servers: 3)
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
        let target = isServer ? servers[1] : agents[1]
        let id = mesh.ids[target]
        func forget() throws {
            let version = try mesh.node(agents[0]).records.ledger.version(of: id)
            try mesh.submit(on: agents[0]) { try $0.forget(id, through: version) }
        }
        func listed() throws -> Int {
            try view(servers[0]).members.count + view(servers[0]).agents.count
        }

        try forget()
        for _ in 0..<30 {
            mesh.run(seconds: 1)
            #expect(try listed() == 5)
        }
        mesh.world.crash(target)
        mesh.run(seconds: 60)
        #expect(try listed() == 5)

        try forget()
        try mesh.expect(within: 30, "the machine is removed and forgotten") {
            try listed() == 4 && mesh.node(servers[0]).members[id] == nil
                && mesh.node(agents[0]).members[id] == nil
        }
    }
}
