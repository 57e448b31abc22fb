import AdminLog
import Cryptography
import DNS
import Kademlia
import MeshBase

/// The secrets under which a node searches for members and publishes its own addresses.
///
/// A node searches under both. A revoked machine knows the token's secret, so the node publishes
/// under it only while some machine may know no other.
struct DiscoverySecrets: Sendable {
    let token: SecretBytes
    private(set) var rotated: SecretBytes?
    private(set) var publishesUnderToken = true
    private var tokenNeededSince: BootInstant?

    /// What the admin log and the members require.
    struct Needs {
        /// The current secret, if this node holds one.
        var secret: SecretBytes?
        /// A new machine can join, and knows only the token's secret.
        var expectsNewMachine: Bool
        var hasUnconfirmedMember: Bool
        /// This node reaches none of its members, so it may have missed a rotation itself.
        var isAlone: Bool
    }

    /// A record stays in the DHT for up to two hours, so the seconds that a rotation or a restart
    /// takes must not publish one under the token's secret.
    private static let fallbackDelay = Duration.seconds(60)

    init(token: SecretBytes) {
        self.token = token
    }

    mutating func select(for needs: Needs, at now: BootInstant) {
        let isNeeded = needs.secret == nil || needs.hasUnconfirmedMember || needs.isAlone
        tokenNeededSince = isNeeded ? tokenNeededSince ?? now : nil
        let isOverdue = tokenNeededSince.map { now - $0 >= Self.fallbackDelay } ?? false
        if needs.secret != nil || isOverdue { rotated = needs.secret }
        publishesUnderToken =
            rotated == nil || needs.expectsNewMachine || isOverdue
            || publishesUnderToken && needs.hasUnconfirmedMember
    }
}

extension Reachability {
    /// Adapts discovery to the members and the admin log.
    ///
    /// Forgotten machines are not members, and ephemeral nodes do not count, so neither keeps the
    /// token's secret in use. If one returns, it is alone and publishes where all nodes search.
    mutating func adaptDiscovery(
        to peering: Peering, _ log: AdminLogInstance, _ context: inout StepContext
    ) {
        (isIsolated, isFullMesh) = (peering.connected.isEmpty, peering.isFullMesh)
        hasUnmeteredConnection = peering.connected.contains { !paths.isMetered($0) }
        dht?.agent.setIsolated(isIsolated, at: context.now.boot)
        guard log.discoverySecret != nil || secrets.rotated != nil, !peering.isLeaving else {
            return
        }
        let permanent = peering.known.all.lazy.filter { !peering.ephemeral.contains($0.key) }
        let hash = log.state.rotation?.secretHash
        let needs = DiscoverySecrets.Needs(
            secret: log.discoverySecret,
            expectsNewMachine: log.state.expectsNewMachine(in: peering, at: context.now.wall),
            hasUnconfirmedMember: permanent.contains {
                $1.facts.logConfirmation?.secretHash != hash
            },
            isAlone: !permanent.isEmpty && isIsolated)
        updateSecrets(for: needs, &context)
    }

    /// Switches the DHT and local discovery to the secrets that `needs` calls for.
    private mutating func updateSecrets(
        for needs: DiscoverySecrets.Needs, _ context: inout StepContext
    ) {
        let (former, now) = (secrets, context.now.boot)
        secrets.select(for: needs, at: now)
        let isRotated = secrets.rotated !== former.rotated
        guard isRotated || secrets.publishesUnderToken != former.publishesUnderToken else { return }
        if isRotated { dht?.setRotatedSecret(secrets.rotated, at: now) }
        dht?.agent.setPublishesUnderToken(secrets.publishesUnderToken, at: now)
        // A new instance also examines the services that the previous one rejected.
        if localDiscovery != nil {
            setLocalDiscovery(isEnabled: false, &context)
            setLocalDiscovery(isEnabled: true, &context)
        }
        let names = [
            secrets.rotated.map { _ in "the rotated secret" },
            secrets.publishesUnderToken ? "the token's secret" : nil,
        ]
        context.log(
            .info, "discovery publishes under " + names.compactMap { $0 }.joined(separator: " and ")
        )
    }
}

extension AdminState {
    /// Whether a credential is open, or a machine that was admitted by its ID has yet to connect.
    fileprivate func expectsNewMachine(in peering: Peering, at now: WallTime) -> Bool {
        !openCredentials(at: now).isEmpty
            || admitted.contains {
                $0 != peering.node && peering.known[$0] == nil && !revoked.contains($0)
                    && forgotten[$0] == nil
            }
    }
}
