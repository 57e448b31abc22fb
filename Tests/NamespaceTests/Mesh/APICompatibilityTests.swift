import Foundation
import Prerequisites
import Testing

/// Pins the released fields of API responses and `--json` output, so that none is removed.
///
///     n1    n2      172.31.78.1 and .2 on eth0; one is the server of an etcd cluster, one an agent
///       \  /
///      switch
@Suite("API and JSON output compatibility", .serialized, .needsLab) struct APICompatibilityTests {
    /// A request, its expected status and its required response fields. `peers.id` means the field
    /// `id` of the object `peers`, or of its first element if it is a list.
    private struct Route {
        let request: String
        var body = ""
        var status = 200
        let fields: String
    }

    private static let node = "id hostname ipv4 ipv6 port version observed"
    private static let peer =
        "id hostname ipv4 ipv6 state path endpoint rttMs lastHandshakeSeconds rxBytes txBytes suite "
        + "pathReason ways.address ways.rttMs ways.lost"
    private static let cluster =
        "phase generation founder role voters quorum reason members agents leaseVoters "
        + "snapshotAgeSeconds"
    private static let dht = "mode nodesIPv4 nodesIPv6 reachable storedItems storedPeers"
    private static let clusterStatus =
        fields(cluster, of: "cluster")
        + " policy certificates.register certificates.generation certificates.value "
        + "certificates.ballot certificates.signers certificates.certificateBase64 hostnames "
        + "endpoints meshID policyHash explanation.facts explanation.next"
    private static let status =
        [
            fields(node, of: "node"), fields(peer, of: "peers"), fields(cluster, of: "cluster"),
            fields(dht, of: "dht"), "drops sentBytes mesh.name mesh.id",
        ].joined(separator: " ")
    private static let record = "name type data ttl owner served"
    private static let counters =
        "queries streamQueries rejected rateLimited ownAnswers cacheHits staleAnswers "
        + "upstreamQueries hedges prefetches filteredReplies failures dropped upstreams"
    private static let entry = "bucket key owner version value"
    private static let failure = "error fix kind"

    private static func fields(_ names: String, of object: String) -> String {
        names.split(separator: " ").map { "\(object).\($0)" }.joined(separator: " ")
    }

