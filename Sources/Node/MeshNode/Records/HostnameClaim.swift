import AdminLog
import MeshBase

/// A machine's claim on its hostname, published as a machine fact.
///
///     size  field
///     1     flags: 1 if the claim is established; other bits are skipped
///     4     when the machine took the hostname, in seconds since 1970 by its own clock
///     2     how often the claim was inherited
///     8     the version in the `forget` entry that it follows
///     2     a checksum of the hostname
///
/// Earlier releases publish only the first two fields.
struct HostnameClaim: Hashable, Sendable {
    /// Whether the machine has held the hostname among peers. This protects it, also while it is
    /// offline, from a newcomer whose clock is behind.
    var isEstablished: Bool = false
    /// 0 for a hostname that an earlier release took.
    var since: UInt32 = 0
    /// Lets a reinstalled machine win over its previous installations.
    var inheritances: UInt16 = 0
    /// The ledger version in the machine's last `forget` entry, when it made this claim.
    var forgottenThrough: UInt64 = 0
    /// A renamed machine's record can arrive before its new claim. `nil` fits any hostname.
    var checksum: UInt16?

    static func checksum(of hostname: String) -> UInt16 {
        hostname.lowercased().utf8.reduce(0) { $0 &* 31 &+ UInt16($1) }
    }
}

extension Member {
    /// The claim on the hostname in the member's record.
    var hostnameClaim: HostnameClaim {
        let claim = facts.hostnameClaim
        guard let checksum = claim.checksum, let record else { return claim }
        return checksum == HostnameClaim.checksum(of: record.hostname)
            ? claim : HostnameClaim(since: .max)
    }
}

extension MachineFacts {
    /// A machine whose facts have not arrived yet has the weakest claim.
    var hostnameClaim: HostnameClaim {
        get {
            var reader = ByteReader(self[.hostnameClaim] ?? [])
            guard let flags = try? reader.readByte(), let since = try? reader.readUInt32() else {
                return HostnameClaim(since: self[.release] == nil ? .max : 0)
            }
            return HostnameClaim(
                isEstablished: flags & 1 != 0, since: since,
                inheritances: (try? reader.readUInt16()) ?? 0,
                forgottenThrough: (try? reader.readUInt64()) ?? 0,
                checksum: try? reader.readUInt16())
        }
        set {
            var writer = ByteWriter(capacity: 17)
            writer.write(UInt8(newValue.isEstablished ? 1 : 0))
            writer.write(newValue.since)
            writer.write(newValue.inheritances)
            writer.write(newValue.forgottenThrough)
            if let checksum = newValue.checksum { writer.write(checksum) }
            self[.hostnameClaim] = writer.bytes
        }
    }

    package var hasEstablishedHostname: Bool { hostnameClaim.isEstablished }
}

/// Orders the claims on a hostname. The order depends only on replicated state, and not on which
/// machines are online, so it is the same on every node and after every restart.
struct HostnameRanking: Sendable {
    /// The lowest rank wins.
    struct Rank: Comparable {
        fileprivate enum Seniority: Comparable { case established, successor, requested, forgotten }

        fileprivate let seniority: Seniority
        fileprivate let claim: HostnameClaim
        let node: NodeID

        static func < (first: Rank, second: Rank) -> Bool {
            (first.seniority, first.claim.since, second.claim.inheritances, first.node)
                < (second.seniority, second.claim.since, first.claim.inheritances, second.node)
        }
    }

    private let forgotten: [NodeID: UInt64]
    private let predecessors: [NodeID: Set<NodeID>]

    init(_ log: AdminState) {
        forgotten = log.forgotten
        predecessors = log.predecessors
    }

    func forgottenThrough(_ node: NodeID) -> UInt64 { forgotten[node] ?? 0 }

    /// A forgotten machine that returns has lost its claim, even before it learns of that.
    func isVoid(_ claim: HostnameClaim, of node: NodeID) -> Bool {
        claim.forgottenThrough < forgottenThrough(node)
    }

    func rank(_ claim: HostnameClaim, of node: NodeID) -> Rank {
        let seniority: Rank.Seniority =
            if isVoid(claim, of: node) {
                .forgotten
            } else if claim.isEstablished {
                .established
            } else {
                predecessors[node] == nil ? .requested : .successor
            }
        return Rank(seniority: seniority, claim: claim, node: node)
    }
}
