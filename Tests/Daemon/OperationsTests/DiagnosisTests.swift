import JSONCoding
import AdminLog
import ClusterModel
import Configuration
import HTTPAPI
import HostNetwork
import MeshBase
import MeshNode
import Operations
import ProcessSupport
import Testing

@Suite("Findings about a running node")
struct DiagnosisTests {
    /// - Parameter node: additional JSON members of `node`, each with a leading comma.
    /// - Parameter rest: the same for the status itself.
    private func diagnosis(
        node: String = "", _ rest: String = "", details: Diagnosis.NodeDetails = .init()
    ) throws -> Diagnosis {
        let json = """
            {"node": {"id": "1", "hostname": "a", "version": "0.1"\(node)},
             "peers": [], "cluster": {"phase": "none"}\(rest)}
            """
        return Diagnosis(
            status: try decodeJSON(StatusModel.self, from: Array(json.utf8)), details: details)
    }

    private func finding(_ code: FindingCode, in diagnosis: Diagnosis) throws -> Diagnostic {
        try #require(diagnosis.report.findings.first { $0.has(code) })
    }

    private let ignoredRoute: String =
        #", "routes": [{"network": "192.0.2.0/24", "state": "ignored", "offeredBy": ["b"]}]"#

    @Test("A restricted Service that another load balancer serves is reported")
    func exposedService() throws {
        func codes(_ fields: String) throws -> [String?] {
            let service = #""id": "n/web", "kind": "Service", "names": [], "addresses": []"#
            return try diagnosis(#", "services": [{\#(service), "ports": [], \#(fields)}]"#)
                .report.findings.map(\.code)
        }
        let (other, restricted) = (#""otherAddresses": ["10.1.0.2"]"#, #""restrictsSources": true"#)
        #expect(try codes("\(other), \(restricted)").contains("service-exposed"))
        #expect(try !(codes(other) + codes(restricted)).contains("service-exposed"))
    }

    @Test("Direct and idle paths share one finding, and an idle mesh has no problem")
    func paths() throws {
        var diagnosis = try diagnosis()
        func findings(_ states: [String]) throws -> [String] {
            let peers = states.map {
                #"{"id": "b", "state": "alive", "pathState": "\#($0)""#
                    + ($0 == "idle" ? "}" : #", "path": "direct"}"#)
            }
            diagnosis.status.peers = try decodeJSON(
                [PeerModel].self, from: Array("[\(peers.joined(separator: ","))]".utf8))
            return diagnosis.report.findings.filter { $0.code.hasPrefix("peer") }.map(\.text)
        }
        #expect(try findings(["idle", "idle"]) == ["2 peers are idle"])
        #expect(
            try findings(["active", "active", "idle", "probing"]) == [
                "2 peers are connected directly, 1 peer is idle", "b has not responded",
            ])
    }

    @Test("Dropped multicast DNS is a problem only for a node that has no other way to a peer")
    func droppedMulticast() throws {
        var details = Diagnosis.NodeDetails()
        details.usesLocalDiscovery = true
        details.contact = MeshContact()
        var alone = try diagnosis(details: details)
        alone.probes.multicastBlock = MulticastBlock(
            interfaces: ["eth0"], isTotal: true, commands: [FirewallCommand("nft", lasting: nil)])
        func level(_ edit: (inout Diagnosis) -> Void) -> Diagnostic.Level? {
            var diagnosis = alone
            edit(&diagnosis)
            return diagnosis.report.findings.first { $0.code == "mdns-blocked" }?.level
        }
        let peers = try decodeJSON(
            [PeerModel].self, from: Array(#"[{"id": "b", "state": "alive"}]"#.utf8))
        let levels: [Diagnostic.Level?] = [
            level { _ in }, level { $0.probes.multicastBlock?.isTotal = false },
            level { $0.details.contact?.hasConfiguredPeers = true },
            level { $0.details.usesLocalDiscovery = false }, level { $0.status.peers = peers },
        ]
        #expect(levels == [.problem, .note, .note, nil, nil])
        #expect(try finding(.multicastBlocked, in: alone).fix?.contains("--open-firewall") == true)
    }

    @Test("A paused datastore is not also reported as starting")
    func pausedDatastore() throws {
        var diagnosis = try diagnosis()
        diagnosis.details.warnings = [Diagnostic(.clusterPending, .starting, "starting")]
        #expect(diagnosis.report.findings.contains { $0.has(.clusterPending) })
        diagnosis.details.warnings.append(Diagnostic(.datastorePaused))
        #expect(!diagnosis.report.findings.contains { $0.has(.clusterPending) })
    }

    @Test("Another process on etcd's port is a problem only where etcd should run")
    func occupiedPort() throws {
        var diagnosis = try diagnosis()
        diagnosis.probes.occupiedEtcdPort = 2379
        diagnosis.probes.etcdStopCommand = "systemctl disable --now etcd"
        #expect(!diagnosis.report.findings.contains { $0.has(.datastorePortInUse) })
        diagnosis.details.needsEtcdPorts = true
        #expect(
            try finding(.datastorePortInUse, in: diagnosis).remedy.steps.first?.actions == [
                .shell("systemctl disable --now etcd"), .run(.reload, on: .thisMachine),
            ])
    }

    @Test("A restore is advised on the server that has the newest snapshot")
    func newestSnapshot() throws {
        var diagnosis = try diagnosis()
        let remedy = Remedy(.run(.clusterRestoreSnapshot(nil), on: .thisMachine))
        diagnosis.details.warnings = [Diagnostic(.clusterPending, .problem, "t", remedy: remedy)]
        diagnosis.details.newestSnapshot = "/own.db"
        #expect(try finding(.clusterPending, in: diagnosis).remedy.text.contains("restore /own.db"))
        diagnosis.details.newerSnapshotOn = Remedy.Machine(nil, name: "beta")
        let text = try finding(.clusterPending, in: diagnosis).remedy.text
        #expect(text.contains("restore SNAPSHOT` on beta") && !text.contains("/own.db"))
    }

    @Test("Restarts, options and files are printed as commands that work on this machine")
    func literalCommands() throws {
        var diagnosis = try diagnosis()
        let remedy = Remedy(.configure(.automaticRole, on: .thisMachine))
            .or(.run(.clusterRebuild(backup: nil), on: .thisMachine))
        diagnosis.details.warnings = [Diagnostic(.clusterPending, .problem, "t", remedy: remedy)]
        diagnosis.details.newestBackup = "/state/backups/a b"
        diagnosis.probes.service = .systemd
        #expect(
            try finding(.clusterPending, in: diagnosis).remedy.steps.map(\.action) == [
                .shell(
                    "echo 'role: auto' > /etc/edgevpn/config.d/zz-role.yaml && "
                        + "systemctl restart edgevpn-swift"),
                .run(.clusterRebuild(backup: "/state/backups/a b"), on: .thisMachine),
            ])
        let fix = try finding(.clusterPending, in: diagnosis).fix
        #expect(fix?.contains("`edgevpn-swift cluster restore '/state/backups/a b'`") == true)
    }

    @Test("A rejected route gets advice for its cause", arguments: [false, true])
    func rejectedRoute(isDenied: Bool) throws {
        var details = Diagnosis.NodeDetails()
        details.deniedRoutes = isDenied ? ["192.0.2.0/24"] : []
        let route =
            #", "routes": [{"network": "192.0.2.0/24", "state": "refused", "offeredBy": []}]"#
        let fix = try finding(.routeRejected, in: diagnosis(route, details: details)).fix
        #expect(fix?.contains("access apply") == isDenied)
        for advice in ["contains an endpoint", "--add --accept-routes PREFIX", "narrower subnets"] {
            #expect(fix?.contains(advice) == !isDenied)
        }
    }

    @Test("Advice to extend a list keeps its current values")
    func lists() throws {
        #expect(
            try finding(.routeNotAccepted, in: diagnosis(ignoredRoute)).remedy.steps.map(\.action)
                == [.add("192.0.2.0/24", to: "accept-routes")])
    }

    @Test("Membership findings follow the admin log, and a pending node is not called revoked")
    func membership() throws {
        var trust = TrustModel(meshID: "00", node: "1", root: "r", owner: "r")
        trust.members = [TrustMemberModel(id: "2", hostname: "b")]
        var diagnosis = try diagnosis()
        func levels() -> [String: Diagnostic.Level] {
            diagnosis.trust = trust
            let findings = diagnosis.report.findings.filter { $0.section == "membership" }
            return Dictionary(uniqueKeysWithValues: findings.map { ($0.code, $0.level) })
        }
        #expect(levels() == [:])
        diagnosis.status.cluster.phase = .ready
        (trust.members[0].outdated, trust.members[0].online) = (true, true)
        #expect(levels() == ["token-open": .note, "members-outdated": .problem])
        (trust.tokenOpen, trust.needsRotation, trust.status) = (false, true, .pending)
        diagnosis.details.warnings = [
            Diagnostic(.nodeRevoked, .problem, "excluded"), AdminAlarm.logFull.diagnostic,
        ]
        #expect(
            levels() == [
                "members-outdated": .problem, "secret-not-rotated": .note, "node-pending": .problem,
                "admin-log-full": .problem,
            ])
        #expect(!diagnosis.report.findings.contains { $0.code == "node-revoked" })
    }

