import Bootstrap
import ClusterModel
import Configuration
import Cryptography
import Kairos
import MeshBase
import MeshNode
import Testing

/// A token in the format of `edgevpn -g -b`, with test keys.
let networkToken = Array(
    """
    otp:
      dht:
        interval: 9223372036854775807
        key: AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA
        length: 43
      crypto:
        interval: 9223372036854775807
        key: BBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBB
        length: 43
    room: CCCCCCCCCCCCCCCCCCCCCCCCCCCCCCCCCCCCCCCCCCC
    rendezvous: DDDDDDDDDDDDDDDDDDDDDDDDDDDDDDDDDDDDDDDDDDD
    mdns: EEEEEEEEEEEEEEEEEEEEEEEEEEEEEEEEEEEEEEEEEEE
    max_message_size: 20971520

    """.utf8
).base64

private func settings(_ texts: String..., hasK3s: Bool = true, hasK0s: Bool = false) throws
    -> KairosSettings
{
    let files = texts.enumerated().map { CloudConfigFile(name: "\($0).yaml", text: $1) }
    return try KairosSettings(
        try CloudConfig(files), on: KairosMachine(hasK3s: hasK3s, hasK0s: hasK0s, hasAgent: true))
}

private func problems(_ texts: String...) -> [String] {
    do throws(ConfigErrors) {
        let files = texts.enumerated().map { CloudConfigFile(name: "\($0).yaml", text: $1) }
        _ = try KairosSettings(
            try CloudConfig(files), on: KairosMachine(hasK3s: true, hasK0s: false, hasAgent: true))
        return []
    } catch {
        return error.problems.map(\.description)
    }
}

extension KairosSettings {
    fileprivate func said(_ option: NodeOption) -> [String]? { options[option]?.values }
}

@Suite("Kairos cloud-configs")
struct CloudConfigTests {
    @Test("A cloud-config can hold an invitation and the owner's key")
    func invitation() throws {
        var random = SeededGenerator(seed: 1)
        let (mesh, key) = try NetworkToken.make(TokenRequest(), random: &random)
        let invitation = mesh.invitation(issuerKey: key, owner: mesh.root)
        var settings = try settings(
            """
            p2p:
              network_token: \(invitation.text)
              vpn:
                env:
                  EDGEVPN_OWNER: \(mesh.root)
            """)
        #expect(settings.said(.owner) == ["\(mesh.root)"] && settings.said(.cluster) == ["k3s"])
        #expect(settings.warnings.isEmpty)
        #expect(settings.token?.text == invitation.text)
        settings.withholdVotes()
        #expect(settings.token?.text == invitation.text)
    }

