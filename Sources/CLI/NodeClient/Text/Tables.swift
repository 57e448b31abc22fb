import ClusterHost
import Operations
import ProcessSupport

/// Lists the nodes' names, then the published records if there are any.
package func nameTables(_ names: [NameModel], _ records: [NameRecordModel]) -> String {
    let hosts = table(
        ["NAME", "ADDRESSES", "ID"],
        names.map { [$0.name, $0.addresses.joined(separator: ", "), $0.id.map(shortID) ?? "-"] })
    return records.isEmpty ? hosts : "\(hosts)\n\n\(recordTable(records))"
}

/// - Parameter now: seconds since 1970.
package func snapshotTable(_ snapshots: [StoredSnapshot], now: Double) -> String {
    table(
        ["AGE", "SIZE", "PATH"],
        snapshots.map {
            [
                timeSpan(max(0, now - Double($0.createdUnixSeconds))), byteCount($0.sizeBytes),
                $0.path,
            ]
        })
}

package func recordTable(_ records: [NameRecordModel]) -> String {
    table(
        ["NAME", "TTL", "TYPE", "OWNER", "SERVED", "DATA"],
        records.map {
            let served = $0.served ? "yes" : $0.shadowedBy == nil ? "no" : "shadowed"
            return [$0.name, "\($0.ttl)", $0.type, shortID($0.owner), served, $0.data]
        })
}

package func counterTable(_ counters: ShowDNSCounters.Answer) -> String {
    table(
        ["WHAT", "NUMBER"],
        [
            ("queries", counters.queries), ("over TCP", counters.streamQueries),
            ("from the zone", counters.ownAnswers),
            ("from the cache", counters.cacheHits),
            ("stale", counters.staleAnswers),
            ("sent upstream", counters.upstreamQueries),
            ("upstream hedges", counters.hedges),
            ("upstream prefetches", counters.prefetches),
            ("filtered", counters.filteredReplies), ("failed", counters.failures),
            ("rejected", counters.rejected), ("rate limited", counters.rateLimited),
            ("ignored", counters.dropped),
        ].map { [$0.0, "\($0.1)"] }
            + [["upstreams", counters.upstreams.joined(separator: ", ")]])
}

package func ledgerTable(_ entries: [LedgerEntryModel]) -> String {
    table(
        ["BUCKET", "KEY", "OWNER", "VERSION", "VALUE"],
        entries.map {
            [
                $0.bucket, $0.key, shortID($0.owner), "\($0.version)",
                $0.value ?? "base64:\($0.valueBase64 ?? "")",
            ]
        })
}

package func exposedPortTable(_ ports: [ExposedPortModel]) -> String {
    table(
        ["PORT", "LEADS TO", "MEMBERS USE", "STATE"],
        ports.map {
            [
                "\($0.transport)/\($0.port)", "127.0.0.1:\($0.target)", $0.address,
                $0.state.rawValue,
            ]
        })
}

/// The guests below the peers. `guest list` has the columns that do not fit 80 columns.
package func guestSummary(_ guests: [GuestModel]) -> String {
    table(
        ["GUEST", "IPV4", "SERVED BY", "HANDSHAKE"],
        guests.map { guest in
            [
                guest.name, guest.ipv4 ?? "-", guest.member ?? "-",
                guest.lastHandshakeSeconds.map { "\(timeSpan($0)) ago" } ?? "-",
            ]
        })
}

package func guestTable(_ guests: [GuestModel]) -> String {
    table(
        ["GUEST", "IPV4", "IPV6", "SERVED BY", "HANDSHAKE", "RX", "TX", "ENDPOINT", "EXIT"],
        guests.map { guest in
            [
                guest.name, guest.ipv4 ?? "-", guest.ipv6, guest.member ?? "-",
                guest.lastHandshakeSeconds.map { "\(rounded($0, 0)) s ago" } ?? "-",
                guest.rxBytes.map(byteCount) ?? "-", guest.txBytes.map(byteCount) ?? "-",
                guest.endpoint ?? "-", guest.allowExit == true ? "allowed" : "-",
            ]
        })
}
