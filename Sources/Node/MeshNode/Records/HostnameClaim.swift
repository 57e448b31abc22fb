import Ledger
import MeshBase

/// A machine's claim on its hostname, published as a machine fact. The lower claim wins.
///
///     size  field
///     1     flags: 1 if the claim is established; other bits are skipped
///     4     when the machine took the hostname, in seconds since 1970 by its own clock
///
/// The times usually decide. The flag protects a running machine from a newcomer whose clock is
/// behind, or whose release publishes no claim.
struct HostnameClaim: Hashable, Comparable, Sendable {
    /// Whether the machine held the hostname when another machine began to claim it.
    var isEstablished: Bool = false
    /// 0 for a hostname that an earlier release took.
    var since: UInt32 = 0

    static func < (first: HostnameClaim, second: HostnameClaim) -> Bool {
        first.isEstablished == second.isEstablished
            ? first.since < second.since : first.isEstablished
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
            return HostnameClaim(isEstablished: flags & 1 != 0, since: since)
        }
        set {
            var writer = ByteWriter(capacity: 5)
            writer.write(UInt8(newValue.isEstablished ? 1 : 0))
            writer.write(newValue.since)
            self[.hostnameClaim] = writer.bytes
        }
    }
}

/// Maintains this machine's claim. An uncontested hostname costs no ledger write of its own.
extension Records {
    /// After this long among peers, a machine has learned the hostnames that were claimed before.
    private static let hostnameProbation: Duration = .seconds(15)

    /// Keeps the claim of the previous run. Call it before this run publishes its record.
    mutating func restoreHostnameClaim(at now: WallTime) {
        let stored = ledger.entry(bucket: MachineFacts.bucket, key: MachineFacts.key, owner: node)
        facts.hostnameClaim =
            if let stored, storedRecord?.hostname.lowercased() == hostname.lowercased() {
                MachineFacts(decoding: stored.value).hostnameClaim
            } else {
                HostnameClaim(since: UInt32(clamping: now.seconds))
            }
    }

    /// Replaces the claim before a new hostname is published, which must not inherit its rank.
    mutating func renewHostnameClaim(_ context: inout StepContext) {
        var renewed = facts
        renewed.hostnameClaim = HostnameClaim(since: UInt32(clamping: context.now.wall.seconds))
        hostnameRivals = nil
        publish(renewed, &context)
    }

    /// Establishes the claim if another machine has begun to claim a hostname that this one holds.
    ///
    /// A rival that was known before does not count, so that no machine gains by waiting for the
    /// holder to restart.
    mutating func defendHostname(among members: [NodeID: Member], _ context: inout StepContext) {
        let (wanted, claim) = (hostname.lowercased(), facts.hostnameClaim)
        let rivals = members.filter { $1.record?.hostname.lowercased() == wanted }
        defer { hostnameRivals = Set(rivals.keys) }
        guard let known = hostnameRivals, rivals.keys.contains(where: { !known.contains($0) }),
            let provenAt = address.provenAt,
            provenAt - context.now.boot <= Self.addressProbation - Self.hostnameProbation
        else { return }
        let isOutranked = rivals.contains { id, rival in
            known.contains(id) && rival.isInZone && (rival.facts.hostnameClaim, id) < (claim, node)
        }
        guard !isOutranked else { return }
        var established = facts
        established.hostnameClaim.isEstablished = true
        publish(established, &context)
    }
}