    @Test("A minimal p2p section selects K3s with two voters and one server")
    func minimalP2PSection() throws {
        let settings = try settings(
            """
            #cloud-config
            hostname: lab-{{ trunc 4 .MachineID }}
            users:
            - name: kairos
              groups: [ "admin" ]
            p2p:
             # in the local network only
             disable_dht: true #Enabled by default
             network_token: "\(networkToken)"
            """)
        let token = try #require(settings.token)
        #expect(token.policy == BootstrapPolicy(voterLimit: 2, servers: 1))
        #expect(
            try NetworkToken(parsing: token.text).hasLocalPolicy, "the provider stores the text")
        #expect(settings.said(.cluster) == ["k3s"] && settings.said(.dht) == ["off"])
        #expect(settings.said(.role) == nil && settings.warnings.isEmpty)
        #expect(settings.plainK3s == nil)
        // Every machine with this edgevpn token derives the same mesh.
        #expect(try EdgevpnToken.token(from: networkToken)?.meshID == token.meshID)
    }

    @Test("master_nodes sets the number of servers and the minimum number of voters")
    func highAvailability() throws {
        let text = "p2p:\n  network_token: \(networkToken)\n  auto:\n    ha:\n      master_nodes: "
        let policy = try settings(text + "2").token?.policy
        #expect(policy == BootstrapPolicy(voterLimit: 3, servers: 3))
        let more = try settings(text + "2\n  minimum_nodes: 5").token?.policy
        #expect(more == BootstrapPolicy(voterLimit: 5, servers: 3))
        #expect(try settings(text + "0").token?.policy?.servers == 1)
        let found = problems(text + "1")
        #expect(found.count == 1 && found[0].hasPrefix("0.yaml:5: p2p.auto.ha.master_nodes: "))
    }

    @Test("Different network IDs derive different meshes from one token")
    func networks() throws {
        let text = "p2p:\n  network_token: \(networkToken)\n  network_id: "
        let usual = try #require(try settings(text + "kairos").token)
        let north = try #require(try settings(text + "north").token)
        #expect(usual.meshID != north.meshID && usual.root != north.root)
        #expect(try settings(text + "north").token?.meshID == north.meshID)
        #expect(try settings(text).token?.meshID == usual.meshID)
    }

    @Test("An edgevpn token in flow style derives the same mesh")
    func flowStyleToken() throws {
        let keys = "ABCDE".map { String(repeating: $0, count: 43) }
        let rest = "length: 43, interval: 9223372036854775807"
        let file = """
            {"otp": {dht: {key: "\(keys[0])", \(rest)}, crypto: {key: \(keys[1]), \(rest)}},
             room: \(keys[2]), rendezvous: \(keys[3]), mdns: \(keys[4]), max_message_size: 20971520}
            """
        let token = try settings("p2p:\n  network_token: \(Array(file.utf8).base64)").token
        #expect(try EdgevpnToken.token(from: networkToken)?.meshID == token?.meshID)
    }

    @Test("An edgevpn token that is cut anywhere is rejected, warned about, or the same mesh")
    func truncatedToken() throws {
        let whole = try EdgevpnToken.token(from: networkToken)?.meshID
        #expect(!EdgevpnToken.isTruncated(networkToken))
        for length in 0..<networkToken.count {
            let text = String(networkToken.prefix(length))
            guard let token = try EdgevpnToken.token(inAnyStyle: text) else { continue }
            #expect(EdgevpnToken.isTruncated(text) == (token.meshID != whole), "\(length)")
        }
        let cut = try settings("p2p:\n  network_token: \(networkToken.prefix(400))\n")
        #expect(cut.warnings.map(\.line) == [2])
    }

    @Test("A native token keeps its policy, and conflicting keys get warnings")
    func nativeTokenKeepsPolicy() throws {
        var request = TokenRequest()
        request.policy = BootstrapPolicy(voterLimit: 5)
        var random = SeededGenerator(seed: 1)
        let own = try NetworkToken.make(request, random: &random).token
        let settings = try settings(
            "p2p:\n  network_token: \(own.text)\n  minimum_nodes: 3\n  network_id: x\n")
        #expect(settings.token?.text == own.text)
        #expect(settings.warnings.map(\.line) == [3, 4])
    }

    @Test(
        "Kairos roles map to server and agent",
        arguments: [
            ("master", "server"), ("worker", "agent"), ("master/ha", "server"), ("''", nil),
            ("none", nil),
        ])
    func roles(_ role: String, _ expected: String?) throws {
        let settings = try settings("p2p:\n  network_token: \(networkToken)\n  role: \(role)")
        #expect(settings.said(.role) == expected.map { [$0] })
    }

    @Test("edgevpn variables override the p2p section, and unsupported ones get warnings")
    func environment() throws {
        let settings = try settings(
            """
            p2p:
              network_token: "\(networkToken)"
              dns: true
              loglevel: warn
              disable_dht: true
              vpn:
                env:
                  DNSFORWARD: "true"
                  DNSCACHESIZE: "200"
                  DNSFORWARDSERVER: "8.8.8.8:53"
                  EDGEVPNDHT: "true"
            """)
        #expect(settings.said(.dnsIntegration) == ["auto"])
        #expect(settings.said(.dnsUpstream) == ["8.8.8.8:53"])
        #expect(settings.said(.dht) == ["public"])
        #expect(settings.options[.dht]?.line == 11)
        #expect(settings.warnings.map(\.description).count == 1)
        #expect(settings.warnings.first?.line == 9)
        let config = try DaemonOptions.resolve(
            {
                var sources = ConfigSources()
                sources.presets = settings.options
                return sources
            }(), machineHostname: "box", datastores: [DatastoreKind("k3s")])
        #expect(config.logLevel == .warning && config.clusterKind.name == "k3s")
    }

    @Test("Proxy variables are kept apart from the options")
    func proxyVariables() throws {
        let variables = "{HTTPS_PROXY: 'http://a:hunter2@p', HTTP_PROXY: p, no_proxy: lan}"
        let settings = try settings(
            "p2p: {network_token: \(networkToken), vpn: {env: \(variables)}}")
        #expect(settings.httpProxy["HTTPS_PROXY"]?.text == "http://a:hunter2@p")
        #expect(settings.httpProxy["no_proxy"]?.text == "lan" && settings.warnings.isEmpty)
        #expect(!"\(settings.options) \(settings.httpProxy)".contains("hunter2"))
    }

    @Test("K3s flags become configuration lines, separately for servers and agents")
    func flags() throws {
        let settings = try settings(
            """
            p2p:
              network_token: "\(networkToken)"
            k3s:
              embedded_registry: true
              env: {HTTPS_PROXY: "http://proxy:3128/it's", K3S_TOKEN: x}
              args:
              - --disable=traefik
              - --disable servicelb
              - --write-kubeconfig-mode
              - "0644"
              - --with-node-id
              - '--kubelet-arg="a=b c"'
              - --debug
              - --flannel-iface=edgevpn0
            k3s-agent:
              enabled: true
              args: [--node-label=a=b]
            kubevip:
              eip: 192.168.1.110
              interface: ens18
            """)
        #expect(
            settings.k3s.settings[.server] == [
                "disable:", "  - 'traefik'", "  - 'servicelb'", "write-kubeconfig-mode: '0644'",
                "kubelet-arg: 'a=b c'", "debug: 'true'", "embedded-registry: 'true'",
                "tls-san: '192.168.1.110'",
            ])
        #expect(settings.k3s.settings[.agent] == ["node-label: 'a=b'"])
        #expect(
            settings.k3s.environment[.server] == [#"HTTPS_PROXY="http://proxy:3128/it's""#])
        // Warnings for the token, two flags that the mesh controls, and kube-vip.
        #expect(Set(settings.warnings.map(\.line)) == [5, 11, 14, 19])
    }

    @Test("Without a mesh or its coordination, K3s gets its settings unchanged")
    func standaloneK3sKeepsSettings() throws {
        let agent = try settings(
            """
            k3s-agent:
              enabled: true
              args:
                - --with-node-id
              env:
                K3S_TOKEN: "secret"
                K3S_URL: https://10.0.0.1:6443
            """)
        #expect(agent.token == nil && agent.plainK3s == .agent && agent.warnings.isEmpty)
        #expect(agent.k3s.settings[.agent] == ["with-node-id: 'true'"])
        #expect(agent.k3s.environment[.agent]?.count == 2)
        let manual = try settings(
            "p2p:\n  network_token: \(networkToken)\n  auto: {enable: false}\nk3s: {enabled: on}")
        #expect(manual.token != nil && manual.token?.policy == nil)
        #expect(manual.said(.cluster) == nil && manual.plainK3s == .server)
        #expect(try settings("hostname: x").plainK3s == nil)
    }

    @Test(
        "Without a mesh, K3s gets the file of --config through its environment",
        arguments: ["--config /oem/k3s.yaml", "--config=/oem/k3s.yaml", "-c /oem/k3s.yaml"])
    func plainConfigFile(flag: String) throws {
        let files = try settings("k3s: {enabled: true, args: [\(flag), --debug]}").k3s
        #expect(files.settings[.server] == ["debug: 'true'"])
        #expect(files.environment[.server] == ["K3S_CONFIG_FILE='/oem/k3s.yaml'"])
        #expect(files.configFiles == [.server: "/oem/k3s.yaml"])
    }

    @Test("The distribution is the enabled one, else the installed one")
    func distributions() throws {
        let text = "p2p: {network_token: \(networkToken)}\n"
        #expect(try settings(text, hasK3s: true, hasK0s: true).said(.cluster) == ["k3s"])
        #expect(try settings(text, hasK3s: false, hasK0s: true).said(.cluster) == ["k0s"])
        let enabled = try settings(text + "k0s: {enabled: true}", hasK3s: true, hasK0s: true)
        #expect(enabled.said(.cluster) == ["k0s"])
        let none = try settings(text, hasK3s: false, hasK0s: false)
        #expect(none.said(.cluster) == nil && none.warnings.count == 1)
    }

    @Test("A recovery boot gets no vote and no cluster")
    func recoveryBootHasNoVoteOrCluster() throws {
        var settings = try settings(
            "p2p:\n  network_token: \(networkToken)\n  role: master\nk3s: {args: [--debug]}")
        #expect(settings.token?.grantsVoters == true)
        settings.withholdVotes()
        #expect(settings.token?.grantsVoters == false)
        #expect(settings.said(.cluster) == nil && settings.said(.role) == nil)
        #expect(settings.k3s == K3sRoleFiles())
    }

    @Test("The k0s sections become arguments and variables, without those that the mesh sets")
    func k0sSections() throws {
        let settings = try settings(
            """
            p2p: {network_token: \(networkToken)}
            k0s:
              env: {HTTPS_PROXY: "http://proxy:3128", K0S_TOKEN: secret}
              args:
              - --disable-components metrics-server --debug
              - --single
              - --config /etc/k0s/mine.yaml
            k0s-worker:
              args:
              - secret
              - --kubelet-extra-args "--max-pods=50 --v=2"
            """, hasK3s: false, hasK0s: true)
        #expect(
            settings.k0s.arguments[.server] == ["--disable-components=metrics-server", "--debug"])
        #expect(settings.k0s.arguments[.agent] == ["--kubelet-extra-args=--max-pods=50 --v=2"])
        #expect(settings.k0s.environment[.server] == ["HTTPS_PROXY='http://proxy:3128'"])
        #expect(settings.warnings.compactMap(\.line).sorted() == [3, 6, 7, 10])
        #expect(!"\(settings.warnings)".contains("secret") && settings.plainK0s == nil)
    }

    @Test("Without a mesh, k0s gets its arguments unchanged")
    func plainK0s() throws {
        let settings = try settings("k0s: {enabled: true, args: [--single, -c /my.yaml]}")
        #expect(settings.plainK0s == .server && settings.warnings.isEmpty)
        #expect(settings.k0s.arguments[.server] == ["--single", "-c", "/my.yaml"])
    }

    @Test(
        "A valid key that has no effect is reported with its line",
        arguments: [
            ("  vpn: {env: {HTTP_PROXY: a}}", "p2p.vpn.env.HTTP_PROXY"),
            ("  vpn: {env: {EDGEVPN_RELAI: a}}", "p2p.vpn.env.EDGEVPN_RELAI"),
            ("  dynamic_roles: true", "p2p.dynamic_roles"),
            ("  auto: {ha: {enable: false, master_nodes: 2}}", "p2p.auto.ha.master_nodes"),
            ("  role: master\n  auto: {enable: false}", "p2p.role"),
            ("k3s: {replace_args: true}", "k3s.replace_args"),
            ("k3s: {replace_env: true, replace_args: false}", "k3s.replace_env"),
            ("k3s: {env: {A.B: c}}", "k3s.env.A.B"),
            ("k3s-agent: {args: [--debug]}", "k3s-agent.args"),
            ("k3s-agent: {enabled: true, embedded_registry: true}", "k3s-agent.embedded_registry"),
            ("k0s: {args: [--debug]}", "k0s.args"),
            ("k3s: {env: {A: b}}\nk0s: {enabled: true}", "k3s.env"),
            ("kubevip: {interface: eth0}", "kubevip.interface"),
            ("kubevip: {eip: 10.0.0.1}\nk0s: {enabled: true}", "kubevip.eip"),
            (
                "stages: {provider-kairos.bootstrap.after.master/ha: []}",
                "stages.provider-kairos.bootstrap.after.master/ha"
            ),
        ])
    func unusedKey(_ text: String, _ path: String) throws {
        let warnings = try settings("p2p:\n  network_token: \(networkToken)\n" + text).warnings
            .map(\.description)
        #expect(warnings.count == 1, "\(warnings)")
        #expect(
            warnings.first?.hasPrefix("0.yaml:3: \(path): has no effect") == true, "\(warnings)")
    }

    @Test("Runnable stages and errors in Kairos' own stages are not reported")
    func stages() throws {
        let stages = """
            stages:
              boot: [{name: a}]
              provider-kairos.bootstrap.after.k3s-ready: []
              provider-kairos.bootstrap.before.master: []
              provider-kairos.bootstrap.after.worker.after: []
            """
        let mesh = "p2p: {network_token: \(networkToken)}\n"
        #expect(try settings(mesh + stages, "stages: {boot: 1, boot: 2}").warnings.isEmpty)
        #expect(try settings("k3s: {enabled: true}\n" + stages).warnings.count == 2)
    }

    @Test(
        "A value that could break out of the environment file is rejected",
        arguments: [#"a\0b"#, #"a\rb"#, #"a\n# edgevpn-swift: end\nb"#])
    func unsafeValue(_ value: String) {
        let found = problems("k3s: {enabled: true, env: {A: \"\(value)\"}}")
        #expect(found.count == 1 && found[0].hasPrefix("0.yaml:1: k3s.env.A: "), "\(found)")
    }

    // MARK: - Several files

    @Test("Later files override earlier ones, following Kairos' merge rules")
    func merging() throws {
        let merged = try settings(
            "p2p:\n  network_token: \(networkToken)\n  dns: true\n  role: master\n"
                + "k3s:\n  args: [--disable=traefik, --debug]\n",
            "p2p:\n  role: worker\n  dns:\nk3s:\n  args: [--debug, --disable=servicelb]\n")
        #expect(merged.said(.role) == ["agent"] && merged.said(.dnsIntegration) == nil)
        #expect(merged.options[.role]?.path == "1.yaml" && merged.options[.role]?.line == 2)
        #expect(
            merged.k3s.settings[.server] == [
                "disable:", "  - 'traefik'", "  - 'servicelb'", "debug: 'true'",
            ])
        let found = problems("p2p:\n  dns: true\n", "p2p:\n  dns: [true]\n")
        #expect(found.count == 1 && found[0].hasPrefix("1.yaml:2: dns is a list"))
    }

    @Test("A value of the wrong type is an error with its line, and an unknown key is a warning")
    func reportsWrongTypesAndUnknownKeys() throws {
        let found = problems(
            """
            p2p:
              dns: maybe
              minimum_nodes: two
              role: boss
              vpn: yes
              network_token: [a]
              auto:
                ha: {master_nodes: -1}
            k3s:
              args: {a: b}
              enabled: 3
            """)
        let expected = [
            "2: p2p.dns is \"maybe\"; use true or false", "3: p2p.minimum_nodes is \"two\"",
            "5: p2p.vpn is a string", "6: p2p.network_token is a list",
            "8: p2p.auto.ha.master_nodes",
            "10: k3s.args is a mapping", "11: k3s.enabled is \"3\"",
        ]
        #expect(found.count == expected.count, "\(found)")
        for text in expected {
            #expect(found.contains { $0.hasPrefix("0.yaml:\(text)") }, "\(text) in \(found)")
        }
        let strange = try settings("p2p:\n  network_tokn: x\n  ha: {master_nodes: 2}\n")
        let warnings = strange.warnings.map(\.description)
        #expect(warnings.count == 2 && warnings[0].contains("did you mean network_token?"))
        #expect(warnings[1].contains("move ha under p2p.auto"))
    }

    @Test(
        "enabled and its deprecated spelling have the same effect, and must agree",
        arguments: ["enabled", "enable"])
    func enabledKeys(key: String) throws {
        let start = "p2p:\n  network_token: \(networkToken)\n  auto: "
        #expect(try settings(start + "{\(key): false}").said(.cluster) == nil)
        let several = try settings(start + "{ha: {\(key): true}}")
        #expect(several.warnings.isEmpty)
        #expect(try several.token?.text == settings(start + "{ha: {master_nodes: 2}}").token?.text)
        #expect(problems(start + "{enabled: true, enable: false}").count == 1)
    }

    @Test(
        "An unknown key that may shape the cluster stops its bootstrap, but not the mesh or a running cluster",
        arguments: [
            "auto: {ha: {replicas: 3}}", "auto: {enabld: false}", "ha: {master_nodes: 2}",
            "rol: worker",
        ])
    func unknownClusterKey(line: String) throws {
        let text = "k3s: {enabled: true}\np2p:\n  network_token: \(networkToken)\n  \(line)"
        let new = try settings(text)
        #expect(new.token != nil && new.said(.cluster) == nil && new.plainK3s == nil)
        #expect(new.warnings.first?.message.contains("no cluster") == true)
        let member = try KairosSettings(
            try CloudConfig([CloudConfigFile(name: "0.yaml", text: text)]),
            on: KairosMachine(hasK3s: true, hasK0s: false, hasAgent: true, hasCluster: true))
        #expect(member.said(.cluster) == ["k3s"])
    }

    @Test("An invalid token is reported with a fix, and is not quoted")
    func invalidTokenReportsFix() throws {
        let found = problems("p2p:\n  network_token: YOUR_TOKEN_GOES_HERE")
        #expect(found.count == 1 && found[0].hasPrefix("0.yaml:2: p2p.network_token: "))
        #expect(found[0].contains("edgevpn-swift -g -b") && !found[0].contains("YOUR_TOKEN"))
        let empty = try settings("p2p:\n  network_token: \"\"")
        #expect(empty.token == nil && empty.warnings.count == 1 && empty.said(.cluster) == nil)
    }

    @Test(
        "A cloud-config needs a header in its first ten lines",
        arguments: [
            ("#cloud-config\np2p:", true), ("## template: jinja\n#cloud-config  \n", true),
            ("\n\n#kairos-config\n", true), ("#node-config", true), ("p2p:\n", false),
            ("# cloud-config\n", false),
            (String(repeating: "#\n", count: 10) + "#cloud-config\n", false),
        ])
    func cloudConfigRequiresHeader(_ text: String, _ isMarked: Bool) {
        #expect(CloudConfigFile(name: "f", text: text).isMarked == isMarked)
    }

    @Test(
        "The boot kind is derived from the kernel command line",
        arguments: [
            ("root=LABEL=COS_ACTIVE", BootKind.installed), ("root=LABEL=COS_PASSIVE x", .installed),
            ("root=LABEL=COS_SYSTEM cos-img/filename=/cOS/recovery.img", .recovery),
            ("root=LABEL=COS_RECOVERY kairos.reset", .recovery),
            ("root=live:CDLABEL=COS_LIVE", .live),
            ("netboot rd.live", .live), ("root=/dev/sda1 quiet", .installed),
            ("live:LABEL=X kairos.ram", .installed), ("rd.immucore.uki", .live),
        ])
    func derivesBootKind(_ line: String, _ expected: BootKind) {
        #expect(BootKind(commandLine: line) == expected)
        #expect(BootKind(commandLine: "rd.immucore.uki", loaderEntry: "recovery") == .recovery)
        #expect(BootKind(commandLine: "rd.immucore.uki", loaderEntry: "activeconf") == .installed)
    }
}