    /// Requested in this order. `OTHER` is the other node's hostname.
    private static let routes = [
        Route(request: "GET /v1/status", fields: status),
        Route(request: "GET /v1/peers", fields: peer),
        Route(
            request: "GET /v1/fleet/all",
            fields: "machines.id machines.hostname machines.local single"),
        Route(request: "GET /v1/scrape-targets", fields: "targets labels.instance"),
        Route(request: "GET /v1/machines/OTHER/v1/status", status: 409, fields: failure),
        Route(request: "GET /v1/cluster", fields: clusterStatus),
        Route(
            request: "POST /v1/cluster", body: #"{"order":"takeover"}"#, status: 409,
            fields: failure),
        Route(
            request: "POST /v1/cluster", body: #"{"order":"reset"}"#, status: 400, fields: failure),
        Route(
            request: "GET /v1/cluster/upkeep",
            fields: "machines.hostname machines.snapshotAgeSeconds findings"),
        Route(request: "POST /v1/cluster/snapshots", fields: "path sizeBytes createdUnixSeconds"),
        Route(request: "GET /v1/cluster/snapshots", fields: "path sizeBytes createdUnixSeconds"),
        Route(request: "GET /v1/cluster/restore", fields: "state steps"),
        Route(
            request: "POST /v1/cluster/restore", body: #"{"snapshot":"/none","without":[]}"#,
            status: 409, fields: failure),
        Route(
            request: "GET /v1/cluster/etcd-client",
            fields: "endpoints caFile certificateFile keyFile hasOtherLocalEtcd"),
        Route(request: "GET /v1/cluster/upgrade", fields: "state steps"),
        Route(
            request: "POST /v1/cluster/upgrade", body: #"{"file":"/k3s","anyVersion":false}"#,
            status: 409, fields: failure),
        Route(request: "DELETE /v1/cluster/machines/nobody", status: 404, fields: failure),
        Route(request: "DELETE /v1/cluster/machines/OTHER", status: 409, fields: failure),
        Route(request: "POST /v1/cluster/leave", status: 409, fields: failure),
        Route(
            request: "POST /v1/leases/site", body: #"{"session":"ab"}"#,
            fields: "state number validMs reason cause voters quorum"),
        Route(
            request: "POST /v1/leases/site", body: #"{"session":"ab","isOver":true}"#,
            fields: "state reason cause"),
        Route(request: "GET /v1/names", fields: "name addresses id"),
        Route(
            request: "POST /v1/names/records", body: #"{"name":"db","type":"A","data":"10.1.0.9"}"#,
            fields: record),
        Route(request: "GET /v1/names/records", fields: record),
        Route(request: "DELETE /v1/names/records/db/A/10.1.0.9", fields: record),
        Route(request: "GET /v1/names/counters", fields: counters),
        Route(
            request: "POST /v1/ping", body: #"{"node":"OTHER"}"#,
            fields: "id hostname rttMs path endpoint"),
        Route(request: "PUT /v1/ledger/notes/door", body: #"{"value":"4711"}"#, fields: entry),
        Route(
            request: "PUT /v1/ledger/notes/key", body: #"{"valueBase64":"/wAB"}"#,
            fields: "bucket key owner version valueBase64"),
        Route(request: "GET /v1/ledger", fields: "bucket key owner version"),
        Route(request: "GET /v1/ledger/notes", fields: entry),
        Route(request: "GET /v1/ledger/notes/door", fields: entry),
        Route(request: "GET /v1/ledger/notes/window", status: 404, fields: failure),
        Route(
            request: "GET /v1/watch/notes/door?timeoutMs=0",
            fields: "revision " + fields(entry, of: "entries")),
        Route(request: "DELETE /v1/ledger/notes/door", fields: ""),
        Route(
            request: "POST /v1/withdrawals", body: #"{"entryBase64":"AAAA"}"#, status: 400,
            fields: failure),
    ]

    /// Each command and the fields that it prints with `--json`.
    private static let commands = [
        ("status", status), ("peers", peer), ("ping OTHER --count 1", "id hostname rttMs path"),
        ("id", "id"), ("doctor", "code section level text"),
        ("cluster status", clusterStatus), ("cluster explain", "facts next"),
        ("cluster env", "endpoints caFile certificateFile keyFile"),
        (
            "dns list",
            "names.name names.addresses names.id records"
        ),
        ("dns add www A 10.1.0.8", record), ("dns rm www", record), ("dns counters", counters),
        ("dns service add _http._tcp 80", record), ("dns service rm _http._tcp", record),
        ("ledger put notes door 4712", entry), ("ledger get notes door", entry),
        ("ledger watch notes door --count 1", "event " + fields(entry, of: "entry")),
        ("ledger delete notes door", "bucket key"),
    ]

    @Test("API responses and --json output keep all released fields")
    func fields() async throws {
        try await withClusterLab(count: 2, policy: ["--nodes", "2", "--servers", "1"]) { cluster in
            try await cluster.start(cluster.nodes)
            let statuses = try await cluster.settle(
                cluster.nodes, servers: 1, agents: 1, within: .seconds(120))
            let server = try #require(statuses.firstIndex { $0.cluster.role == "server" })
            let (asked, other) = (cluster.nodes[server], cluster.nodes[1 - server])
            for route in Self.routes {
                let request = route.request.replacing("OTHER", with: other.name)
                // Some fields appear only a while after startup.
                try await expectFields(route.fields, of: request) {
                    let answer = try await asked.curl(
                        request, body: route.body.replacing("OTHER", with: other.name))
                    #expect(answer.status == route.status, "\(request): \(answer.text)")
                    return answer.text
                }
            }
            let metrics = try await asked.curl("GET /metrics", body: "")
            #expect(metrics.status == 200 && metrics.text.contains("edgevpn_peers{"))
            for (command, fields) in Self.commands {
                let words = command.replacing("OTHER", with: other.name).split(separator: " ")
                try await expectFields(fields, of: command) {
                    try await asked.ask(words.map(String.init) + ["--json"]).output
                }
            }
        }
    }

    /// Repeats the request until all fields are present.
    private func expectFields(
        _ fields: String, of request: String, _ ask: () async throws -> String
    ) async throws {
        var text = ""
        var missing: [Substring] = []
        let end = ContinuousClock.now + waitLimit
        repeat {
            text = try await ask()
            let answer = try? JSONSerialization.jsonObject(
                with: Data(text.utf8), options: .fragmentsAllowed)
            missing = fields.split(separator: " ").filter { !Self.holds(answer, $0[...]) }
            if missing.isEmpty { return }
            try await Task.sleep(for: .milliseconds(500))
        } while ContinuousClock.now < end
        Issue.record("\(request) lacks \(missing.joined(separator: ", ")): \(text)")
    }

    private static func holds(_ value: Any?, _ path: Substring) -> Bool {
        guard !path.isEmpty else { return value != nil }
        if let list = value as? [Any] { return holds(list.first, path) }
        let name = path.prefix { $0 != "." }
        return holds((value as? [String: Any])?[String(name)], path.dropFirst(name.count + 1))
    }
}

extension ClusterNode {
    /// Calls this node's API with curl, as a third-party client would.
    fileprivate func curl(_ request: String, body: String) async throws
        -> (status: Int, text: String)
    {
        let words = request.split(separator: " ").map(String.init)
        let output = try await host.run(
            [
                "curl", "--silent", "--unix-socket", "\(directory)/api", "--request", words[0],
                "--write-out", "\n%{http_code}",
            ] + (body.isEmpty ? [] : ["--data", body]) + ["http://localhost\(words[1])"])
        let lines = output.split(separator: "\n", omittingEmptySubsequences: false)
        return (
            Int(lines.last ?? "") ?? 0, lines.dropLast().joined(separator: "\n")
        )
    }
}
