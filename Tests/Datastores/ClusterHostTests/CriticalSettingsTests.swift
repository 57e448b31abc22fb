import ClusterHost
import ClusterModel
import Testing

/// The settings that all servers share are parsed as K3s does, and certified with READY.
@Suite("Critical K3s settings")
struct CriticalSettingsTests {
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
            K3sPlan.criticalSettings(in: k3sConfig([main, later])) == [
                "cluster-cidr: 10.52.0.0/16", "cluster-dns: [10.43.0.10, fd00::10]",
                "disable: [traefik, servicelb]", "flannel-backend: host-gw",
            ])
        #expect(K3sPlan.criticalSettings(in: k3sConfig([])) == [])
    }

    @Test("The flannel backend defaults to host-gw unless the operator's settings prevent it")
    func flannelBackendDefaultsToHostGW() {
        let routing = ["flannel-backend: host-gw"]
        #expect(K3sPlan.bootstrapSettings(in: k3sConfig([]), routesPods: true) == routing)
        #expect(K3sPlan.bootstrapSettings(in: k3sConfig([]), routesPods: false) == [])
        for backend in ["vxlan", "none", "wireguard-native"] {
            let own = "flannel-backend: \(backend)"
            #expect(K3sPlan.bootstrapSettings(in: k3sConfig([own]), routesPods: true) == [own])
        }
        let external = ["flannel-external-ip: true"]
        #expect(K3sPlan.bootstrapSettings(in: k3sConfig(external), routesPods: true) == external)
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
            certified: k3sConfig(settings(founded)), later: k3sConfig(settings(later, domain: "b")))
        #expect(K3sPlan.criticalSettings(in: found) == settings(result))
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
        #expect(K3sPlan.criticalSettings(in: k3sConfig(files)) == (setting.map { [$0] } ?? []))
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
            K3sPlan.mismatchedKeys(
                in: k3sConfig([before, dropIn, after]), certified: k3sConfig(certified)
            ).first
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
        #expect(
            K3sPlan.mismatchedKeys(in: k3sConfig(["disable: traefik"]), certified: k3sConfig([]))
                .first == nil)
        #expect(
            K3sPlan.mismatchedKeys(in: k3sConfig(["disable: servicelb"]), certified: k3sConfig([]))
                .first == "disable")
        #expect(
            K3sPlan.mismatchedKeys(in: k3sConfig([""]), certified: k3sConfig(certified)).first
                == "cluster-cidr")
    }
}
