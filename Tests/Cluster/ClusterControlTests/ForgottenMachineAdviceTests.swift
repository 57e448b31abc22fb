import ClusterModel
import MeshBase
import Testing

@Suite("Advice on a forgotten machine")
struct ForgottenMachineAdviceTests {
    @Test(
        "A server that still lists a forgotten machine advises waiting, not a second forget",
        arguments: [DatastoreRole.server, .agent])
    func waitsForRemoval(role: DatastoreRole) throws {
        let nodes = (1...4).map { NodeID(Bytes32(word0: $0 << 56, word1: 0, word2: 0, word3: 9)) }
        var state = Roster(node: nodes[0])
        for (index, node) in nodes.enumerated() {
            let name = EtcdPlan.memberName(hostname: "n\(index)", node: node)
            state.machines[node] = .init(name: "n\(index)", role: index < 3 ? .server : .agent)
            if index < 3 {
                state.members.append(.init(name: name, node: node))
            } else {
                state.agents.append(ClusterAgent(name: name, node: node))
            }
        }
        let lost = nodes[role == .server ? 2 : 3]
        state.machines[lost]?.presence = .silent
        #expect(try #require(state.findings.first).remedy.text.contains("edgevpn-swift forget"))

        state.forgotten = [lost]
        let advice = try #require(state.findings.first).remedy.text
        #expect(advice.hasPrefix("no action is needed"))
        #expect(advice.contains("edgevpn-swift cluster remove"))
        #expect(!advice.contains("edgevpn-swift forget"))
    }

    @Test("A removal is advised only after servers that failed together would have been detected")
    func waitsForOtherFailures() throws {
        var mesh = SimulatedMesh.threeServers()
        mesh.wait(200)
        mesh.crash(2)
        #expect(
            mesh.run(for: .seconds(30)) { $0.findings(0).contains { $0.code == "server-down" } })
        #expect(try #require(mesh.findings(0).first).remedy.text == "start or reconnect n2")
        mesh.wait(6)
        #expect(try #require(mesh.findings(0).first).remedy.text.contains("edgevpn-swift forget"))
    }
}
