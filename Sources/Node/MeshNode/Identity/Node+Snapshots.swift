import MeshBase
import WireGuard

extension Node {
    /// Discards the secrets that another instance of the same VM snapshot would also use.
    package mutating func resumeFromSnapshot(entropy: Bytes32) {
        stir(entropy)
        context.log(.notice, "the virtual machine resumed from a snapshot; replacing all sessions")
        var results: [TunnelAction] = []
        membership.tunnels.discardSessions(at: context.now, random: &context.random, into: &results)
        membership.apply(results, &context)
    }
}
