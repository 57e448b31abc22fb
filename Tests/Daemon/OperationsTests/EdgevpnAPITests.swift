import Foundation
import HTTPAPI
import Testing

@Suite("edgevpn's API paths")
struct EdgevpnAPITests {
    private let announcing: String = #"{"State":"Announcing"}"#

    private func fields(_ response: APIResponse) throws -> [[String]] {
        let json = try JSONSerialization.jsonObject(with: Data(response.body))
        let objects = try #require((json as? [Any] ?? [json]) as? [[String: Any]])
        return objects.map { $0.keys.sorted() }
    }

    @Test("Lists have edgevpn's fields")
    func listsHaveEdgevpnFields() async throws {
        try await withNode { node in
            for bucket in ["users", "services", "files"] {
                #expect(await node.ask("GET", "/api/\(bucket)").text == "[]")
                #expect(await node.ask("PUT", "/api/ledger/\(bucket)/web/1").text == announcing)
            }
            let record = #"{"name":"wiki._http._tcp","type":"SRV","data":"0 0 80 a"}"#
            #expect(await node.ask("POST", "/v1/names/records", record).status == 200)
            for (path, count, names) in [
                (
                    "summary", 1,
                    "BlockChain Files Machines NodeID OnChainNodes Peers Services Users"
                ),
                ("nodes", 1, "ID Online"), ("peerstore", 1, "ID Online"),
                ("users", 1, "PeerID Timestamp"), ("services", 2, "Name PeerID"),
                ("files", 1, "Name PeerID"), ("dns", 1, "Records Regex"),
            ] {
                let found = try fields(await node.ask("GET", "/api/\(path)"))
                #expect(
                    found.map { $0.joined(separator: " ") } == Array(repeating: names, count: count)
                )
            }
            let summary = await node.ask("GET", "/api/summary").text
            #expect(summary.contains(#""Services":2"#) && summary.contains(node.id))
        }
    }

    @Test("A ledger value is read as a string that contains JSON, and deleting is idempotent")
    func ledger() async throws {
        try await withNode { node in
            #expect(await node.ask("GET", "/api/ledger/app").text == "null")
            #expect(await node.ask("GET", "/api/ledger/app/a").text == #""""#)
            for key in ["a", "b"] {
                #expect(await node.ask("PUT", "/api/ledger/app/\(key)/ImhpIg==").text == announcing)
            }
            #expect(await node.ask("GET", "/api/ledger/app/a").text == #""\"ImhpIg==\"""#)
            #expect(await node.ask("GET", "/v1/ledger/app/a").text.contains(#""value":"ImhpIg==""#))
            for _ in 0..<2 {
                #expect(await node.ask("DELETE", "/api/ledger/app/a").text == announcing)
            }
            let all = await node.ask("GET", "/api/ledger").text
            #expect(all.contains(#""app":{"b":"\"ImhpIg==\""}"#) && !all.contains("members"))
            #expect(await node.ask("DELETE", "/api/ledger/app").text == announcing)
            #expect(await node.ask("GET", "/api/ledger/app").text == "null")
            for target in ["machines/self/x", "policy/a/x", "dns/a/x"] {
                #expect(await node.ask("PUT", "/api/ledger/\(target)").status == 409)
            }
            #expect(await node.ask("DELETE", "/api/ledger/machines").status == 409)
        }
    }

    @Test("A DNS announcement replaces the pattern's records, and an invalid one changes nothing")
    func dns() async throws {
        try await withNode { node in
            for body in [
                #"{"regex":"^web$","records":{"A":"10.1.0.7","TXT":"old"}}"#,
                #"{"Regex":"^web\\.mesh\\.internal\\.$","Records":{"A":"10.1.0.8"}}"#,
            ] {
                #expect(await node.ask("POST", "/api/dns", body).text == announcing)
            }
            for records in [
                "{}", #"{"A":"10.1.0.9","MX":"x"}"#, #"{"WHAT":"1"}"#,
                #"{"A":"10.1.0.9","CNAME":"a"}"#,
            ] {
                let body = #"{"Regex":"^web$","Records":\#(records)}"#
                #expect(await node.ask("POST", "/api/dns", body).status == 400, "\(records)")
            }
            #expect(
                await node.ask("GET", "/api/dns").text
                    == #"[{"Records":{"A":"10.1.0.8"},"Regex":"^web$"}]"#)
            #expect(
                await node.ask("GET", "/api/ledger/dns").text
                    == #"{"^web$":"{\"1\":\"10.1.0.8\"}"}"#)
            #expect(await node.ask("GET", "/v1/names/records").text.contains(#""served":true"#))
            #expect(await node.ask("DELETE", "/api/ledger/dns/%5Eweb$").text == announcing)
            #expect(await node.ask("GET", "/api/dns").text == "[]")
        }
    }
}
