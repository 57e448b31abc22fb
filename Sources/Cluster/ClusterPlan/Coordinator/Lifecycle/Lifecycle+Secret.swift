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

    func shareSecret(mesh: MeshView, into actions: inout [ClusterAction]) {
        guard mesh.configuration.kind.rotatesSecret, stage.joinedRole == .server else { return }
        let recipients = members(in: mesh).secretHolders.filter(\.isAlive)
        actions.append(
            .host(.shareSecret(recipients.map { SecretRecipient(node: $0.id, key: $0.staticKey) })))
    }

    /// Sends a secret that the host has encrypted, unless the recipient was revoked meanwhile.
    func sendSecret(
        _ sealed: [UInt8], to node: NodeID, mesh: MeshView, into actions: inout [ClusterAction]
    ) {
        guard sealed.count <= JoinMessage.partSize,
            members(in: mesh).secretHolders.contains(where: { $0.id == node })
        else { return }
        actions.append(.send(to: node, JoinMessage.secret(sealed).encoded))
    }

    mutating func handleSecret(
        _ sealed: [UInt8], from sender: NodeID, mesh: MeshView, at now: BootInstant,
        into actions: inout [ClusterAction]
    ) -> ClusterDropReason? {
        guard members(in: mesh).secretHolders.contains(where: { $0.id == sender }),
            receivedSecrets.spend(at: now, interval: Self.secretInterval, burst: Self.secretBurst)
        else { return .unexpected }
        actions.append(.host(.acceptSecret(sealed)))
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
