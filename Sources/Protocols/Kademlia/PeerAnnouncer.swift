import Cryptography
import MeshBase
import NetAddress

/// Discovers members as BitTorrent discovers peers: each member announces itself under an hourly
/// info-hash that only token holders can compute.
///
/// Every DHT node supports this, whereas ``Rendezvous`` slots need BEP 44. However, any queried
/// node learns the info-hash and can list all members, so this is opt-in.
package struct PeerAnnouncer: Sendable {
    private let secret: SecretBytes
    private let port: UInt16
    var schedule: SearchSchedule

    /// Peers to use per lookup. Anyone can add entries, and one real member is enough to find the
    /// rest.
    static let peerLimit = 16

    /// - Parameters:
    ///   - secret: a discovery secret.
    ///   - port: the local port of the DHT socket.
    package init(secret: SecretBytes, port: UInt16, at now: BootInstant) {
        self.secret = secret
        self.port = port
        schedule = SearchSchedule(at: now)
    }

    /// Returns the info-hash under which members announce themselves in `epoch` (hours since 1970).
    package static func name(of epoch: Int64, secret: SecretBytes) -> KademliaID {
        var key = deriveKey(
            from: secret, label: "rendezvous peers", context: RendezvousSlot.bytes(epoch)
        ).exposedCopy()
        defer { zeroize(&key) }
        return KademliaID(hashing: key)
    }

    /// Returns an announcer under another secret. It starts at once.
    func copy(under secret: SecretBytes, at now: BootInstant) -> PeerAnnouncer {
        var copy = PeerAnnouncer(secret: secret, port: port, at: now)
        copy.schedule = SearchSchedule(at: now, isIsolated: schedule.isIsolated)
        return copy
    }

    /// The port to announce; `nil` while this node only looks up its peers.
    var announcedPort: UInt16? { schedule.publishes ? port : nil }

    /// Returns the info-hashes to look up and announce under now.
    mutating func timeout(at now: Now, random: inout SeededGenerator) -> [KademliaID] {
        guard schedule.beginRoundIfDue(at: now.boot, random: &random) else { return [] }
        return RendezvousSlot.epochs(at: now.wall).map {
            PeerAnnouncer.name(of: $0, secret: secret)
        }
    }
}
