import JSONCoding
import Foundation
import HTTPAPI
import MeshBase
import MeshNode
import Operations
import Prerequisites
import Testing

@Suite("Prometheus metrics")
struct MetricsTests {
    private static let docs = URL(filePath: projectPath("docs"))

    private static let beta = """
        {"id": "b", "hostname": "beta", "state": "alive", "path": "relay", "pathState": "active",
         "rttMs": 153, "lossRatio": 0.25, "lastSeenSeconds": 1, "lastHandshakeSeconds": 7,
         "rxBytes": 10, "txBytes": 20}
        """

    /// The metrics of a node that has a value for each of them.
    private func metrics(peers: [String] = [beta], responding: Int = 1) throws -> [String] {
        let status = """
            {"node": {"id": "a", "hostname": "alpha", "version": "0.1"},
             "peers": [\(peers.joined(separator: ","))], "drops": {"a b": 1, "a-b": 2},
             "cluster": {"phase": "joined", "servers": 4, "serversResponding": \(responding),
                         "members": ["a", "b", "z"], "agents": [], "snapshotAgeSeconds": 60,
                         "certificateExpiryUnixSeconds": 1900000000},
             "exit": {"node": "beta", "state": "carrying", "families": ["IPv4"], "fallback": "block"}}
            """
        let counters = """
            queries streamQueries rejected rateLimited ownAnswers cacheHits staleAnswers \
            upstreamQueries hedges prefetches filteredReplies failures dropped
            """.split(separator: " ").map { "\"\($0)\": 0" }.joined(separator: ",")
        let text = MetricsText(
            try decodeJSON(StatusModel.self, from: Array(status.utf8)),
            findings: [
                Diagnostic(.peerRelayed, .note, ""), Diagnostic(.peerRelayed, .note, ""),
                Diagnostic(.stateNotSaved, .problem, ""), Diagnostic(.natNone, .good, ""),
            ],
            dns: try decodeJSON(
                NameCountersModel.self, from: Array("{\(counters), \"upstreams\": []}".utf8)))
        return text.text.split(separator: "\n").map(String.init)
    }

    private func names(in text: String) -> Set<String> {
        Set(text.matches(of: /edgevpn_[a-z_]+/).map { String($0.output) })
    }

    @Test("Peers, the cluster, findings, drops and the version have samples")
    func samples() throws {
        let lines = try metrics()
        let expected = """
            edgevpn_build_info{version="0.1"} 1
            edgevpn_peers{state="dead"} 0
            edgevpn_peer_state{peer="beta",state="alive"} 1
            edgevpn_peer_rtt_seconds{peer="beta"} 0.153
            edgevpn_peer_loss_ratio{peer="beta"} 0.25
            edgevpn_peer_relayed{peer="beta"} 1
            edgevpn_peer_sent_bytes_total{peer="beta"} 20
            edgevpn_cluster_phase{phase="joined"} 1
            edgevpn_cluster_certificate_expiry_timestamp_seconds{kind="leaf"} 1900000000
            edgevpn_doctor_problems 1
            edgevpn_doctor_findings{code="peer-relayed",level="note"} 2
            edgevpn_drops_total{reason="a_b"} 3
            edgevpn_drops_total{reason="packet_noRoute"} 0
            """
        for line in expected.split(separator: "\n") { #expect(lines.contains(String(line))) }
        #expect(!lines.contains { $0.contains("nat-none") })
        #expect(try metrics(responding: 2).contains("edgevpn_cluster_has_quorum 0"))
        #expect(try metrics(responding: 3).contains("edgevpn_cluster_has_quorum 1"))
    }

    @Test("A hostname cannot end its label, add a line or reach the terminal")
    func escaping() throws {
        let lines = try metrics(peers: [
            #"{"id": "b", "hostname": "x\"\u0301} 1\n\\\u001b", "state": "dead"}"#
        ])
        #expect(
            lines.contains(
                #"edgevpn_peer_up{peer="x\""# + "\u{301}" + #"} 1\\n\\\\u{1B}"} 0"#), "\(lines)")
    }

    @Test("At most 100 peers have series, servers first, and no series appears twice")
    func cardinality() throws {
        let many = (0..<500).map { #"{"id": "c\#($0)", "state": "alive", "rxBytes": 1}"# }
        let others = [
            #"{"id": "z", "state": "left"}"#, #"{"id": "a1", "state": "left", "rxBytes": 1}"#,
            #"{"id": "b1", "hostname": "c0", "state": "alive", "rxBytes": 1}"#,
        ]
        let lines = try metrics(peers: many + others)
        let up = lines.filter { $0.hasPrefix("edgevpn_peer_up") }
        #expect(up.count == 100 && Set(up).count == 100)
        #expect(up.contains(#"edgevpn_peer_up{peer="z"} 0"#) && !up.contains { $0.contains("a1") })
        #expect(lines.contains("edgevpn_peers_omitted 403"))
    }

    @Test(
        "Every metric that the examples use has a sample",
        arguments: ["alerts.yml", "alerts-test.yml", "grafana-dashboard.json"])
    func examples(file: String) throws {
        let path = Self.docs.appending(path: "examples/monitoring/\(file)")
        let used = names(in: try String(contentsOf: path, encoding: .utf8))
        let served = names(in: try metrics().filter { !$0.hasPrefix("#") }.joined(separator: "\n"))
        #expect(!used.isEmpty && used.subtracting(served) == [])
    }

    @Test("The reference lists exactly the metrics that a node serves")
    func reference() throws {
        let path = Self.docs.appending(path: "reference/metrics.md")
        let listed = names(in: try String(contentsOf: path, encoding: .utf8))
        let served = names(in: try metrics().joined(separator: "\n"))
        // The DNS counters share one row.
        #expect(listed.symmetricDifference(served).filter { !$0.hasPrefix("edgevpn_dns_") } == [])
    }

    @Test("A scrape reports the findings that need no probe, and no others")
    func withoutProbes() async throws {
        try await withNode(names: .off) { node in
            #expect(await node.ask("GET", "/v1/doctor").text.contains("dns-off"))
            let text = await node.ask("GET", "/metrics").text
            #expect(text.contains(#"edgevpn_doctor_findings{code="no-peers",level="note"} 1"#))
            #expect(!text.contains("dns-off") && text.contains("edgevpn_doctor_problems 0"))
        }
    }
}
