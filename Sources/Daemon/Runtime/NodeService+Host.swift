import BridgedSockets
import ClusterModel
import Configuration
import DNSService
import HostNetwork
import LinuxIO
import Logging
import MeshNode
import NetAddress
import ProcessSupport

/// The node's settings as the host reconciler needs them.
extension NodeService {
    /// Returns `nil` if the node changes nothing on the host.
    static func hostControl(
        _ config: DaemonOptions, _ node: Node, _ device: PersistentDevice?,
        _ resolver: ResolverSettings?, _ privileges: any NodePrivileges, _ logger: Logger
    ) throws(SystemCallError) -> (any HostControl)? {
        guard device != nil || resolver != nil else { return nil }
        let intent = device.map { hostIntent(config, node, $0) }
        let host = try privileges.makeHost(intent, logger: logger)
        host.setResolver(resolver, logger: logger)
        return device != nil || host.hasResolver ? host : nil
    }

    private static func hostIntent(
        _ config: DaemonOptions, _ node: Node, _ device: PersistentDevice
    ) -> HostIntent {
        var intent = HostIntent(interface: device.name)
        intent.isRunning = true
        intent.retiredAddresses = Set(device.inheritedAddresses)
        intent.update(from: config, node, HostDependencies())
        intent.forwarding?.pods = node.configuration.pods.networks
        return intent
    }

    /// Configures the host before the first packet is sent, so that none bypasses the exit node.
    func startHost() throws(NodeServiceError) {
        guard let host else { return }
        let usesExit = config.exitNode != nil
        let status = try wrapSystem { () throws(SystemCallError) in
            try host.start(cleansUpAfterCrash: config.cleansUpAfterCrash)
        }
        if usesExit, let failure = status.exitFailure {
            throw .noExit(failure.text, fix: failure.remedy.text)
        }
        try wrapSystem { () throws(SystemCallError) in
            try host.watch { [runtime] in Task { await runtime.hostChanged() } }
        }
    }

    @Sendable func lookUpPeer(_ peer: HostAndPort) -> [SocketAddress] {
        runtime.socketBridge.proxyRoutes.resolve(peer.host, port: peer.port) {
            lookUp(HostAndPort(host: $0, port: $1))
        }
    }

    /// Resolves a peer or a DHT node. If that fails, it bypasses the exit node and the configured
    /// upstreams, which may be wrong or reachable only through the mesh.
    @Sendable func lookUp(_ location: HostAndPort) -> [SocketAddress] {
        let found = HostResolver.addresses(of: location.host, port: location.port)
        let isRedirected =
            config.exitNode != nil || config.dnsUpstreams != nil || !config.dnsRoutes.isEmpty
        guard found.isEmpty, isRedirected else { return found }
        return DirectDNSLookup.addresses(of: location.host, firewallMark: config.firewallMark)
            .map { SocketAddress(ip: $0, port: location.port) }
    }
}

extension HostIntent {
    /// Sets everything that follows from the options and the node's state. Pod networks and firewall
    /// openings come from observing the host, and stay.
    mutating func update(
        from options: DaemonOptions, _ node: Node, _ dependencies: HostDependencies
    ) {
        var forwarding = forwarding ?? ForwardingIntent()
        forwarding.subnets = options.settings.offeredNetworks.map {
            PrefixMapping(lan: options.settings.mappedNetworks[$0] ?? $0, advertised: $0)
        }
        forwarding.memberAddresses = node.memberAddresses(in: forwarding.subnets.map(\.lan))
        forwarding.masquerades = options.settings.masqueradesRoutes
        forwarding.offersExit = options.settings.offersExit
        forwarding.servesDNS = options.dns == .overlay
        forwarding.managesPods =
            options.settings.clusterKind.needsPodNetwork && node.podPlugin == nil
        forwarding.opensForOtherPods = options.opensFirewall
        self.forwarding = forwarding
        ingress = IngressIntent(options, node)
        ingress?.outsideServers = dependencies.outsideServers(options, node)
        addresses = interfaceAddresses(of: node)
        routes = node.routedSubnets
        protect(options, node, dependencies)
        opensMulticastDNS = options.opensFirewall && options.settings.usesLocalDiscovery
        exit = options.settings.exitNode.map { _ in
            var exit = ExitIntent(
                path: node.internetPath, blocks: options.settings.exitFallback == .block,
                port: node.configuration.listenPort)
            exit.listensTLS = options.listensTLS
            let chosen = (options.dnsUpstreams ?? []) + options.dnsRoutes.map(\.upstream)
            exit.directDNSServers = options.dns == .off ? nil : chosen.map(\.address.ip)
            return exit
        }
    }

