import HTTPAPI
import MeshBase
import Runtime

extension Endpoint {
    /// Serves the node's metrics in the Prometheus text format (version 0.0.4), also at `/metrics`,
    /// the scrapers' default path.
    static func metrics(of node: RunningNode) -> [Endpoint] {
        let respond: Respond = { _ in
            let diagnosis = await node.diagnosis(isProbing: false)
            let text = MetricsText(
                diagnosis.status, findings: diagnosis.report.findings,
                dns: await node.dnsCounters())
            return APIResponse(metrics: text.text)
        }
        return metricsRoutes.map { Endpoint($0, respond: respond) }
    }

    static let metricsRoutes: [Route] = ["GET /v1/metrics", "GET /metrics"]
}

extension APIResponse {
    init(metrics text: String) {
        self.init(status: 200, body: Array(text.utf8))
        contentType = "text/plain; version=0.0.4; charset=utf-8"
    }
}

extension MetricsText {
    /// Renders all metrics of a node.
    ///
    /// - Parameter dns: `nil` if the node's DNS server is off.
    package init(_ status: StatusModel, findings: [Diagnostic], dns: NameCountersModel?) {
        self.init()
        begin("edgevpn_build_info", .gauge, "Always 1; the label is the node's version.")
        add(1, ["version": status.node.version])
        begin("edgevpn_node_info", .gauge, "Always 1; the labels identify the node.")
        add(
            1,
            [
                "hostname": status.node.hostname, "id": status.node.id,
                "mesh": status.mesh?.name ?? "",
            ])
        addCluster(status.cluster)
        addFindings(findings)
        addPeers(status)
        addDrops(status.drops ?? [:])
        addTraffic(status)
        if let dns { addDNS(dns) }
    }

    private mutating func addDrops(_ drops: [String: UInt64]) {
        // `rate()` misses the first drops of a counter that does not start at zero.
        let counts = NodeRuntime.packetDropKeys.map { ($0, UInt64(0)) } + drops.map { ($0, $1) }
        let reasons = Dictionary(
            counts.map { key, count in
                (String(key.map { $0.isLetter || $0.isNumber ? $0 : "_" }), count)
            }, uniquingKeysWith: &+)
        begin("edgevpn_drops_total", .counter, "Dropped packets and messages, by reason.")
        for (reason, count) in reasons.sorted(by: { $0.key < $1.key }) {
            add(count, ["reason": reason])
        }
    }

    private mutating func addTraffic(_ status: StatusModel) {
        let guests = status.guests ?? []
        begin("edgevpn_guests", .gauge, "Guests registered in the mesh.")
        add(guests.count)
        let here = guests.filter { $0.rxBytes != nil }
        begin(
            "edgevpn_guest_received_bytes_total", .counter,
            "Bytes received from each connected guest.")
        for guest in here { add(guest.rxBytes, ["guest": guest.name]) }
        begin("edgevpn_guest_sent_bytes_total", .counter, "Bytes sent to each connected guest.")
        for guest in here { add(guest.txBytes, ["guest": guest.name]) }
        begin("edgevpn_sent_bytes_total", .counter, "Bytes of control traffic sent, by kind.")
        for (kind, count) in (status.sentBytes ?? [:]).sorted(by: { $0.key < $1.key }) {
            add(count, ["kind": kind])
        }
        begin(
            "edgevpn_overhead_bytes_total", .counter,
            "Bytes of control traffic sent and received, on the uplink and on the LAN.")
        for (link, count) in (status.node.overheadBytes ?? [:]).sorted(by: { $0.key < $1.key }) {
            add(count, ["link": link])
        }
        begin(
            "edgevpn_service_ready_machines", .gauge,
            "Machines that can serve each Kubernetes Service.")
        for service in status.services ?? [] {
            add(
                service.readyMachines?.count,
                ["service": service.id, "address": service.addresses.first ?? ""])
        }
        begin("edgevpn_exits", .gauge, "Reachable exit nodes.")
        add(status.peers.count { $0.exit != nil && $0.state == .alive })
        if let exit = status.exit {
            begin("edgevpn_exit_up", .gauge, "1 if the selected exit node forwards traffic.")
            for family in ["IPv4", "IPv6"] {
                add(flag: exit.families.contains(family), ["family": family])
            }
        }
    }

    private mutating func addDNS(_ counters: NameCountersModel) {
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
        add(counters.upstreams.count)
    }
}
