import MeshBase
import Operations
import ProcessSupport

/// The output of `status`: this machine, the cluster, what needs attention, and the peers.
package enum StatusText {
    private typealias Cell = TextLayout.Cell
    private typealias Row = (label: Cell, text: Cell)

    /// - Parameter isVerbose: whether to add discovery details, the full ID and every peer.
    package static func text(
        _ status: StatusModel, _ layout: TextLayout, isVerbose: Bool = false
    ) -> String {
        let rows =
            machine(status, isVerbose) + (isVerbose ? internals(status) : []) + features(status)
            + services(status.services ?? [], isVerbose) + cluster(status.cluster)
            + warnings(status)
        let peers = PeerListing(layout, showsAll: isVerbose).summary(status.peers)
        return (layout.labeled(rows) + (peers.isEmpty ? [] : [""] + peers)).joined(separator: "\n")
    }

    /// Omits the rows without a text.
    private static func rows(_ pairs: [(String, String?)]) -> [Row] {
        pairs.compactMap { label, text in text.map { (Cell(label), Cell($0)) } }
    }

    private static func machine(_ status: StatusModel, _ isVerbose: Bool) -> [Row] {
        rows([
            ("hostname", status.node.hostname),
            ("node", isVerbose ? status.node.id : shortID(status.node.id)),
            ("mesh", status.mesh?.label),
            ("ipv4", status.node.ipv4 ?? "not assigned"),
            ("ipv6", status.node.ipv6 ?? "unknown"),
            ("version", status.node.version),
            ("peers", status.peers.isEmpty ? "none yet" : PeerListing.counts(status.peers)),
            ("overhead", overhead(status.node)),
        ])
    }

    private static func overhead(_ node: NodeModel) -> String? {
        func megabytes(_ bytes: UInt64) -> String {
            let tenths = (bytes / 50_000 + 1) / 2
            return "\(tenths / 10).\(tenths % 10) MB"
        }
        let amount = node.overheadBytesPerDay.map { total in
            guard let uplink = node.uplinkBytesPerDay else { return "\(megabytes(total)) a day" }
            let lan = total - min(uplink, total)
            return "\(megabytes(uplink)) a day on the uplink, \(megabytes(lan)) on the LAN"
        }
        guard node.metered == true else { return amount }
        return (amount ?? "not measured yet") + " (metered)"
    }

    private static func internals(_ status: StatusModel) -> [Row] {
        let founder = status.cluster.founder.map { id in
            id == status.node.id
                ? status.node.hostname
                : status.peers.first { $0.id == id }?.displayName ?? shortID(id)
        }
        return rows([
            ("udp port", status.node.port.map(String.init)),
            ("nat", status.node.nat),
            ("seen at", status.node.observed?.first),
            ("dht", status.dht.map(describe)),
            ("phase", status.cluster.phase == .none ? nil : status.cluster.phase.rawValue),
            ("founder", founder),
        ])
    }

    private static func features(_ status: StatusModel) -> [Row] {
        var pairs: [(String, String?)] = [("exit", status.exit?.words)]
        if let families = status.node.exit, !families.isEmpty {
            pairs.append(("exit", "advertised to members, " + families.joined(separator: " and ")))
        }
        for route in status.routes ?? [] { pairs.append(("route", route.words)) }
        for guest in status.guests ?? [] { pairs.append(("guest", guest.words)) }
        for pods in status.pods ?? [] { pairs.append(("pods", pods.words)) }
        for words in status.proxy?.words ?? [] { pairs.append(("proxy", words)) }
        for port in status.exposed ?? [] { pairs.append(("exposed", port.words)) }
        return rows(pairs)
    }

    private static func services(_ all: [ServiceModel], _ isVerbose: Bool) -> [Row] {
        let shown = all.prefix(isVerbose ? all.count : 5)
        let rest =
            shown.count < all.count
            ? "\(all.count - shown.count) more; run `edgevpn-swift status --verbose`" : nil
        return rows(shown.map { ($0.kind.lowercased(), $0.summary) } + [("", rest)])
    }

    private static func cluster(_ cluster: ClusterModel) -> [Row] {
        let health = cluster.derivedHealth
        let tone: TextLayout.Tone? =
            switch health {
            case .none: nil
            case .healthy: .good
            case .pending, .degraded: .warning
            case .unavailable: .bad
            }
        var details: [String] = []
        if ![.none, .ready, .joined].contains(cluster.phase) {
            details.append(cluster.phase.rawValue)
        }
        if let servers = cluster.servers, let responding = cluster.serversResponding {
            details.append("\(responding) of \(counted(servers, "server")) responding")
        }
        if let agents = cluster.agents, !agents.isEmpty {
            details.append(counted(agents.count, "agent"))
        }
        // Outside a cluster, the details describe the cluster of the other machines.
        let heading = health == .none && !details.isEmpty ? "" : health.rawValue
        let summary = [heading, details.joined(separator: ", ")].filter { !$0.isEmpty }.joined(
            separator: ": ")
        // Findings include the reason, and add a fix.
        let hasReason = (cluster.findings ?? []).isEmpty && cluster.reason?.isEmpty == false
        return [(Cell("cluster"), Cell(summary, tone))]
            + rows([
                ("", hasReason ? cluster.reason : nil),
                ("role", health == .none ? nil : cluster.role),
                ("snapshot", cluster.snapshotAgeSeconds.map { "\(timeSpan(Double($0))) old" }),
                (
                    "backup",
                    cluster.offSiteBackupAgeSeconds.map { "\(timeSpan(Double($0))) old, off-site" }
                ),
            ])
    }

    private static func warnings(_ status: StatusModel) -> [Row] {
        var all: [Row] = findingRows(status.cluster.findings ?? []).map { label, text in
            (Cell(label, label == "note" ? nil : .bad), Cell(text))
        }
        all += (status.node.warnings ?? []).map { (Cell("warning", .warning), Cell($0)) }
        return all + rows((status.host ?? []).filter { !$0.isProblem }.map { ("note", $0.warning) })
    }

    private static func describe(_ dht: DHTModel) -> String {
        guard dht.mode != "off" else { return "off" }
        let role = dht.mode == "public" && !dht.reachable ? ", client only" : ""
        return "\(dht.mode), \(counted(dht.nodesIPv4 + dht.nodesIPv6, "node"))\(role)"
    }
}

/// Returns each finding and its fix as rows of a two-column table.
func findingRows(_ findings: [Finding]) -> [(label: String, text: String)] {
    findings.flatMap { finding in
        [(finding.level == .note ? "note" : "PROBLEM", finding.text), ("", finding.fix)]
    }
}
