import MeshBase
import Testing

@Suite("A server's verdict on the quorum when the other servers are dead")
struct QuorumVerdictTests {
    @Test("A probe that began before the servers died does not prove a quorum without them")
    func lateResponse() throws {
        var mesh = SimulatedMesh.threeServers()
        try #require(mesh.run(for: .seconds(30)) { $0.nodes[0].isBusy })
        let probe = mesh.nodes[0].commands.removeFirst()
        let result = mesh.execute(probe, on: 0)
        let report = try #require(result)
        for index in 1...2 { mesh.crash(index, withProcess: true) }
        mesh.now = mesh.now + .milliseconds(1)
        mesh.apply(0) { $0.hostReported(report, &$1) }
        #expect(mesh.findings(0).contains { $0.has(.quorumLost) })
    }

    @Test("A datastore that responds after a restore has a quorum, although it lists the servers")
    func staleMembers() {
        var mesh = SimulatedMesh.threeServers()
        let name = mesh.name(0)
        mesh.staleMembers = mesh.store.members
        mesh.store.members.removeAll { $0.name != name }
        for index in 1...2 { mesh.crash(index, withProcess: true) }
        mesh.run(for: .seconds(30)) { _ in false }
        #expect(mesh.view(0).members.count == 3)
        #expect(!mesh.findings(0).contains { $0.has(.quorumLost) })
    }
}
