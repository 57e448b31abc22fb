import ClusterModel
import Configuration
import NetAddress
import Testing

@Suite("The configuration of up")
struct DaemonOptionsTests {
    @Test("DNS upstreams and routes are parsed with their transport and TLS name")
    func parsesDNSUpstreamsAndRoutes() throws {
        let flags: [NodeOption: [String]] = [
            .dnsUpstream: ["9.9.9.9", "tls://9.9.9.9#dns.quad9.net", "tls://[2620:fe::fe]:8853"],
            .dnsRoute: ["Cluster.Local=10.43.0.10", "corp.example=tls://10.0.0.1"],
            .dnsIntegration: ["auto"], .dnsQueryLog: ["true"],
        ]
        let config = try DaemonOptions.resolve(
            ConfigSources(environment: [:], flags: flags), machineHostname: "box",
            datastores: datastores)
        let upstreams = try #require(config.dnsUpstreams)
        #expect(upstreams.map(\.tlsName) == [nil, "dns.quad9.net", ""])
        #expect(
            upstreams.map(\.address.description) == [
                "9.9.9.9:53", "9.9.9.9:853", "[2620:fe::fe]:8853",
            ])
        #expect(config.dnsRoutes.map(\.suffix) == ["cluster.local", "corp.example"])
        #expect(config.dnsRoutes.map(\.upstream.tlsName) == [nil, ""])
        #expect(config.dnsIntegration == .auto && config.logsDNSQueries)
    }

    @Test("A visitor takes no cluster role")
    func visitor() {
        let errors = problems(flags: [.visitor: ["true"], .cluster: ["k3s"]])
        #expect(errors.count { $0.contains("a visitor cannot") } == 1)
    }

    @Test("ephemeral is read from every source, and excludes every cluster role")
    func ephemeral() throws {
        #expect(try !resolve().isEphemeral && resolve(file: "ephemeral: true").isEphemeral)
        #expect(try resolve(environment: ["EDGEVPN_EPHEMERAL": "1"]).isEphemeral)
        for role in ["auto", "server", "agent", "none"] {
            let errors = problems(flags: [.ephemeral: ["true"], .cluster: ["k3s"], .role: [role]])
            #expect(errors.count { $0.contains("an ephemeral node") } == (role == "none" ? 0 : 1))
        }
    }

    @Test("owner takes a whole public key, and `set` cannot store it")
    func owner() throws {
        let key = String(repeating: "ab", count: 32)
        #expect(try resolve(file: "owner: \(key)").owner?.description == key)
        #expect(problems(flags: [.owner: ["abababab"]]).first?.contains("64 hex digits") == true)
        #expect(!NodeOption.owner.isSettable)
    }

    @Test("Proxy, forward and serve options are validated and require --interface none")
    func proxyOptionsRequireNoInterface() throws {
        let config = try resolve(
            file:
                "interface: none\nproxy: 1080\nforward: [\"8080:anna:80\", \"[::1]:22:[fd00::7]:2222\"]\n"
                + "serve: [80, 8443]\n")
        #expect(config.proxy.address?.description == "127.0.0.1:1080")
        #expect(
            config.proxy.forwards.map(\.description) == [
                "127.0.0.1:8080 to anna:80", "[::1]:22 to [fd00::7]:2222",
            ])
        #expect(config.proxy.servedPorts == [80, 8443] && config.proxy.isWanted)
        #expect(try !resolve(flags: [.proxy: ["off"]]).proxy.isWanted)

        for wrong in ["8080", "anna:80", "8080:anna", "x:anna:80", "8080::80", "8080:anna:0"] {
            let found = problems(flags: [.interface: ["none"], .forward: [wrong]])
            #expect(found.count == 1 && found.first?.hasPrefix("--forward: ") == true, "\(wrong)")
        }
        let open: [NodeOption: [String]] = [.interface: ["none"], .proxy: ["0.0.0.0:1080"]]
        #expect(problems(flags: open).first?.contains("--proxy-login") == true)
        let guarded = open.merging([.proxyLogin: ["/run/login"]]) { $1 }
        #expect(problems(flags: guarded).isEmpty)
        #expect(problems(flags: [.proxy: ["1080"], .serve: ["80"]]).count == 2)
        #expect(problems(flags: [.proxyLogin: ["/run/login"]]).count == 1)
    }

    @Test("Advertised routes, accepted routes and their DNS servers are parsed")
    func parsesRouteOptions() throws {
        let usual = try resolve()
        #expect(usual.offeredNetworks == [] && usual.acceptedNetworks == [])
        #expect(usual.masqueradesRoutes)
        let file = "route: [192.168.7.0/24, 'fd07::/64']\naccept-routes: yes\n"
        let config = try resolve(file: file, environment: ["EDGEVPN_ROUTE_MASQUERADE": "off"])
        #expect(config.offeredNetworks.map(\.description) == ["192.168.7.0/24", "fd07::/64"])
        #expect(config.acceptedNetworks.map(\.length) == [0, 0])
        #expect(!config.masqueradesRoutes)
        let named = try resolve(
            file: file + "route-dns: [Home.lan=192.168.7.1, 'a.b=[fd07::1]:5300']")
        #expect(
            named.networkResolvers.map { "\($0.suffix) \($0.server)" } == [
                "home.lan 192.168.7.1:53", "a.b [fd07::1]:5300",
            ])
        let blocks = try resolve(environment: ["EDGEVPN_ACCEPT_ROUTES": "10.0.0.0/8,172.20.0.0/16"])
        #expect(blocks.acceptedNetworks.map(\.description) == ["10.0.0.0/8", "172.20.0.0/16"])
        #expect(try resolve(file: file, flags: [.acceptRoutes: ["off"]]).acceptedNetworks == [])
    }

    @Test("Exit node options are off by default and can be set")
    func exitNodeOptionsAreOptIn() throws {
        let usual = try resolve()
        #expect(!usual.offersExit && usual.exitNode == nil && usual.exitFallback == .block)
        #expect(try resolve(environment: ["EDGEVPN_OFFER_EXIT": "on"]).offersExit)
        let file = "exit-node: rita\nexit-fallback: direct\n"
        let config = try resolve(file: file)
        #expect(config.exitNode == "rita" && config.exitFallback == .direct)
        let off = try resolve(file: "exit-node: rita\n", flags: [.exitNode: ["off"]])
        #expect(off.exitNode == nil)
        #expect(try resolve(file: "exit-node: no\n").exitNode == nil)
    }

    @Test(
        "Invalid route and exit node options are rejected",
        arguments: [
            ([.offerExit: ["true"], .exitNode: ["rita"]], "cannot both use and be"),
            ([.exitFallback: ["direct"]], "requires an exit node"),
            ([.exitNode: ["rita"], .exitFallback: ["open"]], "block or direct"),
            ([.exitNode: ["rita"], .interface: ["none"]], "requires a mesh interface"),
            ([.route: ["0.0.0.0/0"]], "not a default route"),
            ([.route: ["127.0.0.0/8"]], "127.0.0.0/8"),
            ([.acceptRoutes: ["some"]], "off, all or prefixes"),
            ([.acceptRoutes: ["off", "10.0.0.0/8"]], "off cannot be combined"),
            ([.route: ["10.9.0.0/16"], .interface: ["none"]], "requires a mesh interface"),
            ([.route: (0..<17).map { "10.9.\($0).0/24" }], "advertised subnets (17)"),
            ([.routeDNS: ["home.lan=192.168.7.1"]], "192.168.7.1 is not in a subnet"),
            ([.routeDNS: ["home.lan"], .route: ["192.168.7.0/24"]], "SUFFIX=ADDRESS"),
            (
                [
                    .route: ["192.168.7.0/24"],
                    .routeDNS: (0..<20).map { "site\($0).home.lan=192.168.7.1" },
                ], "suffixes are too large"
            ),
        ] as [([NodeOption: [String]], String)])
    func rejectsInvalidRouteOptions(flags: [NodeOption: [String]], problem: String) {
        let found = problems(flags: flags)
        #expect(found.count == 1 && found[0].contains(problem), "\(found)")
    }

    @Test("--dns-client accepts containers, subnets and none")
    func parsesDNSClients() throws {
        #expect(try resolve().dnsClients == .usual)
        let file = "dns-client: [containers, 192.168.7.0/24, 'fd07::/64']"
        let some = try resolve(file: file).dnsClients
        #expect(some.includesContainers)
        #expect(some.networks.map(\.description) == ["192.168.7.0/24", "fd07::/64"])
        let one = try resolve(file: file, flags: [.dnsClient: ["10.9.0.5"]]).dnsClients
        #expect(!one.includesContainers && one.networks.map(\.description) == ["10.9.0.5/32"])
        let nobody = try resolve(environment: ["EDGEVPN_DNS_CLIENT": "none"]).dnsClients
        #expect(!nobody.includesContainers && nobody.networks.isEmpty)
    }

    /// An open resolver can be used for amplification attacks.
    @Test(
        "--dns-client rejects a default route, and none combined with other values",
        arguments: [["0.0.0.0/0"], ["containers", "::/0"], ["none", "containers"]])
    func rejectsInvalidDNSClients(_ values: [String]) {
        let found = problems(flags: [.dnsClient: values])
        #expect(found.count == 1 && found.first?.hasPrefix("--dns-client: ") == true)
    }

    @Test("--packet-cipher accepts library names and auto")
    func parsesPacketCipher() throws {
        #expect(try resolve().cipherLibrary == nil)
        #expect(try resolve(flags: [.packetCipher: ["auto"]]).cipherLibrary == nil)
        #expect(try resolve(file: "packet-cipher: BoringSSL").cipherLibrary == .boringSSL)
        #expect(
            try resolve(environment: ["EDGEVPN_PACKET_CIPHER": "ipsec-mb"]).cipherLibrary
                == .ipsecMB)
    }

    @Test("The defaults apply when no option is set")
    func defaultsApplyWithoutOptions() throws {
        let config = try resolve()
        #expect(config.interfaceName == "edgevpn0")
        #expect(config.api == .unix(path: "/run/edgevpn/api.sock"))
        #expect(config.dns == .overlay && config.dnsIntegration == nil)
        #expect(config.clusterKind == .none && config.clusterRole == .auto)
        #expect(config.hostname == "box" && config.usesLocalDiscovery && config.peers.isEmpty)
        #expect(config.listenPort == nil && config.token == nil && config.stateDirectory == nil)
    }

    @Test("Flags override the environment, which overrides the file")
    func optionSourcePrecedence() throws {
        let file = "interface: file0\nhostname: fromfile\nlisten: 1000\n"
        let environment = ["EDGEVPN_INTERFACE": "env0", "EDGEVPN_HOSTNAME": "fromenv"]
        let config = try resolve(
            file: file, environment: environment, flags: [.interface: ["flag0"]])
        #expect(config.interfaceName == "flag0")
        #expect(config.hostname == "fromenv")
        #expect(config.listenPort == 1_000)
    }

    @Test("A token and a token file override each other by source precedence")
    func tokenAndTokenFilePrecedence() throws {
        let first = try resolve(
            environment: ["EDGEVPNTOKEN": "t"], flags: [.tokenFile: ["/token"]])
        #expect(first.token == nil && first.tokenFile == "/token")
        let second = try resolve(file: "token-file: /token", environment: ["EDGEVPN_TOKEN": "t"])
        #expect(second.token?.text == "t" && second.tokenFile == nil)
        #expect(problems(flags: [.token: ["t"], .tokenFile: ["/token"]]).count == 1)
    }

    @Test("edgevpn's environment variables are accepted as aliases")
    func acceptsEdgevpnVariableAliases() throws {
        let config = try resolve(environment: [
            "EDGEVPNTOKEN": "secret", "IFACE": "vpn1", "DNSADDRESS": "127.0.0.1:53",
            "APILISTEN": "unix:///run/x.sock", "EDGEVPNLOGLEVEL": "debug", "EDGEVPNDHT": "false",
            "EDGEVPNMDNS": "false", "PATH": "/bin", "API": "true",
        ])
        #expect(config.token?.text == "secret" && config.interfaceName == "vpn1")
        #expect(config.dns == .address(SocketAddress(ip: .v4(0x7F00_0001), port: 53)))
        #expect(config.api == .unix(path: "/run/x.sock") && config.logLevel == .debug)
        #expect(!config.usesLocalDiscovery)
    }

    @Test("A list from a higher-precedence source replaces the whole list")
    func overrideReplacesWholeList() throws {
        let file = """
            peer:
              - a.example:1   # the first
              - "[fd00::1]:2"
            dns-upstream: [9.9.9.9, '[2620:fe::fe]:5353']
            """
        let config = try resolve(file: file)
        #expect(config.peers.map(\.description) == ["a.example:1", "[fd00::1]:2"])
        #expect(
            config.dnsUpstreams?.map(\.address.description) == ["9.9.9.9:53", "[2620:fe::fe]:5353"])
        let flags = try resolve(file: file, flags: [.peer: ["10.0.0.1:7"]])
        #expect(flags.peers == [HostAndPort(host: "10.0.0.1", port: 7)])
        let environment = try resolve(environment: ["EDGEVPN_PEER": "a:1,b:2 c:3"])
        #expect(environment.peers.map(\.port) == [1, 2, 3])
    }

    @Test("--address accepts an optional prefix length")
    func addressAcceptsPrefixLength() throws {
        let long = try resolve(environment: ["ADDRESS": "10.1.0.5/24"])
        #expect(long.fixedIPv4 == .v4(0x0A01_0005) && long.addressLength == 24)
        let short = try resolve(flags: [.address: ["10.1.0.5"]])
        #expect(short.fixedIPv4 == .v4(0x0A01_0005) && short.addressLength == nil)
    }

    @Test("none and off disable features")
    func noneAndOffDisableFeatures() throws {
        let config = try resolve(flags: [
            .interface: ["none"], .api: ["off"], .dns: ["off"], .mdns: ["false"], .dht: ["off"],
            .relay: ["off"], .shards: ["1"], .dnsIntegration: ["off"], .initSystem: ["supervise"],
        ])
        #expect(config.interfaceName == nil && config.api == nil && config.dns == .off)
    }

    @Test(
        "An invalid value is rejected with the option's name",
        arguments: [
            (NodeOption.listen, "0"), (.listen, "65536"), (.listen, "+80"), (.listen, "many"),
            (.interface, "sixteen-letters-"), (.interface, "a/b"), (.interface, ""),
            (.interface, ".."),
            (.hostname, "-a"), (.hostname, "a.b"), (.hostname, "ünder"), (.hostname, ""),
            (.address, "fd00::1"), (.address, "10.1.0.5/33"), (.address, "10.1.0.5/"),
            (.address, "any"),
            (.peer, "host"), (.peer, "host:0"), (.peer, "1.2.3:80"), (.peer, "fd00::1:80"),
            (.dns, "127.0.0.1"), (.dns, "some"), (.dnsZone, "a..b"), (.dnsUpstream, "dns.example"),
            (.dnsUpstream, "tls://dns.example"), (.dnsUpstream, "tls://9.9.9.9#"),
            (.dnsRoute, "cluster.local"), (.dnsRoute, "a..b=9.9.9.9"), (.dnsRoute, "a=b"),
            (.dnsIntegration, "some"), (.dnsQueryLog, "some"), (.dnsClient, "some"),
            (.dnsClient, "10.0.0.0/33"),
            (.api, "unix:relative"), (.api, "localhost"), (.api, ""), (.stateDirectory, "relative"),
            (.mdns, "maybe"), (.cluster, "mysql"), (.role, "boss"), (.logLevel, "loud"),
            (.dht, "maybe"), (.shards, "17"), (.packetCipher, "openssl"), (.relay, "some"),
            (.relay, "1k"),
            (.relay, "99999999999G"), (.initSystem, "runit"), (.tokenFile, ""),
            (.relayTLS, "some"), (.portMapping, "some"), (.birthdayPunching, "some"),
            (.openFirewall, "some"), (.site, "a b"), (.site, "a-"),
            (.transport, "udp"), (.advertiseEndpoint, "192.0.2.1"),
            (.advertiseEndpoint, "0.0.0.0:5555"),
        ])
    func invalidValueReportsOptionName(_ option: NodeOption, _ value: String) {
        let found = problems(flags: [option: [value]])
        #expect(found.count == 1)
        #expect(found.first?.hasPrefix("\(option.flag): ") == true)
    }

    /// Ansible and other tools rewrite `off` as `false`, and users write either.
    @Test(
        "On/off options accept every YAML boolean",
        arguments: ["off", "Off", "no", "false", "False"], ["on", "ON", "yes", "true"])
    func acceptsEveryYAMLBoolean(off: String, on: String) throws {
        let config = try resolve(
            file: """
                interface: \(off)
                api: \(off)
                dht: \(off)
                relay: \(off)
                mdns: \(off)
                port-mapping: \(off)
                dns-integration: \(on)
                dns-query-log: \(on)
                birthday-punching: \(on)
                """)
        #expect(config.interfaceName == nil && config.api == nil && config.dhtMode == .off)
        #expect(!config.usesLocalDiscovery && !config.mapsPorts && config.relay == .off)
        #expect(
            config.dnsIntegration == .auto && config.logsDNSQueries && config.portGuessing == .on)
    }

    @Test("--open-firewall requires an interface")
    func openFirewallRequiresInterface() throws {
        #expect(try resolve(flags: [.openFirewall: ["true"]]).opensFirewall)
        #expect(try !resolve(flags: [:]).opensFirewall)
        let found = problems(flags: [.openFirewall: ["true"], .interface: ["none"]])
        #expect(found.count == 1 && found.first?.hasPrefix("--open-firewall: ") == true)
    }

    @Test("Document markers, tabs and nulls are accepted")
    func acceptsMarkersTabsAndNulls() throws {
        let config = try resolve(
            file: "---\nhostname:\tbox7\t# here\nlisten: null\naddress: ~\ndht-bootstrap:\n"
                + "interface: \"null\"\n\t\npeer:\n  -\ta:1\n...\n")
        #expect(config.hostname == "box7" && config.listenPort == nil && config.fixedIPv4 == nil)
        #expect(config.interfaceName == "null" && config.peers.map(\.host) == ["a"])
    }

    @Test("A uniformly indented file is accepted")
    func acceptsUniformIndentation() throws {
        let config = try resolve(
            file: "# copied\n  hostname: box7\n  peer:\n  - a:1\n    - b:2\n  listen: 7\n")
        #expect(config.hostname == "box7" && config.peers.count == 2 && config.listenPort == 7)
        #expect(problems(file: "  hostname: box7\n    listen: 7\n").count == 1)
    }

    @Test("Enumerated values ignore case, and paths keep it")
    func enumsIgnoreCaseAndPathsKeepCase() throws {
        let config = try resolve(
            file: "cluster: K3s\nrole: Server\ninit: OpenRC\nlog-level: INFO\ndht: Private")
        #expect(config.clusterKind.choice == "k3s" && config.clusterRole == .server)
        #expect(config.dhtMode == .private)
        #expect(try resolve(file: "cluster: exec:/Opt/S").clusterKind.path == "/Opt/S")
    }

    @Test("Variables injected by Kubernetes or Docker are ignored")
    func ignoresInjectedContainerVariables() throws {
        let config = try resolve(environment: [
            "EDGEVPN_PORT": "tcp://10.43.0.7:80", "EDGEVPN_SERVICE_HOST": "10.43.0.7",
            "EDGEVPN_SERVICE_PORT": "80", "EDGEVPN_SERVICE_PORT_HTTP": "80",
            "EDGEVPN_PORT_80_TCP_ADDR": "10.43.0.7", "EDGEVPN_API_SERVICE_HOST": "10.43.0.8",
            "EDGEVPN_UI_PORT_80_TCP": "tcp://10.43.0.9:80", "EDGEVPN_NAME": "/web/edgevpn",
        ])
        #expect(config.hostname == "box")
    }

    @Test("--cluster accepts every datastore and lists them in its error")
    func clusterOptionAcceptsEveryDatastore() throws {
        for text in ["none", "etcd", "k3s", "k0s"] {
            #expect(try resolve(flags: [.cluster: [text]]).clusterKind.choice == text)
        }
        let program = try resolve(flags: [.cluster: ["exec:/opt/store"]]).clusterKind
        #expect(program.choice == "exec" && program.path == "/opt/store")
        for text in ["exec:", "exec:store", "k8s", "exec"] {
            let found = problems(flags: [.cluster: [text]])
            #expect(
                found.count == 1
                    && found.first?.hasSuffix(
                        "use none, etcd, k3s, k0s (experimental) or exec:/PATH") == true,
                "\(found)")
        }
    }

    @Test("The DHT mode and bootstrap nodes are parsed")
    func parsesDHTModeAndBootstrapNodes() throws {
        let config = try resolve(flags: [
            .dht: ["private"], .dhtBootstrap: ["a.example:1", "10.0.0.1:6881"],
            .dhtPlain: ["true"], .dhtAnnounce: ["true"],
        ])
        #expect(config.dhtMode == .private && config.isDHTPlain && config.announcesOnDHT)
        #expect(try !resolve(flags: [:]).announcesOnDHT)
        #expect(config.dhtBootstrap.map(\.description) == ["a.example:1", "10.0.0.1:6881"])
        #expect(try resolve(flags: [:]).dhtMode == nil)
    }

    @Test("DHT options are rejected if the DHT mode does not support them")
    func rejectsOptionsUnsupportedByDHTMode() {
        let found = problems(flags: [.dht: ["public"], .dhtPlain: ["true"]])
        #expect(found.count == 1 && found.first?.hasPrefix("--dht-plain: ") == true)
        let unheard = problems(flags: [.dht: ["off"], .dhtAnnounce: ["true"]])
        #expect(unheard.count == 1 && unheard.first?.hasPrefix("--dht-announce: ") == true)
        let useless = problems(flags: [.dht: ["off"], .dhtBootstrap: ["a:1"]])
        #expect(useless.count == 1 && useless.first?.hasPrefix("--dht-bootstrap: ") == true)
    }

    @Test(
        "K3s options require a cluster type that supports them",
        arguments: [
            (NodeOption.k3sBinary, "/k3s"), (.k3sDataDirectory, "/d"), (.k3sConfigDirectory, "/c"),
        ])
    func k3sOptionsRequireMatchingClusterType(_ option: NodeOption, _ value: String) throws {
        let found = problems(flags: [option: [value], .cluster: ["etcd"]])
        #expect(found.count == 1 && found.first?.hasPrefix("\(option.flag): ") == true)
        let forK0s = problems(flags: [option: [value], .cluster: ["k0s"]])
        #expect(forK0s.count == (option == .k3sConfigDirectory ? 1 : 0))
        let config = try resolve(flags: [option: [value], .cluster: ["k3s"]])
        #expect(config.clusterKind.name == "k3s")
        #expect(
            [config.k3sBinary, config.k3sDataDirectory, config.k3sConfigDirectory]
                .compactMap { $0 } == [value])
    }

    @Test("A datastore requires an interface unless the role is none")
    func datastoreRequiresInterface() throws {
        let flags: [NodeOption: [String]] = [.cluster: ["etcd"], .interface: ["none"]]
        let found = problems(flags: flags)
        #expect(found.count == 1 && found.first?.hasPrefix("--interface: ") == true)
        let meshOnly = flags.merging([.role: ["none"]]) { $1 }
        #expect(try resolve(flags: meshOnly).interfaceName == nil)
    }

    @Test("All errors are reported together, each with its location")
    func reportsAllErrorsWithLocations() {
        let found = problems(
            file: "listen: high\nhostnam: x\nmtu: [1, 2]\nhostname: a\nhostname: b\n",
            environment: ["EDGEVPN_ROLE": "boss", "EDGEVPN_DNS_ZON": "x"],
            flags: [.api: ["nowhere"]])
        #expect(found.count == 7)
        for expected in [
            "/etc/node.yaml:1: invalid value \"high\" for listen",
            "/etc/node.yaml:2: unknown key hostnam",
            "/etc/node.yaml:3: unknown key mtu", "/etc/node.yaml:5: duplicate key \"hostname\"",
            "EDGEVPN_ROLE: invalid value \"boss\" for role",
            "EDGEVPN_DNS_ZON: unknown environment variable",
            "--api: invalid value \"nowhere\" for api",
        ] {
            #expect(found.contains { $0.hasPrefix(expected) }, "\(expected) in \(found)")
        }
        #expect(found.contains { $0.contains("did you mean hostname?") })
        #expect(found.contains { $0.contains("did you mean EDGEVPN_DNS_ZONE?") })
    }

    @Test("A cluster role requires a cluster type")
    func roleNeedsADatastore() {
        #expect(problems(flags: [.role: ["server"]]).count == 1)
        #expect(problems(flags: [.role: ["server"], .cluster: ["etcd"]]).isEmpty)
        #expect(problems(flags: [.role: ["none"]]).isEmpty)
    }

    @Test(
        "The machine's hostname is converted to a DNS label",
        arguments: [
            ("Box-7.example.org", "box-7"), ("under_score", "under-score"), ("", "node"),
            ("---", "node"), ("ünder", "node"), ("localhost", "localhost"),
        ])
    func convertsHostnameToDNSLabel(_ machine: String, _ expected: String) throws {
        #expect(try resolve(machine: machine).hostname == expected)
    }

    @Test("The token never appears in a description or a dump")
    func tokenIsNeverShown() throws {
        let config = try resolve(flags: [.token: ["evpn1-very-secret"]])
        var dumped = ""
        dump(config, to: &dumped)
        #expect(!dumped.contains("very-secret"))
        #expect(!"\(config)".contains("very-secret"))
        #expect(!String(reflecting: config).contains("very-secret"))
    }
}
