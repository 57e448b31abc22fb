import ClusterModel
import MeshBase
import MeshNode
import NetAddress

/// Finds conflicts between options.
struct OptionConflicts {
    private(set) var problems: [ConfigError] = []
    private let settings: [NodeOption: Setting]

    init(
        _ config: DaemonOptions, _ settings: [NodeOption: Setting], _ datastores: [DatastoreKind]
    ) {
        self.settings = settings
        checkDatastore(config, datastores)
        checkNames(config.dnsClients.clients)
        checkDHT(config)
        checkRoutes(config)
        checkProxy(config)
        if config.relaysOverTLS, config.relay == .off {
            addError(
                .relayTLS, "relaying over TLS is on, but the relay is off",
                fix: "remove this option, or remove --relay off")
        }
        if config.api == nil {
            for option in [NodeOption.apiSocketGroup, .apiSocketMode] where settings[option] != nil
            {
                addError(
                    option, "this option has no effect because the API is off",
                    fix: "remove it, or remove --api off")
            }
        }
        if config.opensFirewall, config.interfaceName == nil {
            addError(
                .openFirewall, "this option requires a mesh interface",
                fix: "remove it, or remove --interface none")
        }
    }

    private mutating func checkRoutes(_ config: DaemonOptions) {
        if config.offeredNetworks.count > MachineFacts.networkLimit {
            addError(
                .route, "too many advertised subnets (\(config.offeredNetworks.count))",
                fix: "advertise at most \(MachineFacts.networkLimit), for example by "
                    + "combining them into wider prefixes")
        }
        checkMappings(config)
        if config.acceptedNetworks.count > MachineFacts.networkLimit {
            addError(
                .acceptRoutes, "too many accepted prefixes (\(config.acceptedNetworks.count))",
                fix: "accept at most \(MachineFacts.networkLimit), for example by combining "
                    + "them into wider prefixes")
        }
        if let accepted = settings[.acceptRoutes], accepted.values.count > 1,
            accepted.values.contains("off")
        {
            addError(
                .acceptRoutes, "off cannot be combined with other values",
                fix: "remove off, or remove the other values")
        }
        let stray = config.networkResolvers.first { resolver in
            !config.offeredNetworks.contains {
                (config.mappedNetworks[$0] ?? $0).contains(resolver.server.ip)
            }
        }
        if let stray,
            let route = config.mappedNetworks.first(where: { $0.key.contains(stray.server.ip) })
        {
            addError(
                .routeDNS, "\(stray.server.ip) is a mapped address",
                fix: "specify the server's real address in \(route.value)")
        } else if let stray {
            addError(
                .routeDNS, "\(stray.server.ip) is not in a subnet that this machine advertises",
                fix: "advertise its subnet with --route, or remove this option")
        }
        var facts = MachineFacts()
        facts.networkResolvers = config.networkResolvers
        if facts.networkResolvers.count < Set(config.networkResolvers).count {
            addError(
                .routeDNS, "the DNS suffixes are too large to advertise",
                fix: "use fewer or shorter suffixes")
        }
        if config.offersExit, config.exitNode != nil {
            addError(
                .offerExit, "a machine cannot both use and be an exit node",
                fix: "remove either --offer-exit or --exit-node")
        }
        // An explicit `off` overrides an exit node, whose fallback may stay in a weaker source.
        if settings[.exitFallback] != nil, settings[.exitNode] == nil {
            addError(
                .exitFallback, "this option requires an exit node",
                fix: "add --exit-node NAME, or remove this option")
        }
        guard config.interfaceName == nil else { return }
        for (option, isGiven) in [
            (NodeOption.route, !config.offeredNetworks.isEmpty),
            (.acceptRoutes, !config.acceptedNetworks.isEmpty),
            (.offerExit, config.offersExit), (.exitNode, config.exitNode != nil),
        ] where isGiven {
            addError(
                option, "this option requires a mesh interface",
                fix: "remove it, or remove --interface none")
        }
    }

    private mutating func checkMappings(_ config: DaemonOptions) {
        let limit = MachineFacts.networkLimit
        guard config.offeredNetworks.count <= limit else { return }
        let routes = (settings[.route]?.values ?? []).compactMap { PrefixMapping($0) }
        for conflict in PrefixMapping.conflicts(among: routes) {
            addError(.route, conflict.message, fix: conflict.fix)
        }
        // A mapped IPv6 route needs twice the space in the machine's facts.
        if routes.count + routes.count(where: { $0.isMapped && !$0.lan.address.isIPv4 }) > limit {
            addError(
                .route, "too many routes: a mapped IPv6 route counts as two",
                fix: "advertise at most \(limit), for example by combining them into wider prefixes"
            )
        }
    }

