import MeshBase
import Testing

@Suite("Retrying a datastore that fails to start")
struct RetryTests {
    @Test("The finding shows a long backoff, and a retry ends it")
    func retryEndsBackoff() throws {
        var mesh = SimulatedMesh(roles: [.auto, .server])
        mesh.hosts[1].isBroken = true
        mesh.foundByNode0()
        let isBackingOff = mesh.run(for: .seconds(1_800)) {
            $0.nodes[1].coordinator.roster(at: $0.now).retryDelay ?? .zero > .seconds(200)
        }
        try #require(isBackingOff, "\(mesh.stateDescription)")
        let finding = try #require(
            mesh.findings(1).first { $0.has(.joinStuck) && $0.text.contains("failed to start") })
        #expect(finding.remedy.text.contains(/retries in \d min.*`edgevpn-swift reload`/))

        mesh.hosts[1].isBroken = false
        mesh.apply(1) { _ = try? $0.take(.retry, &$1) }
        #expect(mesh.run(for: .seconds(60)) { $0.isComplete(servers: 2, agents: 0) })
    }
}
