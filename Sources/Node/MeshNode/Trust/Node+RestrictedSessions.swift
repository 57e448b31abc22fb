import AdminLog
import Cryptography
import Membership
import MeshBase
import PathDiscovery
import WireGuard

/// Connects ``RestrictedSessions`` to the paths, the tunnels and the admin log.
extension Node {
    /// Contacts the sender of a rejected hello, to pull its log.
    mutating func greetIfIsolated(_ hello: RejectedContact) {
        let now = context.now.boot
        guard let peer = restricted.peerToGreet(hello, trust.rules, peering, at: now) else {
            return
        }
        // Members contact an invited node as soon as they have its join.
        let isUrgent = trust.rules.credential(of: peer.delegation) == .token
        reachability.paths.greet(hello, isUrgent: isUrgent, at: now)
    }

    mutating func receiveRestricted(_ payload: [UInt8], from key: StaticPublicKey) {
        if let peer = restricted.tunnels[key]?.certificate.nodeID,
            let message = restricted.receive(payload, from: key, at: context.now.boot)
        {
            trust.update(&context) {
                $0.receive(message, from: peer, isMember: false, at: $1.boot, into: &$2)
            }
        } else {
            context.drop("restricted session")
        }
        // New entries are applied first, and may turn the session into an ordinary one.
        if !trust.hasChanges { closeFinishedRestrictedSessions() }
    }

    /// Turns a new member's restricted session into an ordinary one.
    mutating func liftRestriction(of certificate: MembershipCertificate) {
        let member = certificate.nodeID
        if let other = restricted.key(of: member), other != certificate.staticKey {
            closeRestrictedSession(other)
        }
        guard let tunnel = restricted.tunnels.removeValue(forKey: certificate.staticKey) else {
            return
        }
        if tunnel.certificate.nodeID == member {
            reachability.accept(tunnel.welcome, &context)
            tunnel.handOver(&context)
        } else {
            // The peer had claimed this member's tunnel key.
            trust.disconnect(tunnel.certificate.nodeID, &context)
            peering.resetTunnel(with: member, &context)
        }
    }

    mutating func closeFinishedRestrictedSessions() {
        guard !restricted.tunnels.isEmpty else { return }
        for key in restricted.finished(trust, peering, at: context.now.boot) {
            closeRestrictedSession(key)
        }
    }

    private mutating func closeRestrictedSession(_ key: StaticPublicKey) {
        guard let tunnel = restricted.tunnels.removeValue(forKey: key) else { return }
        trust.disconnect(tunnel.certificate.nodeID, &context)
        // Omitting the sessions from the forwarding table makes these actions unnecessary.
        var unused: [TunnelAction] = []
        if guests.book.guests[key] == nil { peering.tunnels.removePeer(key, into: &unused) }
    }
}

extension Peering {
    /// Starts the handshake with the sender of `welcome`, which is not a member.
    mutating func connectRestrictedTunnel(_ welcome: RejectedContact, _ context: inout StepContext)
    {
        let key = welcome.peer.staticKey
        configureTunnel(with: key, supporting: PacketSuites(rawValue: welcome.suites))
        tunnels.setEndpoint(key, welcome.address)
        let results = context.run { tunnels.connect(key, isPathVerified: true, &$0) }
        apply(results, &context)
    }
}