    @Test(
        "Advice to join another mesh fits the way the node is run",
        arguments: [
            (ServiceCommands.systemd, "`systemctl start edgevpn-swift`"),
            (.openRC, "`rc-service edgevpn-swift start`"),
            (.manual, "`edgevpn-swift up --token-file FILE`"),
        ])
    func restart(service: ServiceCommands, command: String) throws {
        var diagnosis = try diagnosis()
        diagnosis.details.warnings = [
            Diagnostic(.differentMesh, "w", remedy: Remedy(.changeMesh(neighbor: "b")))
        ]
        diagnosis.probes.service = service
        diagnosis.details.stateDirectory = "/my state"
        let leave = "`edgevpn-swift leave-mesh --state-dir '/my state'`, then run "
        #expect(try finding(.differentMesh, in: diagnosis).fix?.contains(leave + command) == true)
    }

    @Test("A link-local address is not reported as the external address")
    func linkLocal() throws {
        let diagnosis = try diagnosis(
            node: #", "nat": "none", "observed": ["[fe80::1%2]:7", "192.0.2.1:7"]"#,
            """
            , "dht": {"mode": "private", "nodesIPv4": 0, "nodesIPv6": 1, "reachable": true,
                      "observedIPv6": "[fe80::1]:7", "storedItems": 0, "storedPeers": 0}
            """)
        #expect(try finding(.natNone, in: diagnosis).text.hasSuffix("address: 192.0.2.1:7"))
        #expect(!diagnosis.report.findings.contains { $0.text.contains("fe80") })
    }

