import ClusterPlan
import MeshNode

extension NodeConfig {
    /// Merges the sources over the defaults and checks everything.
    ///
    /// - Parameters:
    ///   - machineHostname: what the machine calls itself; its first label is the default hostname, with
    ///     every character that a DNS label cannot hold replaced.
    ///   - datastores: that the mesh can found.
    /// - Throws: every problem of every source at once.
    package static func resolve(
        _ sources: ConfigSources, machineHostname: String, datastores: [DatastoreKind]
    ) throws(ConfigProblems) -> NodeConfig {
        var problems: [ConfigProblem] = []
        let settings = sources.settings(&problems)
        var config = NodeConfig(hostname: defaultHostname(machineHostname))
        for option in NodeOption.allCases {
            guard let setting = settings[option] else { continue }
            problems += option.apply(setting, to: &config, datastores)
        }
        problems += Misfits(config, settings, datastores).problems
        guard problems.isEmpty else { throw ConfigProblems(problems) }
        return config
    }

    /// The first label of `machineHostname` as a DNS label; `node` when nothing is left of it.
    static func defaultHostname(_ machineHostname: String) -> String {
        let label = machineHostname.lowercased().prefix { $0 != "." }.prefix(63)
        let mended = String(label.map { isLabelCharacter($0) ? $0 : "-" })
        return hostLabel(mended) ?? "node"
    }
}

/// Options that do not fit each other.
private struct Misfits {
    private(set) var problems: [ConfigProblem] = []
    private let settings: [NodeOption: Setting]

    init(
        _ config: NodeConfig, _ settings: [NodeOption: Setting], _ datastores: [DatastoreKind]
    ) {
        self.settings = settings
        checkDatastore(config, datastores)
        checkNames(config.dnsClients.clients)
        checkDHT(config)
        checkRoutes(config)
        checkProxy(config)
        if config.relaysByTLS, config.relay == .off {
            complain(
                .relayTLS, "members are asked to come by TLS, and nothing is relayed",
                fix: "leave it out, or leave --relay off out")
        }
        if config.opensFirewall, config.interfaceName == nil {
            complain(
                .openFirewall, "it has no effect: there is no device",
                fix: "leave it out, or leave --interface none out")
        }
    }

    private mutating func checkRoutes(_ config: NodeConfig) {
        if config.offeredNetworks.count > MachineFacts.networkLimit {
            complain(
                .route, "\(config.offeredNetworks.count) networks are offered",
                fix: "offer at most \(MachineFacts.networkLimit), such as wider ones")
        }
        checkMappings(config)
        if config.acceptedNetworks.count > MachineFacts.networkLimit {
            complain(
                .acceptRoutes, "\(config.acceptedNetworks.count) blocks are accepted",
                fix: "accept at most \(MachineFacts.networkLimit), such as wider ones")
        }
        if let accepted = settings[.acceptRoutes], accepted.values.count > 1,
            accepted.values.contains("off")
        {
            complain(
                .acceptRoutes, "off stands beside others", fix: "leave off out, or the others")
        }
        let stray = config.networkResolvers.first { resolver in
            !config.offeredNetworks.contains {
                (config.mappedNetworks[$0] ?? $0).contains(resolver.server.ip)
            }
        }
        if let stray,
            let route = config.mappedNetworks.first(where: { $0.key.contains(stray.server.ip) })
        {
            complain(
                .routeDNS, "\(stray.server.ip) is a mapped address",
                fix: "specify the server's real address in \(route.value)")
        } else if let stray {
            complain(
                .routeDNS, "\(stray.server.ip) is in no network that this machine offers",
                fix: "offer its network with --route, or leave it out")
        }
        var facts = MachineFacts()
        facts.networkResolvers = config.networkResolvers
        if facts.networkResolvers.count < Set(config.networkResolvers).count {
            complain(
                .routeDNS, "so many suffixes do not fit into what machines tell each other",
                fix: "name fewer or shorter ones")
        }
        if config.offersExit, config.exitNode != nil {
            complain(
                .offerExit, "a machine that uses an exit node cannot be one",
                fix: "leave --offer-exit out, or --exit-node")
        }
        if settings[.exitFallback] != nil, config.exitNode == nil {
            complain(
                .exitFallback, "it has no effect: no exit node is named",
                fix: "add --exit-node NAME, or leave it out")
        }
        guard config.interfaceName == nil else { return }
        for (option, isGiven) in [
            (NodeOption.route, !config.offeredNetworks.isEmpty),
            (.acceptRoutes, !config.acceptedNetworks.isEmpty),
            (.offerExit, config.offersExit), (.exitNode, config.exitNode != nil),
        ] where isGiven {
            complain(
                option, "it has no effect: there is no device",
                fix: "leave it out, or leave --interface none out")
        }
    }

