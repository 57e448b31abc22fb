import ClusterModel
import MeshBase

/// Spreads a rotated server secret, such as K3s' server token.
///
/// With each probe and each restart, a server's host encrypts the secret for every other server.
/// That needs no working datastore, because a server with the previous secret cannot start. Repeating
/// it replaces acknowledgments. The receiving host checks the secret against its own data.
extension Lifecycle {
    /// Each of a few servers sends once per probe.
    private static let secretBurst = 16
    private static let secretInterval = Duration.milliseconds(500)

    func shareSecret(mesh: MeshView, _ context: inout ClusterContext) {
        guard mesh.configuration.kind.rotatesSecret, stage.joinedRole == .server else { return }
        let recipients = members(in: mesh).secretHolders.filter(\.isAlive)
        context.act(
            .host(.shareSecret(recipients.map { SecretRecipient(node: $0.id, key: $0.staticKey) })))
    }

    /// Sends a secret that the host has encrypted, unless the recipient was revoked meanwhile.
    func sendSecret(
        _ sealed: [UInt8], to node: NodeID, mesh: MeshView, _ context: inout ClusterContext
    ) {
        guard sealed.count <= JoinMessage.partSize,
            members(in: mesh).secretHolders.contains(where: { $0.id == node })
        else { return }
        context.act(.send(to: node, JoinMessage.secret(sealed).encoded))
    }

    mutating func handleSecret(
        _ sealed: [UInt8], from sender: NodeID, mesh: MeshView, _ context: inout ClusterContext
    ) -> ClusterDropReason? {
        guard members(in: mesh).secretHolders.contains(where: { $0.id == sender }),
            receivedSecrets.spend(
                at: context.now.boot, interval: Self.secretInterval, burst: Self.secretBurst)
        else { return .unexpected }
        context.act(.host(.acceptSecret(sealed)))
        return nil
    }
}

extension MemberView {
    /// The other servers, each identified by its full node ID. Empty unless this is a server.
    fileprivate var secretHolders: [ClusterPeer] {
        guard mesh.configuration.kind.rotatesSecret, stage.joinedRole == .server else { return [] }
        let own = mesh.memberFacts[mesh.configuration.node]
        let listed = observed.last?.members ?? (own?.cluster == shownCluster ? own?.members : nil)
        return (listed ?? []).compactMap { mesh.owners[$0.name].flatMap { mesh.peers[$0] } }
            .filter { $0.id != mesh.configuration.node && $0.mayServe }
    }
}