    @Test("A problem on the host comes first and hides its section's good findings")
    func hostProblem() throws {
        let node = #", "exit": ["IPv4"]"#
        #expect(try finding(.exitAdvertised, in: diagnosis(node: node)).level == .good)
        var failing = try diagnosis(node: node)
        failing.details.warnings = [
            Diagnostic(
                code: "exit-no-default-route", section: "exit", level: .problem, text: "t",
                remedy: Remedy(.manual("f")))
        ]
        let findings = failing.report.findings
        #expect(findings.filter { $0.section == "exit" }.map(\.code) == ["exit-no-default-route"])
        #expect(!findings.drop { $0.level == .problem }.contains { $0.level == .problem })
    }

    @Test(
        "Upstream DNS servers are a problem only if each is unresponsive or refuses every query",
        arguments: [
            ([], FindingCode.upstreamsRespond, Diagnostic.Level.good),
            (["x"], .upstreamsDegraded, .detail), (["x", "y"], .upstreamsDown, .problem),
        ])
    func upstreams(unresponsive: [String], code: FindingCode, level: Diagnostic.Level) throws {
        var diagnosis = try diagnosis()
        diagnosis.names = try decodeJSON(
            [NameModel].self, from: Array(#"[{"name": "a", "addresses": [], "id": "1"}]"#.utf8))
        diagnosis.dnsUpstreams = ["x", "y"]
        let file = """
            {"owner": "nobody", "path": "/etc/resolv.conf", "nameServers": ["x"], "search": [],
             "hasResolvconf": false, "hasMessageBus": false}
            """
        diagnosis.probes.resolver = try decodeJSON(ResolverReport.self, from: Array(file.utf8))
        diagnosis.probes.unresponsiveUpstreams = unresponsive
        #expect(try finding(code, in: diagnosis).level == level)
        diagnosis.probes.unresponsiveUpstreams = Array(unresponsive.dropFirst())
        diagnosis.probes.refusingUpstreams = Array(unresponsive.prefix(1))
        let mixed = try finding(code, in: diagnosis)
        #expect(mixed.level == level)
        #expect(mixed.text.contains("REFUSED") == !unresponsive.isEmpty)
    }

    @Test(
        "A failed installation of resolvconf is reported until resolvconf manages the file",
        arguments: [
            ("edgevpn", true, FindingCode.resolvconfBlocked), ("edgevpn", false, .resolvConf),
            ("resolvconf", true, .resolvConf),
        ])
    func blockedResolvconf(owner: String, isBlocked: Bool, code: FindingCode) throws {
        var diagnosis = try diagnosis()
        let file = """
            {"owner": "\(owner)", "path": "/etc/resolv.conf", "nameServers": ["x"], "search": [],
             "hasResolvconf": true, "hasMessageBus": false, "blockedResolvconf": \(isBlocked)}
            """
        diagnosis.probes.resolver = try decodeJSON(ResolverReport.self, from: Array(file.utf8))
        #expect(try finding(code, in: diagnosis).level == (code == .resolvConf ? .good : .note))
    }

    @Test("A captive portal replaces the finding about an unreachable exit node")
    func captivePortal() throws {
        var diagnosis = try diagnosis(
            """
            , "exit": {"node": "b", "state": "unreached", "families": [], "fallback": "block",
                       "reason": "b does not respond"}
            """)
        diagnosis.details.warnings = [Diagnostic(.exitUnavailable, .problem, "b does not respond")]
        #expect(try finding(.exitUnavailable, in: diagnosis).level == .problem)
        diagnosis.probes.hasCaptivePortal = true
        let codes = diagnosis.report.findings.filter { $0.section == "exit" }.map(\.code)
        #expect(codes == ["captive-portal"])
    }

    @Test("A failed reload is a problem")
    func reload() throws {
        var diagnosis = try diagnosis()
        diagnosis.details.warnings = [Diagnostic(.reloadFailed, .problem, "t")]
        #expect(try finding(.reloadFailed, in: diagnosis).level == .problem)
    }
}
