import ClusterModel
import MeshBase
import NetAddress
import Testing

@Suite("Bootstrap retries")
struct BootstrapRetryTests {
    /// With a single voter, the next hold begins at the instant when the last one ends.
    @Test("A datastore that was not ready in time shows why, and is started again")
    func datastoreRestartsAfterReadyTimeout() {
        var mesh = SimulatedMesh(roles: [.auto])
        let starting = { (deadline: BootInstant) in
            BootstrapSummary(phase: .starting, generation: 1, startDeadline: deadline)
        }
        let starts = { (mesh: SimulatedMesh) in
            mesh.history.count { if case .found = $0.command { true } else { false } }
        }
        let deadline = mesh.now + .seconds(60)
        mesh.certify(starting(deadline), owner: 0)
        #expect(mesh.run(for: .seconds(30)) { starts($0) == 1 })
        // This start never completes.
        mesh.nodes[0].life += 1
        mesh.apply(0) {
            $0.hostReported(.stillStarting(reason: "a slow disk"), &$1)
        }
        #expect(mesh.nodes[0].coordinator.view.reason == "starting the datastore (a slow disk)")
        mesh.run(for: .seconds(20)) { _ in false }
        mesh.now = deadline
        mesh.certify(starting(deadline + .seconds(60)), owner: 0)
        #expect(
            mesh.run(for: .seconds(50)) { $0.bootstrapReady != nil }, "\(mesh.stateDescription)")
        #expect(starts(mesh) == 2)
        #expect(!mesh.nodes[0].coordinator.view.reason.contains("a slow disk"))
    }

    /// The node ID digits must be preserved.
    @Test(
        "Long hostnames are truncated to the datastore's name limit",
        arguments: [54, 63, EtcdPlan.nameLimit])
    func truncatesLongHostnames(limit: Int) {
        var kind = DatastoreKind("some")
        kind.nameLimit = limit
        let node = NodeID(Bytes32(word0: 0x1A2B_3C4D << 32, word1: 0, word2: 0, word3: 0))
        let name = { (hostname: String) in
            kind.name(ofMachine: hostname, node: node)
        }
        let long = name(String(repeating: "x", count: 63))
        #expect(long.utf8.count == limit && long.hasSuffix("x-1a2b3c"), "\(long)")
        #expect(name("pi") == "pi-1a2b3c")
    }
}