    private mutating func protect(
        _ options: DaemonOptions, _ node: Node, _ dependencies: HostDependencies
    ) {
        let networks = node.protectedNetworks(trusted: options.trustedNetworks)
        let subnets = networks.subnets + networks.clusterNetworks
        // The node may need a configured peer in a subnet to reach that subnet's router.
        let peers = dependencies.peers.map(\.ip).filter { subnets.cover(IPPrefix(host: $0)) }
        protection.networks = networks
        protection.outsideServers = (ingress?.outsideServers ?? []).map(\.address) + peers.sorted()
        protection.zone = dependencies.hasResolver ? "\(node.names.zone)" : nil
        ingress?.usedServiceRange = networks.serviceRange
        // A part of a routed network would be more specific than the route to the interface.
        let routed = routes
        unreachable =
            networks.ranges + Set(subnets.filter(routed.cover) + routed).sorted()
            + protection.sparingServers(subnets.filter { !routed.cover($0) })
    }
}

extension IngressIntent {
    package init(_ options: DaemonOptions, _ node: borrowing Node) {
        self.init(ranges: node.machines.meshPrefixes)
        overlap = node.rangeOverlap(trusted: options.trustedNetworks)
        trusted = options.trustedNetworks
        dnsClients = options.dnsClients.networks
        guard options.settings.clusterRole != .none else { return }
        let kind = options.settings.clusterKind
        (hasKubernetes, serviceRange) = (kind.isKubernetes, kind.serviceRange)
        if node.cluster.closesPorts(
            options.clusterPorts, servesLAN: options.servesClusterOnLAN, node.trust)
        {
            closedPorts = kind.privatePorts
        }
        guard hasKubernetes else { return }
        let ports = node.portsWithClosedNodePorts
        tcpNodePorts = Set(ports.filter { !$0.isUDP }.map(\.nodePort))
        udpNodePorts = Set(ports.filter(\.isUDP).map(\.nodePort))
    }
}

extension DaemonOptions {
    /// SO_MARK of the mesh's own datagrams; 0 for none.
    var firewallMark: UInt32 { settings.exitNode == nil ? 0 : ExitIntent.mark }

    /// Without a kill switch, the routes to an exit node must not outlive a crash.
    var cleansUpAfterCrash: Bool { settings.exitNode != nil && settings.exitFallback == .direct }

    fileprivate var listensTLS: Bool { settings.relayBudget != .off && relaysOverTLS }

    func bridgeSettings(port: UInt16) -> SocketBridgeSettings {
        SocketBridgeSettings(
            port: port, listens: settings.relayBudget != .off, listensTLS: listensTLS,
            firewallMark: firewallMark)
    }
}

/// The addresses of the TUN interface. Their prefixes route the mesh's ranges to it.
func interfaceAddresses(of node: Node) -> [InterfaceAddress] {
    let served = node.cluster.servicePrefixes(of: node.configuration.identity.node, node.machines)
    let length = node.configuration.token.ipv4Range.length
    return [
        node.ipv4.flatMap { InterfaceAddress($0, prefixLength: length) },
        InterfaceAddress(node.ipv6, prefixLength: 48),
        served.first.flatMap { InterfaceAddress($0.address, prefixLength: 32) },
    ].compactMap { $0 }
}
