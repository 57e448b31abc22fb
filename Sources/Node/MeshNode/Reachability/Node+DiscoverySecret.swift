import AdminLog
import MeshBase

/// Derives the discovery secrets in use from the admin log and the members' confirmations.
extension Node {
    /// Whether a holder of the token can find this node's addresses in the DHT or on the LAN.
    package var publishesUnderToken: Bool { reachability.secrets.publishesUnderToken }

    /// Forgotten machines are not members, and ephemeral nodes do not count, so neither keeps the
    /// token's secret in use. If one returns, it is alone and publishes where all nodes search.
    mutating func updateDiscoverySecrets() {
        let secret = adminLog.discoverySecret
        guard secret != nil || reachability.secrets.rotated != nil, !membership.isLeaving else {
            return
        }
        let permanent = members.keys.filter { !membership.ephemeral.contains($0) }
        let hash = adminLog.state.rotation?.secretHash
        let needs = DiscoverySecrets.Needs(
            secret: secret,
            isCredentialOpen: !adminLog.state.openCredentials(at: context.now.wall).isEmpty,
            hasUnconfirmedMember: permanent.contains {
                facts(of: $0).logConfirmation?.secretHash != hash
            },
            isAlone: !permanent.isEmpty && reachability.connected.isEmpty)
        reachability.updateSecrets(for: needs, &context)
    }
}
