import Cryptography
import Membership
import MeshBase
import WireGuard

/// Records which member holds each tunnel key, and derives the secrets of a tunnel to that key.
///
/// A certificate does not prove possession, so the first claimant keeps a key until another proves
/// that it holds it.
package struct TunnelKeys: Sendable {
    /// Bounds the certificates awaiting proof of their tunnel key. Honest machines never share one.
    private static let keyClaimantLimit: Int = 64

    private let own: StaticPublicKey
    private let token: NetworkToken
    private let suites: PacketSuites
    private var holders: [StaticPublicKey: NodeID] = [:]
    /// Certificates that contest a member's unproven tunnel key, oldest first.
    private var claimants: [MembershipCertificate] = []

    package init(own: StaticPublicKey, token: NetworkToken, suites: PacketSuites) {
        self.own = own
        self.token = token
        self.suites = suites
    }

    package func holder(of key: StaticPublicKey) -> NodeID? { holders[key] }

    /// - Parameter member: `nil` releases the key.
    package mutating func assign(_ key: StaticPublicKey, to member: NodeID?) {
        holders[key] = member
    }

    /// Whether the tunnel key of a certificate is available to its node.
    package enum Claim: Hashable, Sendable {
        case available
        /// This node holds the key, or the certificate already contests it.
        case taken
        /// The certificate's node may prove that the key is its own.
        case contestable(holder: NodeID)
    }

    package func claim(of certificate: MembershipCertificate) -> Claim {
        guard let holder = holders[certificate.staticKey] else {
            return certificate.staticKey == own ? .taken : .available
        }
        if holder == certificate.nodeID { return .available }
        let isClaimant = claimants.contains { $0.nodeID == certificate.nodeID }
        return isClaimant ? .taken : .contestable(holder: holder)
    }

    /// Adds a certificate that contests a member's unproven tunnel key.
    ///
    /// - Returns: the claimant that was evicted to make room, if any.
    package mutating func addClaimant(_ certificate: MembershipCertificate) -> NodeID? {
        claimants.append(certificate)
        return claimants.count > Self.keyClaimantLimit ? claimants.removeFirst().nodeID : nil
    }

    /// Returns the certificate of `node`, if it was a claimant.
    package mutating func removeClaimant(_ node: NodeID) -> MembershipCertificate? {
        claimants.firstIndex { $0.nodeID == node }.map { claimants.remove(at: $0) }
    }

    /// Removes and returns the claimants that are not members under `rules`.
    mutating func removeClaimants(rejectedBy rules: MembershipRules) -> [NodeID] {
        defer { claimants.removeAll { !rules.accepts($0) } }
        return claimants.filter { !rules.accepts($0) }.map(\.nodeID)
    }

    /// Returns the pre-shared key and the cipher suite of the tunnel to `key`.
    func peer(_ key: StaticPublicKey, supporting theirs: PacketSuites) -> TunnelPeerConfiguration {
        TunnelPeerConfiguration(
            publicKey: key, presharedKey: presharedKey(with: key),
            suite: suites.chosen(with: theirs))
    }

    /// psk = HKDF(admission secret, "psk" | mesh id | epoch | smaller key | larger key).
    private func presharedKey(with peer: StaticPublicKey) -> SecretBytes {
        var context = ByteWriter()
        context.write(raw: token.meshID)
        context.write(token.epoch)
        context.write(min(own, peer).bytes)
        context.write(max(own, peer).bytes)
        return deriveKey(from: token.admissionSecret, label: "psk", context: context.bytes)
    }
}
