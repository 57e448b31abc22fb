import ClusterPlan
import MeshBase
import Testing

@Suite("Advice on a forgotten machine")
struct ForgottenMachineAdviceTests {
    @Test(
        "A server that still lists a forgotten machine advises waiting, not a second forget",
        arguments: [DatastoreRole.server, .agent])
    func waitsForRemoval(role: DatastoreRole) throws {
        let nodes = (1...4).map { NodeID(Bytes32(word0: $0 << 56, word1: 0, word2: 0, word3: 9)) }
        var state = ClusterHealthState(node: nodes[0])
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
}
