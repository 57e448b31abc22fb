import Foundation
import NodeClient
import Operations
import ProcessSupport
import Testing

func model<Model: Decodable>(_ json: String) throws -> Model {
    try JSONDecoder().decode(Model.self, from: Data(json.utf8))
}

/// The lines of a table, with the padding between columns reduced to one space.
func rows(_ text: String) -> [String] {
    text.split(separator: "\n").map { $0.split(separator: " ").joined(separator: " ") }
}

@Suite struct NodeClientTests {
    @Test("The status counts the live peers and rounds the snapshot's age")
    func status() throws {
        let status: StatusModel = try model(
            """
            {"node": {"id": "aa", "hostname": "alpha", "version": "1",
                      "overheadBytesPerDay": 9460000, "uplinkBytesPerDay": 1460000,
                      "metered": true},
             "peers": [{"id": "bb", "state": "alive"}, {"id": "cc", "state": "dead"}],
             "cluster": {"phase": "ready", "snapshotAgeSeconds": 7200}}
            """)
        let lines = rows(StatusText.text(status, TextLayout(isTerminal: false)))
        #expect(lines.contains("ipv4 not assigned"))
        #expect(lines.contains("peers 1 alive, 1 dead"))
        #expect(lines.contains("snapshot 2 h old"))
        #expect(lines.contains("overhead 1.5 MB a day on the uplink, 8.0 MB on the LAN (metered)"))
    }

    @Test("The peer table for scripts has one line per peer, and no escape sequences from peers")
    func peers() throws {
        let peers: [PeerModel] = try model(
            #"[{"id": "bb", "hostname": "be\u001b[2Jta", "state": "alive", "relay": "gamma"}]"#)
        let pipe = TextLayout(isTerminal: false)
        #expect(rows(PeerListing(pipe).text(peers)).count == 2)
        let text = PeerListing(pipe, isVerbose: true).text(peers)
        #expect(text.contains("via gamma") && !text.contains("\u{1B}"))
    }

    @Test("wait-for node waits until the node has started")
    func waitsForStart() throws {
        var status: StatusModel = try model(
            """
            {"node": {"id": "aa", "hostname": "alpha", "version": "1"}, "peers": [],
             "cluster": {"phase": "none"}, "starting": true}
            """)
        let wait = try ConditionWait("node", timeout: 0)
        #expect(try wait.obstacle(in: status) != nil)
        status.starting = nil
        #expect(try wait.obstacle(in: status) == nil)
    }

    @Test("The etcdctl environment quotes paths for a shell")
    func environment() throws {
        let client: EtcdClientModel = try model(
            """
            {"endpoints": ["a", "b"], "caFile": "/it's/ca", "certificateFile": "c", "keyFile": "k",
             "hasOtherLocalEtcd": false}
            """)
        #expect(
            rows(ClusterText.environment(client)).prefix(2) == [
                "export ETCDCTL_ENDPOINTS='a,b'", #"export ETCDCTL_CACERT='/it'\''s/ca'"#,
            ])
    }

    @Test("Record data and service names are escaped for the zone file format")
    func zoneText() {
        #expect(recordText("txt", ["a b", "c"]) == #""a b" c"#)
        #expect(recordText("MX", ["10", "mail"]) == "10 mail")
        #expect(serviceInstance("My v1.2", type: "_http._tcp") == #"My\032v1\.2._http._tcp"#)
    }

    @Test("A condition's kind ignores case, and its argument does not")
    func conditions() throws {
        #expect(try ConditionWait("PEERS:2", timeout: 0).condition == .peers(2))
        #expect(
            try ConditionWait("ledger:A/b/c", timeout: 0).condition
                == .ledger(bucket: "A", key: "b/c"))
    }

    @Test(
        "An incomplete or unknown condition is rejected",
        arguments: ["", "peers:-1", "machine:", "ledger:a", "node:a", "up"])
    func invalidCondition(text: String) {
        #expect(throws: CommandFailure.self) { try ConditionWait(text, timeout: 0) }
    }

    @Test("Following an operation ends with the node's error message")
    func progress() async throws {
        let running: ProgressModel = try model(#"{"state": "running", "steps": []}"#)
        let failure = await #expect(throws: CommandFailure.self) {
            try await ProgressPrinter(isSilent: true).printUntilDone(running, fix: "retry") {
                try model(#"{"state": "failed", "steps": [], "problem": "disk full"}"#)
            }
        }
        #expect(failure?.description == "error: disk full; retry")
    }
}
