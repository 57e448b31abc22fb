import HTTPAPI

extension Endpoint {
    /// Serves the node's metrics in the Prometheus text format (version 0.0.4), also at `/metrics`,
    /// the scrapers' default path.
    static func metrics(of node: RunningNode) -> [Endpoint] {
        let respond: Respond = { _ in
            let text = MetricsText(await ShowStatus().perform(on: node), await node.dnsCounters())
            var response = APIResponse(status: 200, body: Array(text.text.utf8))
            response.contentType = "text/plain; version=0.0.4; charset=utf-8"
            return response
        }
        return ["GET /v1/metrics", "GET /metrics"].map { Endpoint($0, respond: respond) }
    }
}

/// Renders metric families as text.
struct MetricsText {
    private(set) var text = ""
    private var name = ""

    enum Kind: String {
        case counter, gauge
    }

    init(_ status: StatusModel, _ names: NameCountersModel?) {
        let peers = Dictionary(grouping: status.peers, by: \.state)
        begin("edgevpn_peers", .gauge, "Known peers, by state.")
        for (state, members) in peers.sorted(by: { $0.key.rawValue < $1.key.rawValue }) {
            add(UInt64(members.count), labels: "state=\"\(state.rawValue)\"")
        }
        let guests = status.guests ?? []
        begin("edgevpn_guests", .gauge, "Guests registered in the mesh.")
        add(UInt64(guests.count))
        let here = guests.filter { $0.rxBytes != nil }
        begin(
            "edgevpn_guest_received_bytes_total", .counter,
            "Bytes received from each connected guest.")
        for guest in here { add(guest.rxBytes ?? 0, labels: "guest=\"\(guest.name)\"") }
        begin("edgevpn_guest_sent_bytes_total", .counter, "Bytes sent to each connected guest.")
        for guest in here { add(guest.txBytes ?? 0, labels: "guest=\"\(guest.name)\"") }
        begin("edgevpn_drops_total", .counter, "Dropped packets and messages, by reason.")
        for (reason, count) in (status.drops ?? [:]).sorted(by: { $0.key < $1.key }) {
            let label = String(reason.map { $0.isLetter || $0.isNumber ? $0 : "_" })
            add(count, labels: "reason=\"\(label)\"")
        }
        begin("edgevpn_sent_bytes_total", .counter, "Bytes of control traffic sent, by kind.")
        for (kind, count) in (status.sentBytes ?? [:]).sorted(by: { $0.key < $1.key }) {
            add(count, labels: "kind=\"\(kind)\"")
        }
        begin("edgevpn_exits", .gauge, "Reachable exit nodes.")
        add(UInt64(status.peers.count { $0.exit != nil && $0.state == .alive }))
        if let exit = status.exit {
            begin("edgevpn_exit_up", .gauge, "1 if the selected exit node forwards traffic.")
            for family in ["IPv4", "IPv6"] {
                add(exit.families.contains(family) ? 1 : 0, labels: "family=\"\(family)\"")
            }
        }
        if let names { add(names) }
    }

    private mutating func begin(_ name: String, _ kind: Kind, _ help: String) {
        self.name = name
        text += "# HELP \(name) \(help)\n# TYPE \(name) \(kind.rawValue)\n"
    }

    private mutating func add(_ value: UInt64, labels: String = "") {
        text += name + (labels.isEmpty ? "" : "{\(labels)}") + " \(value)\n"
    }

    private mutating func add(_ counters: NameCountersModel) {
        for (name, value, help) in [
            ("queries", counters.queries, "Queries received from clients."),
            ("stream_queries", counters.streamQueries, "Queries received over TCP."),
            ("own_answers", counters.ownAnswers, "Responses from the mesh's zones."),
            ("cache_hits", counters.cacheHits, "Responses from the cache."),
            ("stale_answers", counters.staleAnswers, "Stale responses after an upstream failure."),
            ("upstream_queries", counters.upstreamQueries, "Queries sent to upstream servers."),
            (
                "hedges", counters.hedges,
                "Queries also sent to a second upstream because the first was slow."
            ),
            ("prefetches", counters.prefetches, "Cache entries refreshed before they expired."),
            (
                "filtered_replies", counters.filteredReplies,
                "Responses filtered for local addresses."
            ),
            ("failures", counters.failures, "Queries that no upstream answered."),
            ("rejected", counters.rejected, "Malformed or unsupported queries."),
            ("rate_limited", counters.rateLimited, "Queries over the client's rate limit."),
            ("dropped", counters.dropped, "Messages dropped without a response."),
        ] {
            begin("edgevpn_dns_\(name)_total", .counter, help)
            add(value)
        }
        begin("edgevpn_dns_upstreams", .gauge, "Upstream DNS servers in use.")
        add(UInt64(counters.upstreams.count))
    }
}
