import JSONCoding
import AdminLog
import Cryptography
import Foundation
import HTTPAPI
import Leases
import MeshBase
import Operations
import Testing

/// Operations on a node without peers.
@Suite("API operations")
struct OperationTests {
    @Test("A DNS record can be published, listed and deleted")
    func records() async throws {
        try await withNode { node in
            let record = #"{"name":"db","type":"A","data":"10.1.0.9","ttl":60}"#
            let made = await node.ask("POST", "/v1/names/records", record)
            #expect(
                made.text
                    == #"[{"data":"10.1.0.9","name":"db","owner":"\#(node.id)","served":true,"#
                    + #""ttl":60,"type":"A"}]"#)
            #expect(await node.ask("GET", "/v1/names/records").text == made.text)
            // A filter that matches no record deletes nothing.
            for path in ["other", "db/AAAA", "db/A/10.1.0.8"] {
                #expect(await node.ask("DELETE", "/v1/names/records/\(path)").status == 404)
            }
            #expect(await node.ask("GET", "/v1/names/records").text == made.text)
            let gone = await node.ask("DELETE", "/v1/names/records/d%62/A/10.1.0.9")
            #expect(gone.text.contains(#""name":"db""#))
            #expect(await node.ask("GET", "/v1/names/records").text == "[]")
        }
    }