    private mutating func checkMappings(_ config: NodeConfig) {
        let limit = MachineFacts.networkLimit
        guard config.offeredNetworks.count <= limit else { return }
        let routes = (settings[.route]?.values ?? []).compactMap { SubnetRoute($0) }
        for conflict in SubnetRoute.conflicts(among: routes) {
            complain(.route, conflict.message, fix: conflict.fix)
        }
        // A mapped IPv6 route needs twice the space in the machine's facts.
        if routes.count + routes.count(where: { $0.isMapped && !$0.lan.address.isIPv4 }) > limit {
            complain(
                .route, "too many routes: a mapped IPv6 route counts as two",
                fix: "advertise at most \(limit), for example by combining them into wider prefixes"
            )
        }
    }

    private mutating func checkProxy(_ config: NodeConfig) {
        let proxy = config.proxy
        if config.interfaceName != nil {
            for (option, isGiven) in [
                (NodeOption.proxy, proxy.address != nil), (.forward, !proxy.forwards.isEmpty),
                (.serve, !proxy.servedPorts.isEmpty),
            ] where isGiven {
                complain(
                    option, "it replaces the mesh's interface, and there is one",
                    fix: "leave it out, or say --interface none")
            }
        }
        if proxy.loginFile != nil, proxy.address == nil {
            complain(.proxyLogin, "there is no proxy", fix: "add --proxy, or leave it out")
        }
        if let address = proxy.address, !address.ip.isLoopback, proxy.loginFile == nil {
            complain(
                .proxy, "everybody who reaches \(address) would be in the mesh",
                fix: "listen on 127.0.0.1, or ask for a password with --proxy-login FILE")
        }
    }

    private mutating func checkDatastore(_ config: NodeConfig, _ datastores: [DatastoreKind]) {
        let (kind, role) = (config.clusterKind, config.clusterRole)
        if kind == .none, role == .server || role == .agent {
            complain(
                .role, "a role in a datastore is asked for, and there is none",
                fix: "add --cluster \(datastores.choices), or leave --role out")
        }
        for option in [NodeOption.k3sBinary, .k3sDataDirectory, .k3sConfigDirectory]
        where settings[option] != nil && !kind.options.contains(option.rawValue) {
            complain(option, "K3s is not asked for", fix: "add --cluster k3s, or leave it out")
        }
        if !kind.options.contains(NodeOption.initSystem.rawValue),
            config.initSystem == .systemd || config.initSystem == .openrc
        {
            complain(
                .initSystem, "only K3s runs as a unit of an init system",
                fix: "add --cluster k3s, or say supervise")
        }
        if kind != .none, role != .none, config.interfaceName == nil {
            // Such a node could win the claim to found, and nobody would ever found anything.
            complain(
                .interface, "the datastore listens on the mesh addresses, and they need a device",
                fix: "leave --interface out, or say --role none")
        }
    }

    private mutating func checkNames(_ clients: [DNSClient]) {
        if clients.contains(.none), clients.count > 1 {
            complain(
                .dnsClient, "none stands beside others", fix: "leave none out, or the others")
        }
        if let all = clients.lazy.compactMap(\.network).first(where: { $0.length == 0 }) {
            complain(
                .dnsClient, "\(all) is everybody, and such servers are used to flood others",
                fix: "name the networks of those who shall ask")
        }
    }

    private mutating func checkDHT(_ config: NodeConfig) {
        if config.isDHTPlain, config.dhtMode != .private {
            complain(
                .dhtPlain, "plain KRPC is asked for outside of a private DHT",
                fix: "add --dht private, or leave it out")
        }
        guard config.dhtMode == .off else { return }
        for (option, isGiven) in [
            (NodeOption.dhtBootstrap, !config.dhtBootstrap.isEmpty),
            (.dhtAnnounce, config.announcesOnDHT),
        ] where isGiven {
            complain(
                option, "it has no effect: the DHT is off",
                fix: "leave it out, or say --dht private or public")
        }
    }

    private mutating func complain(_ option: NodeOption, _ message: String, fix: String) {
        let setting = settings[option]
        problems.append(
            ConfigProblem(
                path: setting?.path ?? option.flag, line: setting?.line, message: message, fix: fix)
        )
    }
}
