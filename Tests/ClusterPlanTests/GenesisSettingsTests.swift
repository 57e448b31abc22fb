import ClusterPlan
import Cryptography
import MeshBase
import Testing

/// The settings that all servers share are parsed as K3s does, and certified with READY.
@Suite("Certified K3s settings")
struct GenesisSettingsTests {
    @Test("Critical settings are merged across files as K3s merges them")
    func criticalSettingsMergeMatchesK3s() {
        let main = """
            # cluster-cidr: 10.9.0.0/16
            cluster-cidr: 10.42.0.0/16
            node-taint:
              - a=b:NoSchedule
            cluster-dns:
              - 10.43.0.10
              - fd00::10
            token: very-secret
            disable: traefik
            """
        let later = """
            cluster-cidr: '10.52.0.0/16'   # for pods
            flannel-backend:   host-gw
            disable+: ["servicelb", traefik]
            service-cidr:
            """
        #expect(
            K3sPlan.criticalSettings(inFiles: [main, later]) == [
                "cluster-cidr: 10.52.0.0/16", "cluster-dns: [10.43.0.10, fd00::10]",
                "disable: [traefik, servicelb]", "flannel-backend: host-gw",
            ])
        #expect(K3sPlan.criticalSettings(inFiles: []) == [])
    }

    @Test("The flannel backend defaults to host-gw unless the operator's settings prevent it")
    func flannelBackendDefaultsToHostGW() {
        let routing = ["flannel-backend: host-gw"]
        #expect(K3sPlan.foundingSettings(inFiles: [], routesPods: true) == routing)
        #expect(K3sPlan.foundingSettings(inFiles: [], routesPods: false) == [])
        for backend in ["vxlan", "none", "wireguard-native"] {
            let own = "flannel-backend: \(backend)"
            #expect(K3sPlan.foundingSettings(inFiles: [own], routesPods: true) == [own])
        }
        let external = ["flannel-external-ip: true"]
        #expect(K3sPlan.foundingSettings(inFiles: external, routesPods: true) == external)
    }

    @Test(
        "The certified flannel backend can change only between vxlan and host-gw",
        arguments: [
            (nil, "host-gw", "host-gw"), ("vxlan", "host-gw", "host-gw"),
            ("host-gw", "vxlan", "vxlan"),
            ("host-gw", nil, "host-gw"), (nil, "none", nil), ("none", "host-gw", "none"),
        ] as [(String?, String?, String?)])
    func flannelBackendChangesAreRestricted(founded: String?, later: String?, result: String?) {
        func settings(_ backend: String?, domain: String = "a") -> [String] {
            ["cluster-domain: \(domain)"] + (backend.map { ["flannel-backend: \($0)"] } ?? [])
        }
        let found = K3sPlan.activeSettings(
            certified: settings(founded), later: settings(later, domain: "b"))
        #expect(found == settings(result))
    }

    /// K3s reads files in order and splits these values at commas (pkg/configfilearg).
    @Test(
        "List values are parsed as K3s parses them",
        arguments: [
            (["disable: traefik,servicelb"], "disable: [traefik, servicelb]"),
            (["disable: [\"traefik, servicelb\"]"], "disable: [traefik, servicelb]"),
            (["disable:\n  - traefik,servicelb"], "disable: [traefik, servicelb]"),
            (["disable: traefik", "disable+: servicelb,traefik"], "disable: [traefik, servicelb]"),
            (["disable: [traefik]  # mine"], "disable: traefik"),
            (["disable: traefik", "disable: []"], nil),
            (["disable: traefik", "disable: []  # everything"], nil),
            (["disable: traefik", "disable:"], nil),
            (["disable: traefik", "disable+: []"], "disable: traefik"),
            (["disable: []"], nil),
            (["cluster-cidr: 10.42.0.0/16,fd42::/56"], "cluster-cidr: [10.42.0.0/16, fd42::/56]"),
            (["flannel-backend: wireguard-native=a,b"], "flannel-backend: wireguard-native=a,b"),
        ])
    func listParsingMatchesK3s(files: [String], setting: String?) {
        #expect(K3sPlan.criticalSettings(inFiles: files) == (setting.map { [$0] } ?? []))
    }

    /// A grant comes from another machine, so it may set only the shared settings.
    @Test(
        "A grant with settings other than the critical keys is rejected",
        arguments: [
            "cluster-init: true", "cluster-cidr: x\ndata-dir: /", "nothing", "cluster-cidr: \u{1}",
            "cluster-cidr: " + String(repeating: "x", count: K3sPlan.settingsLimit),
        ])
    func grantRejectsNonCriticalKeys(text: String) {
        #expect(K3sPlan.settings(granted: text) == nil)
        #expect(K3sPlan.settings(granted: "cluster-cidr: 10.52.0.0/16\n")?.count == 1)
        #expect(K3sPlan.settings(granted: "") == [])
    }

    @Test("A key that differs from the certified settings is reported")
    func reportsSettingsMismatch() {
        let certified = ["cluster-cidr: 10.52.0.0/16", "disable: [servicelb, traefik]"]
        let dropIn = certified.joined(separator: "\n")
        func stray(before: String = "", after: String = "") -> String? {
            K3sPlan.mismatchedKey(inFiles: [before, dropIn, after], certified: certified)
        }
        #expect(stray() == nil)
        #expect(stray(before: "cluster-cidr: 10.9.0.0/16\ndisable: []\nnode-ip: 1.2.3.4") == nil)
        #expect(stray(after: "disable+: [traefik]\ncluster-cidr: \"10.52.0.0/16\"") == nil)
        #expect(stray(before: "flannel-backend: none") == "flannel-backend")
        #expect(stray(after: "cluster-cidr: 10.9.0.0/16") == "cluster-cidr")
        #expect(stray(after: "disable+: metrics-server") == nil)
        #expect(stray(after: "disable: servicelb") == nil)
        #expect(stray(after: "disable: traefik") == "disable")
        #expect(stray(after: "disable: []") == "disable")
        #expect(stray(after: "disable: traefik,servicelb") == nil)
        #expect(K3sPlan.mismatchedKey(inFiles: ["disable: traefik"], certified: []) == nil)
        #expect(K3sPlan.mismatchedKey(inFiles: ["disable: servicelb"], certified: []) == "disable")
        #expect(K3sPlan.mismatchedKey(inFiles: [""], certified: certified) == "cluster-cidr")
    }

    /// The hashes are from another implementation of SHA-256.
    @Test(
        "The settings hash matches the documented format",
        arguments: [
            ("", "040cfd6495184379089a72a93952b7ebeecb0de9fce1334a5dd76f1b7d5436ca"),
            (
                "cluster-cidr: 10.52.0.0/16\ndisable: [servicelb, traefik]\n",
                "79f771e249f2a7cfbcaa7e34fde68bbf18dfcb7412249dc03fc6cc734f9410b6"
            ),
        ])
    func settingsHashFormat(text: String, hash: String) {
        #expect("\(K3sPlan.hash(ofSettings: text))" == hash)
    }

    @Test("Certified facts use the documented encoding")
    func certifiedFactsEncoding() {
        let hash = Bytes32(word0: 1, word1: 2, word2: 3, word3: 4)
        let facts = GenesisFacts(settings: hash)
        #expect(facts.encoded == [1, 32] + hash.bytes)
        #expect(GenesisFacts(certified: facts.encoded) == facts)
        #expect(GenesisFacts().encoded == [] && GenesisFacts(certified: []) == GenesisFacts())
        // Unknown tags and truncated facts are ignored.
        let later: [UInt8] = [0, 1, 9] + facts.encoded + [7, 2, 1, 1]
        #expect(GenesisFacts(certified: later) == facts)
        #expect(GenesisFacts(certified: Array(facts.encoded.dropLast())) == GenesisFacts())
        #expect(GenesisFacts(certified: [1, 2, 3, 4]) == GenesisFacts())
    }

    /// Joiners must match the founder's facts, whichever server issues the grant.
    @Test("The certified facts reach every joiner")
    func certifiedFactsReachEveryJoiner() {
        var mesh = SimulatedMesh(roles: [.auto, .auto, .auto])
        let facts = GenesisFacts(settings: Bytes32(word0: 5, word1: 6, word2: 7, word3: 8))
        mesh.hosts[0].genesis = facts
        mesh.foundByNode0()
        #expect(mesh.readyFacts == facts)
        #expect(mesh.run(for: .seconds(300)) { $0.isComplete(servers: 3, agents: 0) })
        #expect(mesh.hosts[1].facts == facts && mesh.hosts[2].facts == facts)
    }
}
