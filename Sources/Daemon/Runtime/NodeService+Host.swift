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
    ///
    /// - Parameter port: the UDP port of the mesh.
    static func hostReconciler(
        _ config: DaemonOptions, _ node: Node, _ device: PersistentDevice?,
        _ resolver: ResolverIntegration?, port: UInt16, _ logger: Logger
    ) throws(SystemCallError) -> HostReconciler? {
        guard device != nil || resolver != nil else { return nil }
        let intent = device.map { hostIntent(config, node, $0, port: port) }
        return try HostReconciler(intent, resolver: resolver) { text, isWarning in
            logger.log(level: isWarning ? .warning : .notice, "\(text)")
        }
    }

    private static func hostIntent(
        _ config: DaemonOptions, _ node: Node, _ device: PersistentDevice, port: UInt16
    ) -> HostIntent {
        var forwarding = ForwardingIntent()
        forwarding.subnets = config.offeredNetworks.map {
            AdvertisedSubnet(config.mappedNetworks[$0] ?? $0, advertised: $0)
        }
        forwarding.masquerades = config.masqueradesRoutes
        forwarding.offersExit = config.offersExit
        forwarding.servesDNS = config.dns == .overlay
        forwarding.pods = node.configuration.pods.networks

        var intent = HostIntent(interface: device.name)
        intent.isRunning = true
        intent.forwarding = forwarding
        intent.addresses = node.interfaceAddresses
        intent.retiredAddresses = Set(device.inheritedAddresses)
        if config.exitNode != nil {
            var exit = ExitIntent(
                path: node.internetPath, blocks: config.exitFallback == .block, port: port)
            exit.listensTLS = config.relay != .off && config.relaysOverTLS
            let chosen = (config.dnsUpstreams ?? []) + config.dnsRoutes.map(\.upstream)
            exit.directDNSServers = config.dns == .off ? nil : chosen.map(\.address.ip)
            intent.exit = exit
        }
        return intent
    }

    /// Configures the host before the first packet is sent, so that none bypasses the exit node.
    func startHost() throws(NodeServiceError) {
        guard let host else { return }
        let usesExit = config.exitNode != nil
        let status = try wrapSystem { () throws(SystemCallError) in
            try host.start(cleansUpAfterCrash: usesExit && config.exitFallback == .direct)
        }
        if usesExit, let failure = status.failures.first(where: { $0.subject == .exit }) {
            throw .noExit(failure.text, fix: failure.fix)
        }
        try wrapSystem { () throws(SystemCallError) in
            try host.watch { [runtime] in Task { await runtime.hostChanged() } }
        }
    }

    /// Resolves a peer or a DHT node. Bypasses the exit node if DNS is not reachable through it
    /// yet.
    func lookUp(_ place: HostAndPort) -> [SocketAddress] {
        let found = HostResolver.addresses(of: place.host, port: place.port)
        guard found.isEmpty, config.exitNode != nil else { return found }
        return DirectDNSLookup.addresses(of: place.host, firewallMark: config.firewallMark)
            .map { SocketAddress(ip: $0, port: place.port) }
    }
}

extension DaemonOptions {
    /// SO_MARK of the mesh's own datagrams; 0 for none.
    var firewallMark: UInt32 { choices.exitNode == nil ? 0 : ExitIntent.mark }
}

extension Node {
    /// The addresses of the TUN interface. Their prefixes route the mesh's ranges to it.
    var interfaceAddresses: [InterfaceAddress] {
        [
            ipv4.flatMap {
                InterfaceAddress($0, prefixLength: configuration.token.ipv4Range.length)
            },
            InterfaceAddress(ipv6, prefixLength: 48),
            servedAddress.flatMap { InterfaceAddress($0, prefixLength: 32) },
        ].compactMap { $0 }
    }
}
