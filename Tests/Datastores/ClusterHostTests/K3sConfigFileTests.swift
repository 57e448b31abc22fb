import ClusterHost
import ClusterModel
import NetAddress
import Testing

/// Parses and merges K3s configuration files, which must be valid.
func k3sConfig(_ texts: [String]) -> K3sConfig {
    let files = texts.compactMap { try? K3sConfigFile(parsing: $0, path: "f").config }
    #expect(files.count == texts.count, "\(texts)")
    return K3sConfig(merging: files)
}

@Suite("K3s configuration files")
struct K3sConfigFileTests {
    static let styles: [String] = [
        "flannel-backend: none\ndisable:\n- a\n- b\n",
        "  flannel-backend: none\n  disable:\n    - a\n    - b\n",
        "flannel-backend:\n  none\ndisable: [a,\n  b]",
        #"{"flannel-backend":"none","disable":["a","b"]}"#,
        "\u{FEFF}flannel-backend: none\r\ndisable: a,b\r\n",
        "flannel-backend: |\n  none\ndisable: >\n  a,\n  b\n",
        "x: &x [a, b]\ndisable: *x\nflannel-backend: !!str none\n",
        "flannel-backend: vxlan\ndisable+: a\ndisable+: b\nflannel-backend: none\n",
        "---\nflannel-backend: none\ndisable: [a, b]\n---\nflannel-backend: vxlan\n",
        "<<: {cluster-domain: x}\nflannel-backend: none\ndisable: [a, b]\n",
    ]

    @Test(
        "Every YAML style gives the same settings, also in the copy for a reset", arguments: styles)
    func stylesAreEquivalent(text: String) throws {
        for text in [text, try K3sConfigFile(parsing: text, path: "f").textWithoutServer] {
            let lines = K3sPlan.bootstrapSettings(in: k3sConfig([text]), routesPods: true)
            #expect(lines == ["disable: [a, b]", "flannel-backend: none"])
        }
    }

    @Test("A cloud-config's settings are added to a role file in any style", arguments: styles)
    func appendsToAnyStyle(text: String) throws {
        let scratch = ScratchDirectory()
        write(scratch.path + "/config.server.yaml", text)
        try K3sRoleSettings(directory: scratch.path).store(.server, settings: ["debug: 'true'"])
        let config = k3sConfig([run(["/bin/cat", scratch.path + "/config.server.yaml"]).output])
        #expect(config["debug"] == ["true"] && config["disable"] == ["a", "b"])
    }

    @Test("Booleans are compared by value", arguments: ["yes", "On", "TRUE", "'True'", "1"])
    func booleanSpellings(word: String) {
        let config = k3sConfig(["secrets-encryption: \(word)\nflannel-external-ip: no"])
        let certified = k3sConfig(["secrets-encryption: true"])
        #expect(K3sPlan.mismatchedKeys(in: config, certified: certified).isEmpty)
        #expect(
            K3sPlan.mismatchedKeys(in: config, certified: k3sConfig([])) == ["secrets-encryption"])
    }

    @Test("Values that need quotes keep their meaning in the certified settings")
    func quotesCertifiedValues() {
        let config = k3sConfig(["cluster-dns: 'fd00::,::1'\ncluster-domain: 'a #b'"])
        let certified = k3sConfig(K3sPlan.criticalSettings(in: config))
        #expect(K3sPlan.mismatchedKeys(in: config, certified: certified).isEmpty)
    }

    @Test(
        "An invalid file is reported with its line and without its values",
        arguments: ["token: 'hunter2", "token: *hunter2", "hunter2", "- hunter2"])
    func reportsInvalidFile(text: String) throws {
        let error = try #require(throws: HostFailure.self) {
            _ = try K3sConfigFile(parsing: "# a\n" + text, path: "f")
        }
        #expect("\(error)".hasPrefix("f:2: ") && !"\(error)".contains("hunter2"))
    }

    @Test("The copy for a reset loses only the top-level keys that select a cluster")
    func removesServer() throws {
        let text =
            #"{"server": "x", a: ["server: y"], cluster-init: true, b: 0644, c: "/d #1", e: []}"#
        let copy = try K3sConfigFile(parsing: text, path: "f").textWithoutServer
        #expect(copy == "a:\n- 'server: y'\nb: 0644\nc: '/d #1'\ne: []\n")
    }

    @Test("Server-only keys are detected in every YAML spelling")
    func detectsServerOnlyKeys() {
        let files = [
            "disable:\n  - traefik\n\"etcd-s3\": true\nnode-label: [a=b]\n# cluster-dns: x\n",
            "tls-san+: x\nkubelet-arg: [a]\ndisable-apiserver-lb: true\nwrite-kubeconfig-mode:\n",
        ]
        #expect(
            K3sPlan.serverOnlyKeys(in: k3sConfig(files))
                == ["disable", "etcd-s3", "tls-san", "write-kubeconfig-mode"])
        let recent = ["node-registration-restrictions", "servicelb-blocked-ports"]
        #expect(K3sPlan.serverOnlyKeys(in: k3sConfig(recent.map { "\($0): a\n" })) == recent)
    }

    @Test("A cluster configuration round-trips through its file")
    func clusterConfigRoundTrips() {
        let config = K3sClusterConfig(
            k3sConfig([
                "cluster-cidr: 10.42.0.0/16,fd00:42::/56\nsupervisor-metrics: true\n"
            ]))
        #expect(config.usesIPv6 && config.supervisorMetrics == true)
        #expect(config.serviceNetworks.map(\.description) == ["10.43.0.0/16"])
        #expect(K3sClusterConfig(k3sConfig([config.text])) == config)
    }
}
