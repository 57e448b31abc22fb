import MeshBase
import WireGuard

extension Node {
    /// Discards the secrets that another instance of the same VM snapshot would also use.
    package mutating func resumeFromSnapshot(entropy: Bytes32) {
        stir(entropy)
        context.log(.notice, "the virtual machine resumed from a snapshot; replacing all sessions")
        let results = context.run { peering.tunnels.discardSessions(&$0) }
        peering.apply(results, &context)
    }
}