    private mutating func checkProxy(_ config: DaemonOptions) {
        let proxy = config.proxy
        if config.interfaceName != nil {
            for (option, isGiven) in [
                (NodeOption.proxy, proxy.address != nil), (.forward, !proxy.forwards.isEmpty),
                (.serve, !proxy.servedPorts.isEmpty),
            ] where isGiven {
                addError(
                    option, "this option works only without a mesh interface",
                    fix: "remove it, or add --interface none")
            }
        }
        if proxy.loginFile != nil, proxy.address == nil {
            addError(
                .proxyLogin, "this option requires a proxy",
                fix: "add --proxy, or remove this option")
        }
        if let address = proxy.address, !address.ip.isLoopback, proxy.loginFile == nil {
            addError(
                .proxy, "any client that can reach \(address) would have access to the mesh",
                fix: "listen on 127.0.0.1, or require a password with --proxy-login FILE")
        }
    }

    private mutating func checkDatastore(_ config: DaemonOptions, _ datastores: [DatastoreKind]) {
        let (kind, role) = (config.clusterKind, config.clusterRole)
        if kind == .none, role == .server || role == .agent {
            addError(
                .role, "a cluster role is set, but no cluster type",
                fix: "add --cluster \(datastores.choices), or remove --role")
        }
        if config.isEphemeral, config.settings.runsDatastore {
            // The datastore would keep its entry and its address after every job.
            addError(
                .ephemeral, "an ephemeral node cannot be a cluster voter, server or agent",
                fix: "set --role none, or remove --ephemeral")
        }
        if config.isVisitor, config.settings.runsDatastore {
            addError(
                .visitor, "a visitor cannot be a cluster voter, server or agent",
                fix: "set --role none, or remove --visitor")
        }
        for option in [NodeOption.k3sBinary, .k3sDataDirectory, .k3sConfigDirectory]
        where settings[option] != nil && !kind.options.contains(option.rawValue) {
            addError(
                option, "this option requires a K3s cluster",
                fix: "add --cluster k3s, or remove this option")
        }
        if !kind.options.contains(NodeOption.initSystem.rawValue),
            config.initSystem == .systemd || config.initSystem == .openrc
        {
            addError(
                .initSystem, "only K3s can run under systemd or OpenRC",
                fix: "add --cluster k3s, or use --init supervise")
        }
        if kind != .none, role != .none, config.interfaceName == nil {
            // Such a node could be elected founder and then never bootstrap the cluster.
            addError(
                .interface,
                "the datastore listens on the mesh addresses, which require an interface",
                fix: "remove --interface none, or add --role none")
        }
    }

    private mutating func checkNames(_ clients: [DNSClientRule]) {
        if clients.contains(.none), clients.count > 1 {
            addError(
                .dnsClient, "none cannot be combined with other values",
                fix: "remove none, or remove the other values")
        }
        if let all = clients.lazy.compactMap(\.network).first(where: { $0.length == 0 }) {
            addError(
                .dnsClient,
                "\(all) would make this node an open resolver, which attackers can use "
                    + "to flood other hosts",
                fix: "list only the subnets of your DNS clients")
        }
    }

    private mutating func checkDHT(_ config: DaemonOptions) {
        if config.isDHTPlain, config.dhtMode != .private {
            addError(
                .dhtPlain, "plain KRPC requires a private DHT",
                fix: "add --dht private, or remove this option")
        }
        guard config.dhtMode == .off else { return }
        for (option, isGiven) in [
            (NodeOption.dhtBootstrap, !config.dhtBootstrap.isEmpty),
            (.dhtAnnounce, config.announcesOnDHT),
        ] where isGiven {
            addError(
                option, "this option has no effect because the DHT is off",
                fix: "remove it, or set --dht to private or public")
        }
    }

    private mutating func addError(_ option: NodeOption, _ message: String, fix: String) {
        let setting = settings[option]
        problems.append(
            ConfigError(
                path: setting?.path ?? option.flag, line: setting?.line, message: message, fix: fix)
        )
    }
}
