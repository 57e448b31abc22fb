import Foundation
import MeshBase
import MeshNode
import NodeClient
import Operations
import Testing

private func peer(_ name: String, _ state: String, _ more: String = "") -> String {
    """
    {"id": "\(name.suffix(8))-0123456789abcdef", "hostname": "\(name)", "ipv4": "10.158.162.197",
     "state": "\(state)"\(more)}
    """
}

private func status(_ peers: [String], cluster: String = #""phase": "none""#) throws -> StatusModel
{
    try model(
        """
        {"node": {"id": "\(String(repeating: "a", count: 64))", "hostname": "alpha",
                  "version": "1", "port": 7001},
         "peers": [\(peers.joined(separator: ","))], "cluster": {\(cluster)}}
        """)
}

@Suite("The text of status, peers, doctor and wait-for")
struct StatusOutputTests {
    private let pipe = TextLayout(isTerminal: false)
    private let terminal = TextLayout(isTerminal: true)
    private let direct =
        #", "path": "direct", "pathState": "active", "rttMs": 153.2, "rttAgeSeconds": 12.7, "#
        + #""lastSeenSeconds": 0.4, "endpoint": "192.0.2.2:7""#
    private let outage = """
        "phase": "joined", "servers": 3, "serversResponding": 1, "findings": [
         {"code": "quorum-lost", "level": "outage", "text": "no quorum", "fix": "start beta"}]
        """

    @Test(
        "status shows the cluster's health, and each machine with its path and the age of figures")
    func overview() throws {
        let peers = [
            peer("gamma", "dead", #", "lastSeenSeconds": 200, "path": "direct", "rttMs": 1"#),
            peer("delta", "alive", #", "pathState": "idle""#), peer("beta", "alive", direct),
            peer("erna", "suspect", #", "path": "direct", "pathState": "probing""#),
        ]
        let model = try status(peers, cluster: outage)
        let lines = rows(StatusText.text(model, pipe))
        #expect(lines.contains("node aaaaaaaa") && !lines.contains("udp port 7001"))
        #expect(lines.contains("cluster unavailable: 1 of 3 servers responding"))
        #expect(
            lines.suffix(4) == [
                "beta 10.158.162.197 alive direct 153 ms (12 s ago) now",
                "delta 10.158.162.197 alive idle - -", "erna 10.158.162.197 suspect probing - -",
                "gamma 10.158.162.197 dead - - 3 min ago",
            ])
        #expect(rows(StatusText.text(model, pipe, isVerbose: true)).contains("udp port 7001"))
    }

    @Test("Machines that left are counted instead of listed, unless all are requested")
    func countsDepartedMachines() throws {
        let left = (1...9).map { peer("job\($0)", "left", #", "lastSeenSeconds": 5"#) }
        let dead = peer("gamma", "dead", #", "lastSeenSeconds": 9000"#)
        let peers = try status(left + [dead, peer("beta", "alive", direct)]).peers
        let lines = rows(PeerListing(pipe).text(peers))
        #expect(lines.count == 4 && lines[2].hasSuffix("gamma 10.158.162.197 dead - seen 2 h ago"))
        #expect(lines.last == "not listed: 9 left; run `edgevpn-swift peers --all`")
        #expect(rows(PeerListing(pipe, showsAll: true).text(peers)).count == 12)
    }

    @Test("status of 500 machines fits a screen and lists the one that failed")
    func largeMesh() throws {
        let peers = (1...499).map { peer("n\($0)", "alive", direct) } + [peer("zeta", "dead")]
        let lines = rows(StatusText.text(try status(peers), pipe))
        #expect(lines.count <= 30 && lines.contains { $0.hasPrefix("zeta ") })
        #expect(lines.last?.hasPrefix("not listed: 485 alive;") == true)
    }

    @Test("Tables fit 80 columns without truncating a hostname", arguments: [4, 15, 18, 21, 63])
    func width(nameLength: Int) throws {
        let name = String(repeating: "x", count: nameLength)
        let model = try status([peer(name, "suspect", direct), peer("beta", "alive", direct)])
        for text in [
            StatusText.text(model, terminal, isVerbose: true),
            PeerListing(terminal, isVerbose: true).text(model.peers),
        ] {
            #expect(text.split(separator: "\n").allSatisfy { $0.count <= 80 }, "\(text)")
            #expect(text.contains(name))
        }
    }

    @Test(
        "Color is used only on a capable terminal without NO_COLOR",
        arguments: [
            (true, ["TERM": "xterm"], true), (true, ["TERM": "xterm", "NO_COLOR": ""], true),
            (true, ["TERM": "xterm", "NO_COLOR": "1"], false), (true, ["TERM": "dumb"], false),
            (false, ["TERM": "xterm"], false),
        ])
    func color(isTerminal: Bool, environment: [String: String], hasColor: Bool) throws {
        let model = try status([peer("beta", "alive", direct)], cluster: outage)
        let text = StatusText.text(
            model, TextLayout(isTerminal: isTerminal, environment: environment))
        #expect(text.contains("\u{1B}") == hasColor)
        #expect(text.replacing(/\e\[\d+m/, with: "") == StatusText.text(model, terminal))
    }

    @Test("doctor lists problems, then notes, then passed checks, and escapes their text")
    func doctor() throws {
        let report = DoctorReport(
            hostname: "alpha",
            findings: [
                Diagnostic(.natNone, .good, "no NAT"),
                Diagnostic(.clusterPending, .note, "v1\u{1B}[2J\nok  forged"),
                Diagnostic(
                    .peersUnreachable, .problem, "no peer",
                    remedy: Remedy(.manual("start \u{202E}one"))),
            ])
        #expect(
            DoctorText.text(report, isVerbose: true, pipe) == #"""
                alpha has 1 problem:
                PROBLEM  paths: no peer
                         start \u{202E}one
                note     cluster: v1\u{1B}[2J\nok  forged
                ok       paths: no NAT
                """#)
    }

    @Test("doctor prints only the findings that need attention, and one line for each step")
    func doctorIsBrief() {
        let remedy = Remedy(.manual("start b; it rejoins")).or(.shell("rm b"), "if it is lost")
        var findings = [
            Diagnostic(.natNone, .good, "no NAT"), Diagnostic(.peerRelayed, .note, "relayed"),
            Diagnostic(.dhtOff, .detail, "off", remedy: remedy),
        ]
        func text() -> String {
            DoctorText.text(DoctorReport(hostname: "a", findings: findings), isVerbose: false, pipe)
        }
        #expect(text() == "a is healthy")
        findings.append(Diagnostic(.tunnelUnproven, .starting, "no packet"))
        #expect(text() == "a is starting:\nstarting  paths: no packet")
        findings[3] = Diagnostic(.noPeers, .waiting, "no peer", remedy: remedy)
        #expect(
            text() == """
                a is waiting for other machines:
                waiting  paths: no peer
                         start b; it rejoins
                         if it is lost, run `rm b`
                """)
    }

    @Test(
        "wait-for reports what keeps a condition from being met",
        arguments: [
            ("peers:1", nil), ("peers:2", "1 peer is reachable"), ("machine:beta", nil),
            ("machine:gamma", "it is a member, but does not respond"), ("cluster", "no quorum"),
            ("machine:web", "no machine with that name has been discovered"),
        ] as [(String, String?)])
    func waitForReportsBlocker(condition: String, obstacle: String?) throws {
        let model = try status([peer("beta", "alive"), peer("gamma", "dead")], cluster: outage)
        #expect(try ConditionWait(condition, timeout: 0).obstacle(in: model) == obstacle)
    }

    @Test("install reports a connection only if most members respond")
    func firstContact() throws {
        func lines(_ states: String...) throws -> [String] {
            let peers = zip(["beta", "gamma", "delta"], states).map { peer($0, $1) }
            return Array(FirstContact.report(try status(peers)).dropFirst())
        }
        #expect(try lines("alive", "alive", "dead") == ["connected to beta and gamma"])
        #expect(try lines("alive", "left") == ["connected to beta"])
        let rejected = try lines("alive", "suspect", "known")
        #expect(rejected.first == "warning: no response from delta and gamma, only from beta")
        #expect(rejected.last?.contains("edgevpn-swift admit aaaaaaaa") == true)
    }

    @Test("wait-for cluster fails at once only on a machine that has left the cluster")
    func waitForWithoutCluster() throws {
        let wait = try ConditionWait("cluster", timeout: 0)
        let model = try status([])
        #expect(try wait.obstacle(in: model)?.contains("has reached no server") == true)
        #expect(
            try wait.obstacle(in: status([], cluster: #""phase": "none", "serversResponding": 1"#))
                == nil)
        let left = try status([], cluster: #""phase": "none", "hasLeft": true"#)
        #expect(throws: (any Error).self) { try wait.obstacle(in: left) }
        #expect(try ConditionWait("peers:1", timeout: 0).obstacle(in: model) != nil)
        for phase in ["refused", "waiting", "claiming", "starting", "joining", "fenced", "alarm"] {
            #expect(try wait.obstacle(in: status([], cluster: #""phase": "\#(phase)""#)) != nil)
        }
    }
}
