import JSONCoding
import HTTPAPI
import HostNetwork
import MeshBase
import NetAddress
import Operations
import Testing

@Suite("Findings about the system resolver") struct ResolverFindingTests {
    private func level(_ resolver: [Diagnostic]) throws -> Diagnostic.Level? {
        let status = """
            {"node": {"id": "1", "hostname": "a", "version": "0.1"},
             "peers": [], "cluster": {"phase": "none"}}
            """
        var details = Diagnosis.NodeDetails()
        details.resolver = resolver
        var diagnosis = Diagnosis(
            status: try decodeJSON(StatusModel.self, from: Array(status.utf8)), details: details)
        diagnosis.names = try decodeJSON(
            [NameModel].self, from: Array(#"[{"name": "a", "addresses": [], "id": "1"}]"#.utf8))
        diagnosis.dnsUpstreams = ["x"]
        return diagnosis.report.findings.first { $0.code == "hostname-unresolved" }?.level
    }

    @Test(
        "resolv.conf is not blamed while the kill switch blocks DNS", arguments: [true, false])
    func killSwitch(isBlocking: Bool) throws {
        let status = """
            {"node": {"id": "1", "hostname": "a", "version": "0.1"},
             "peers": [], "cluster": {"phase": "none"},
             "exit": {"node": "b", "state": "unknown", "families": [],
                      "fallback": "\(isBlocking ? "block" : "direct")"}}
            """
        var diagnosis = Diagnosis(
            status: try decodeJSON(StatusModel.self, from: Array(status.utf8)),
            details: Diagnosis.NodeDetails())
        diagnosis.names = try decodeJSON(
            [NameModel].self, from: Array(#"[{"name": "a", "addresses": [], "id": "1"}]"#.utf8))
        diagnosis.dnsUpstreams = []
        let isBlamed = diagnosis.report.findings.contains { $0.code == "upstreams-missing" }
        #expect(isBlamed == !isBlocking)
    }

    @Test(
        "Docker's names are reported only if another upstream replaces its DNS server",
        arguments: ["127.0.0.11:53", "10.1.0.2:53"])
    func dockerNames(upstream: String) throws {
        let status = """
            {"node": {"id": "1", "hostname": "a", "version": "0.1"},
             "peers": [], "cluster": {"phase": "none"}}
            """
        var details = Diagnosis.NodeDetails()
        details.resolver = [
            Diagnostic(code: "hostname-resolves", level: .good, text: "t", remedy: Remedy())
        ]
        details.unroutedHostServers = [try #require(SocketAddress("127.0.0.11:53"))]
        var diagnosis = Diagnosis(
            status: try decodeJSON(StatusModel.self, from: Array(status.utf8)), details: details)
        diagnosis.names = try decodeJSON(
            [NameModel].self, from: Array(#"[{"name": "a", "addresses": [], "id": "1"}]"#.utf8))
        diagnosis.dnsUpstreams = [upstream]
        let isReported = diagnosis.report.findings.contains { $0.code == "container-names-hidden" }
        #expect(isReported == (upstream != "127.0.0.11:53"))
    }

    @Test(
        "Docker's default bridge is reported under systemd-resolved until Docker lists the node",
        arguments: [
            ("systemd-resolved", "[]", true), ("systemd-resolved", #"["10.1.0.1"]"#, false),
            ("systemd-resolved", "null", false), ("edgevpn", "[]", false),
        ])
    func defaultBridge(owner: String, addresses: String, isReported: Bool) throws {
        let status = """
            {"node": {"id": "1", "hostname": "a", "version": "0.1", "ipv4": "10.1.0.1"},
             "peers": [], "cluster": {"phase": "none"}}
            """
        let report = """
            {"owner": "\(owner)", "path": "p", "nameServers": [], "search": [],
             "hasResolvconf": false, "hasMessageBus": true, "dockerAddresses": \(addresses)}
            """
        var details = Diagnosis.NodeDetails()
        details.resolver = [
            Diagnostic(code: "hostname-resolves", level: .good, text: "t", remedy: Remedy())
        ]
        var diagnosis = Diagnosis(
            status: try decodeJSON(StatusModel.self, from: Array(status.utf8)), details: details)
        let names = #"[{"name": "a", "addresses": ["10.1.0.1"], "id": "1"}]"#
        diagnosis.names = try decodeJSON([NameModel].self, from: Array(names.utf8))
        diagnosis.dnsUpstreams = ["192.0.2.53:53"]
        diagnosis.probes.resolver = try decodeJSON(ResolverReport.self, from: Array(report.utf8))
        let codes = diagnosis.report.findings.map(\.code)
        #expect(codes.contains("docker-without-mesh-names") == isReported)
    }

    @Test("An unresolved mesh name is a problem only if the integration should resolve it")
    func unresolvedName() throws {
        let configured = Diagnostic(
            code: "hostname-resolves", level: .good, text: "t", remedy: Remedy())
        #expect(try level([configured]) == .problem)
        #expect(try level([IntegrationProblem.unasked("t").finding]) == .problem)
        #expect(try level([IntegrationProblem.mountDenied.finding]) == .problem)
        #expect(try level([IntegrationProblem.isolated("t").finding]) != .problem)
        #expect(try level([IntegrationProblem.booting.finding]) != .problem)
        #expect(try level([]) != .problem)
    }
}
