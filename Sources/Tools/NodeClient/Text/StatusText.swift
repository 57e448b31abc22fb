import Operations
import ProcessSupport

/// The output of `status`.
package enum StatusText {
    package static func text(_ status: StatusModel) -> String {
        let alive = status.peers.count { $0.state == .alive }
        var rows = [
            ["node", status.node.id],
            ["hostname", status.node.hostname],
            ["ipv4", status.node.ipv4 ?? "not assigned"],
            ["ipv6", status.node.ipv6 ?? "unknown"],
            ["udp port", status.node.port.map(String.init) ?? "unknown"],
            ["version", status.node.version],
            ["peers", "\(status.peers.count) known, \(alive) alive"],
            ["cluster", status.cluster.phase.rawValue],
        ]
        if let mesh = status.mesh { rows.insert(["mesh", mesh.label], at: 0) }
        if let nat = status.node.nat { rows.insert(["nat", nat], at: rows.count - 1) }
        if let seen = status.node.observed?.first {
            rows.insert(["seen at", seen], at: rows.count - 1)
        }
        if let dht = status.dht { rows.insert(["dht", describe(dht)], at: rows.count - 1) }
        if let exit = status.exit { rows.append(["exit", exit.words]) }
        if let families = status.node.exit, !families.isEmpty {
            rows.append(["exit", "advertised to members, " + families.joined(separator: " and ")])
        }
        for route in status.routes ?? [] { rows.append(["route", route.words]) }
        for guest in status.guests ?? [] { rows.append(["guest", guest.words]) }
        for pods in status.pods ?? [] { rows.append(["pods", pods.words]) }
        for words in status.proxy?.words ?? [] { rows.append(["proxy", words]) }
        for port in status.exposed ?? [] { rows.append(["exposed", port.words]) }
        for warning in status.node.warnings ?? [] { rows.append(["warning", warning]) }
        for note in status.host ?? [] where !note.isProblem { rows.append(["note", note.warning]) }
        if let role = status.cluster.role { rows.append(["role", role]) }
        if let founder = status.cluster.founder { rows.append(["founder", founder]) }
        if let age = status.cluster.snapshotAgeSeconds {
            rows.append(["snapshot", "\(describe(seconds: age)) old"])
        }
        // Findings include the reason, and add a fix.
        let findings = status.cluster.findings ?? []
        if findings.isEmpty, let reason = status.cluster.reason, !reason.isEmpty {
            rows.append(["", reason])
        }
        rows += findingRows(findings)
        return table(["", ""], rows).split(separator: "\n").dropFirst().joined(separator: "\n")
    }

    private static func describe(seconds: UInt64) -> String {
        if seconds < 7_200 { return "\(seconds / 60) min" }
        return seconds < 172_800 ? "\(seconds / 3_600) h" : "\(seconds / 86_400) days"
    }

    private static func describe(_ dht: DHTModel) -> String {
        guard dht.mode != "off" else { return "off" }
        let role = dht.mode == "public" && !dht.reachable ? ", client only" : ""
        return "\(dht.mode), \(counted(dht.nodesIPv4 + dht.nodesIPv6, "node"))\(role)"
    }
}

/// Returns each finding and its fix as rows of a two-column table.
func findingRows(_ findings: [FindingModel]) -> [[String]] {
    findings.flatMap { finding in
        [[finding.level == .note ? "note" : "PROBLEM", finding.text], ["", finding.fix]]
    }
}