    @Test("A guest can be added by its public key, shown and removed")
    func guests() async throws {
        try await withNode { node in
            let key = "i+y+yQL/NjG/mWjhQNJoeNSQ2MoVvF7rkWENQ1xZanI="
            let body = #"{"name":"phone","publicKey":"\#(key)"}"#
            let access = await node.ask("POST", "/v1/guests", body)
            for part in [#""name":"phone""#, #""networks":["10."#, #""ipv4":"10."#] {
                #expect(access.text.contains(part), "\(access.text)")
            }
            #expect(await node.ask("GET", "/v1/guests/phone").text == access.text)
            #expect(await node.ask("GET", "/v1/guests").text.contains(#""name":"phone""#))
            for (body, status) in [
                (body, 400), (#"{"name":"tablet","publicKey":"\#(key)"}"#, 400),
                (#"{"name":"tablet","publicKey":"abc"}"#, 400),
                (#"{"name":"a.b","publicKey":"\#(key)"}"#, 400),
            ] {
                #expect(await node.ask("POST", "/v1/guests", body).status == status, "\(body)")
            }
            #expect(await node.ask("GET", "/v1/guests/phone/nobody").status == 404)
            #expect(await node.ask("DELETE", "/v1/guests/phone").status == 200)
            #expect(await node.ask("DELETE", "/v1/guests/phone").status == 404)
            let exit = await node.ask(
                "POST", "/v1/guests", #"{"name":"phone","publicKey":"\#(key)","allowExit":true}"#)
            #expect(exit.status == 400 && exit.text.contains("--offer-exit"), "\(exit.text)")
            #expect(await node.ask("GET", "/v1/guests").text == "[]")
        }
    }

    @Test("The admin log rejects malformed entries, and entries that no admin signed")
    func adminLog() async throws {
        try await withNode { node in
            let meshID = await node.runtime.status().meshID
            let key = SigningKey(seed: SecretBytes(copying: [UInt8](repeating: 7, count: 32)))
            let entry = try AdminEntry(
                .admit([key.publicKey]), key: key, meshID: meshID, date: WallTime(seconds: 0))
            let fields = #""entriesBase64":"\#(AdminEntry.encode(batch: [entry]).base64)""#
            for (body, status) in [
                ("{}", 400), (#"{"entriesBase64":"AAAA"}"#, 400),
                (#"{\#(fields),"secretBase64":"AAAA"}"#, 400), ("{\(fields)}", 409),
            ] {
                #expect(await node.ask("POST", "/v1/admin-log", body).status == status, "\(body)")
            }
            let imported = await node.ask("POST", "/v1/admin-log/import", "{\(fields)}")
            #expect(imported.text.contains(#""rejected":{"\#(entry.hash)":"#), "\(imported.text)")
            #expect(await node.ask("GET", "/v1/admin-log").text.contains(#""entries":[]"#))
        }
    }

    @Test("Text and binary ledger entries can be written, listed and deleted")
    func entries() async throws {
        try await withNode { node in
            let text = await node.ask("PUT", "/v1/ledger/notes/door", #"{"value":"4711"}"#)
            #expect(
                text.text
                    == #"{"bucket":"notes","key":"door","owner":"\#(node.id)","value":"4711","#
                    + #""version":1}"# || text.text.contains(#""value":"4711""#))
            let bytes = await node.ask("PUT", "/v1/ledger/notes/key", #"{"valueBase64":"/wAB"}"#)
            #expect(bytes.text.contains(#""valueBase64":"/wAB""#))
            #expect(!bytes.text.contains(#""value":"#))
            #expect(await node.ask("GET", "/v1/ledger/notes/door").text == "[\(text.text)]")
            #expect(
                await node.ask("GET", "/v1/ledger/notes").text == "[\(text.text),\(bytes.text)]")
            #expect(await node.ask("GET", "/v1/ledger/other").text == "[]")
            #expect(await node.ask("GET", "/v1/ledger/notes/window").status == 404)
            let watched = await node.ask("GET", "/v1/watch/notes/door?timeoutMs=0").text
            #expect(watched.hasPrefix(#"{"entries":[\#(text.text)],"revision":"#))
            #expect(await node.ask("DELETE", "/v1/ledger/notes/door").text == "{}")
            #expect(await node.ask("DELETE", "/v1/ledger/notes/door").status == 404)
        }
    }

    @Test("A watch returns at the next ledger change")
    func watch() async throws {
        try await withNode { node in
            let first = await node.ask("GET", "/v1/watch?timeoutMs=0")
            let revision = try decodeJSON(LedgerWatchModel.self, from: first.body).revision
            async let next = node.ask("GET", "/v1/watch/notes?after=\(revision)&timeoutMs=60000")
            _ = await node.ask("PUT", "/v1/ledger/notes/door", #"{"value":"4711"}"#)
            let changed = try decodeJSON(LedgerWatchModel.self, from: await next.body)
            #expect(changed.revision != revision && changed.entries.map(\.value) == ["4711"])
        }
    }

    @Test("A rejected request gets the correct status, a message and a fix")
    func rejectedRequestGetsStatusAndFix() async throws {
        try await withNode(names: .off) { node in
            for (request, body, status) in [
                ("POST /v1/cluster", #"{"order":"takeover"}"#, 409),
                ("POST /v1/cluster", #"{"order":"reset"}"#, 400),
                ("POST /v1/cluster", #"{"order":"other"}"#, 400),
                ("POST /v1/cluster/leave", "", 409),
                ("POST /v1/cluster/rejoin", "", 409),
                ("DELETE /v1/cluster/machines/b", "", 503),
                ("POST /v1/cluster/restore", #"{"without":[]}"#, 409),
                ("POST /v1/cluster/upgrade", #"{"file":"/k3s","anyVersion":false}"#, 409),
                ("POST /v1/leases/site", #"{"session":"no digits"}"#, 400),
                ("POST /v1/leases/a%20b", #"{"session":"ab"}"#, 400),
                ("POST /v1/ping", #"{"node":"b"}"#, 404),
                ("POST /v1/ping", #"{"node":"a","timeoutMs":0}"#, 400), ("POST /v1/ping", "", 400),
                ("PUT /v1/ledger/cluster/x", #"{"value":"x"}"#, 409),
                ("PUT /v1/ledger/policy/x", #"{"value":"x"}"#, 409),
                ("PUT /v1/ledger/notes/x", "{}", 400),
                ("PUT /v1/ledger/notes/x", #"{"value":"x","valueBase64":"eA=="}"#, 400),
                ("DELETE /v1/ledger/notes/x", "", 404), ("GET /v1/watch?after=x", "", 400),
                ("GET /v1/watch?timeoutMs=60001", "", 400), ("GET /v1/watch?until=3", "", 400),
                ("POST /v1/withdrawals", #"{"entryBase64":"?"}"#, 400),
                ("POST /v1/withdrawals", #"{"entryBase64":"AAAA"}"#, 400),
                ("POST /v1/names/records", #"{"name":"db","type":"X","data":""}"#, 400),
                ("POST /v1/names/records", #"{"name":"db","type":"A","data":"1","ttl":-1}"#, 400),
                ("GET /v1/names/counters", "", 503),
            ] {
                let words = request.split(separator: " ").map(String.init)
                let answer = await node.ask(words[0], words[1], body)
                #expect(answer.status == status, "\(request) \(body): \(answer.text)")
                let problem = try decodeJSON(ErrorModel.self, from: answer.body)
                #expect(!problem.error.isEmpty && !problem.fix.isEmpty)
            }
        }
    }

    @Test("A node without a cluster reports the phase none")
    func withoutCluster() async throws {
        try await withNode { node in
            let status = try decodeJSON(
                StatusModel.self, from: await node.ask("GET", "/v1/status").body)
            #expect(status.node.id == node.id && status.node.hostname == "a")
            #expect(status.node.version == "0.1" && status.mesh?.id.count == 32)
            #expect(status.cluster.phase == .none && status.cluster.role == "none")
            #expect(await node.ask("GET", "/v1/peers").text == "[]")
            #expect(
                await node.ask("GET", "/v1/cluster/restore").text
                    == #"{"state":"none","steps":[]}"#)
            #expect(
                await node.ask("GET", "/v1/cluster/upkeep").text
                    == #"{"findings":[],"machines":[]}"#)
            let itself = await node.ask("POST", "/v1/ping", #"{"node":"a"}"#)
            #expect(itself.text == #"{"hostname":"a","id":"\#(node.id)","rttMs":0}"#)
            let names = await node.ask("GET", "/v1/names").text
            #expect(names.contains(#""name":"a.mesh.internal""#))
        }
    }

    @Test("Counters are served as JSON and in the Prometheus text format")
    func counters() async throws {
        try await withNode { node in
            let counters = await node.ask("GET", "/v1/names/counters")
            #expect(counters.text.contains(#""queries":0"#))
            for target in ["/metrics", "/v1/metrics"] {
                let metrics = await node.ask("GET", target)
                #expect(metrics.status == 200)
                #expect(metrics.contentType.hasPrefix("text/plain; version=0.0.4"))
                let lines = metrics.text.split(separator: "\n", omittingEmptySubsequences: false)
                #expect(lines.last == "", "every line has an end")
                #expect(lines.contains("edgevpn_dns_queries_total 0"))
                // Each sample has a name, optional labels and one value, and a TYPE line.
                for line in lines.dropLast() where !line.hasPrefix("#") {
                    let words = line.split(separator: " ")
                    #expect(words.count == 2 && UInt64(words[1]) != nil, "\(line)")
                    let name = words[0].prefix { $0 != "{" }
                    #expect(lines.contains { $0.hasPrefix("# TYPE \(name) ") }, "\(line)")
                }
            }
        }
        try await withNode(names: .off) { node in
            let metrics = await node.ask("GET", "/metrics")
            #expect(metrics.text.contains("edgevpn_peers") && !metrics.text.contains("dns"))
        }
    }
}

@Suite("Lost leases")
struct LostLeaseTests {
    @Test("A lost lease keeps the reason text that first-release clients match on")
    func lostLeaseKeepsReasonText() {
        let status = LeaseStatus(phase: .unavailable, cause: .lost)
        #expect(status.text(at: .zero) { "\($0)" } == "the lease is lost")
    }

    private func lease(_ json: String) throws -> LeaseModel {
        try decodeJSON(LeaseModel.self, from: Array(json.utf8))
    }

    @Test("A lost lease is detected by its cause")
    func detectsLostLeaseByCause() throws {
        let present = #"{"state":"unavailable","reason":"gone","cause":"lost"}"#
        #expect(try lease(present).isLost)
        for other in [
            #"{"state":"unavailable","reason":"the lease is lost","cause":"no-cluster"}"#,
            #"{"state":"waiting","reason":"later","cause":"of a later release"}"#,
            #"{"state":"held","reason":"held","number":7,"validMs":1}"#,
        ] {
            #expect(try !lease(other).isLost)
        }
    }
}
