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
    private var publishes = true
    private var isIsolated = true
    private var rounds = 0
    private var nextRound: BootInstant

    /// Peers to use per lookup. Anyone can add entries, and one real member is enough to find the
    /// rest.
    static let peerLimit = 16

    /// - Parameters:
    ///   - secret: a discovery secret.
    ///   - port: the local port of the DHT socket.
    package init(secret: SecretBytes, port: UInt16, at now: BootInstant) {
        self.secret = secret
        self.port = port
        nextRound = now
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
        copy.isIsolated = isIsolated
        return copy
    }

    /// The port to announce; `nil` while this node only looks up its peers.
    var announcedPort: UInt16? { publishes ? port : nil }

    mutating func setPublishes(_ publishes: Bool, at now: BootInstant) {
        if publishes, !self.publishes { nextRound = now }
        self.publishes = publishes
    }

    mutating func setIsolated(_ alone: Bool, at now: BootInstant) {
        guard alone != isIsolated else { return }
        isIsolated = alone
        rounds = 0
        nextRound = alone ? now : now + .seconds(60)
    }

    mutating func dhtIsReady(at now: BootInstant) {
        rounds = 0
        nextRound = now
    }

    var deadline: BootInstant { nextRound }

    /// Returns the info-hashes to look up and announce under now.
    mutating func timeout(at now: Now, random: inout SeededGenerator) -> [KademliaID] {
        guard nextRound <= now.boot else { return [] }
        rounds += 1
        let pause = RendezvousSlot.pause(afterRound: rounds, isIsolated: isIsolated)
        nextRound = now.boot + pause + random.duration(in: .zero...(pause / 4))
        return RendezvousSlot.epochs(at: now.wall).map {
            PeerAnnouncer.name(of: $0, secret: secret)
        }
    }
}
