import ClusterModel
import MeshBase
import Testing

@Suite("Retrying a postponed join")
struct PostponedJoinTests {
    @Test(
        "A joiner retries within a second while another join may be ending, and later backs off",
        arguments: [PostponeReason.anotherJoining, .unhealthy])
    func quickRetries(reason: PostponeReason) throws {
        var mesh = SimulatedMesh(roles: [.auto, .auto])
        mesh.admissionDelay = .seconds(1)
        mesh.foundByNode0()
        var nonce: [UInt8]?
        mesh.run(for: .seconds(60)) { mesh in
            for case (_, .admit(let admission)) in mesh.history { nonce = admission.nonce }
            return nonce != nil
        }
        let wait = JoinMessage.wait(nonce: try #require(nonce), reason).encoded
        var joiner = mesh.nodes[1].coordinator
        var random = SeededGenerator(seed: 1)
        var now = Now(boot: mesh.now, wall: WallTime(seconds: 0))
        var isQuick: [Bool] = []
        for _ in 0..<20 {
            var actions: [ClusterAction] = []
            withCoreContext(at: now, random: &random, into: &actions) {
                joiner.receive(wait, from: mesh.node(0), &$0)
            }
            now = Now(boot: now.boot + .milliseconds(900), wall: now.wall)
            withCoreContext(at: now, random: &random, into: &actions) { joiner.timeout(&$0) }
            isQuick.append(actions.contains { if case .send = $0 { true } else { false } })
        }
        #expect(!isQuick.prefix(12).contains(false))
        #expect(!isQuick.suffix(4).contains(true))
    }
}
