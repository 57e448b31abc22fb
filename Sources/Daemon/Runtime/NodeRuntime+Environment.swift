import Configuration
import DNSService
import HostNetwork
import LinuxIO
import Logging
import MeshBase
import MeshNode
import NetAddress
import PathDiscovery

/// Passes what changes around the node to the node and to the components: the network, the host's
/// configuration, and the results of DNS lookups.
extension NodeRuntime {
    // MARK: - The network

    /// - Parameter isNew: whether links or addresses changed. A link that went down and came back
    ///   is otherwise indistinguishable.
    func refreshNetwork(isNew: Bool = true) {
        guard
            let found = try? NetworkSnapshot(
                Netlink(), overlay: interface?.name, podNetworks: podNetworks)
        else { return }
        let former = network
        network = found
        updateUnderlay()
        interface?.setNeeded(!found.dependents.isEmpty)
        if former?.localClients != found.localClients {
            names.setLocalClients(found.localClients)
        }
        if former?.outside != found.outside {
            step(.outsideNetworks(found.outside))
            // A local network takes the place of a subnet, also of one that has no router.
            dataPlane.note(.all)
        }
        if former?.pods != found.pods {
            host?.update { $0.forwarding?.pods = found.pods.networks }
            step(.pods(found.pods))
            if former?.pods.plugin != found.pods.plugin { updateHost() }
        }
        if isNew || former?.networks != found.networks {
            multicast.service?.join(found.networks.interfaces)
            step(.interfaces(found.networks))
            updateHost()
        }
        if former?.networks.overlay != found.networks.overlay { retryOutsideServers() }
        if let gatewaySockets {
            gatewaySockets.use(found.gateway)
            step(.gatewayChanged(found.gateway))
        }
        if let former, former.defaultRoutes != found.defaultRoutes {
            lookups.nat64.refresh()
            step(.defaultRouteChanged)
        }
    }

    /// This machine's own pod networks.
    var podNetworks: [IPPrefix] { privileges.podNetworks(stateDirectory: statePath) }

    func updateUnderlay() {
        underlay.update(network, options)
        dataPlane.note(.all)
    }

    func executeGatewayAction(_ action: PortMappingAction) {
        switch action {
        case .send(let datagram, let target): gatewaySockets?.send(datagram, to: target)
        case .exchange(let identifier, let request, let address):
            // The exchange blocks until the gateway responds.
            try? WorkerThread(name: "evpn-gateway") {
                let answer = GatewaySockets.exchange(request, with: address)
                Task { await self.handleGatewayResponse(identifier, answer) }
            }.detach()
        case .changed: break
        }
    }

    private func handleGatewayResponse(_ identifier: UInt32, _ answer: [UInt8]?) {
        step(.gateway(.exchanged(identifier, answer: answer)))
        publish()
    }

    // MARK: - The host

    /// Call this only after the packet threads know the node's addresses and routes.
    func updateHost() {
        let options = options
        let record = node.peek { node in
            if node.configuration.exitNode != nil { names.setExit(node.internetPath) }
            return hostLink.update(options, node)
        }
        if let record { try? state.save(.protection(record.encoded)) }
    }

    /// Passes what the reconciler observed to the node, which advertises only what the host can forward.
    func hostChanged() {
        guard let status = host?.status, stopAt == nil else { return }
        if status.isInterfaceDeleted { hasFailed = "another process deleted the interface" }
        if hostLink.noteOutsideServers(in: status) {
            // The policy rule for their routes causes no event.
            refreshNetwork(isNew: false)
            retryOutsideServers()
        }
        step(.internet(status.internet))
        step(.forwardable(status.forwardable))
        step(.lacksIPv6(status.lacksIPv6))
        perform { $0.setFailingSubnets(status.failingSubnets) }
        hostLink.logOffers(of: node.configuration, status)
    }

    /// Repeats the lookups and first contacts that failed while a server was routed into the tunnel.
    private func retryOutsideServers() {
        guard hostLink.hasOutsideServers else { return }
        lookups.peers.refresh()
        lookups.dht.refresh()
    }

    func resolversChanged(_ resolvers: [IPAddress]) {
        hostLink.changeDependencies { $0.resolvers = resolvers }
        updateHost()
    }

    // MARK: - Listeners that may fail

    /// Opens or closes the multicast DNS sockets.
    func updateMulticast() {
        missingParts.note(.multicast, openMulticast()) { [weak self] in await self?.openMulticast()
        }
    }

    private func openMulticast() -> Diagnostic? {
        guard options.usesLocalDiscovery else {
            multicast.close()
            return nil
        }
        return multicast.open(on: network?.networks.interfaces ?? [], as: gatewayEnd)
    }

    func updateNameServer() {
        names.configure(options, node, filter: dataPlane.filter, clients: network?.localClients)
    }

    func listenForQueries(ipv4: IPAddress?, ipv6: IPAddress) {
        names.listen(ipv4: ipv4, ipv6: ipv6)
        missingParts.note(.nameServer, names.listenProblem(options)) { [weak self] in
            await self?.retryNameServer()
        }
    }

    private func retryNameServer() -> Diagnostic? {
        listenForQueries(ipv4: node.ipv4, ipv6: node.ipv6)
        names.updateSystemResolver(node)
        return names.listenProblem(options)
    }

    // MARK: - Lookups

    /// Handles the result of resolving the configured peers.
    ///
    /// - Parameter unresolved: the peers without an address, as `HOST:PORT`.
    func resolved(_ addresses: [SocketAddress], unresolved: [String]) {
        hostLink.changeDependencies {
            $0.peers = addresses
            $0.proxies = socketBridge.proxyRoutes.servers
        }
        updateHost()
        step(.candidates(underlay.paths(to: addresses)))
        publish()
        let configured = options.peers.map(\.description)
        for warning in unresolvedHosts.setPeers(unresolved, configured: configured) {
            logger.warning("\(warning.text)")
        }
    }

    var isSearchingForDHT: Bool { node.peek { $0.isSearchingForDHT } }

    /// Handles the result of resolving the DHT bootstrap nodes.
    func resolvedDHTBootstrap(_ addresses: [SocketAddress]) {
        hostLink.changeDependencies { $0.dhtNodes = addresses }
        updateHost()
        step(.dhtBootstrap(underlay.paths(to: addresses)))
        publish()
    }

    /// Handles the result of resolving this node's advertised endpoints.
    func resolvedAdvertised(_ addresses: [SocketAddress], unresolved: [String]) {
        step(.advertised(addresses))
        publish()
        for warning in unresolvedHosts.setEndpoints(unresolved) {
            logger.warning("\(warning.text)")
        }
    }

    /// Handles the result of resolving ``NAT64Prefix/discoveryName``.
    func resolvedNAT64(_ addresses: [SocketAddress]) {
        guard underlay.discoverPrefix(in: addresses) else { return }
        updateUnderlay()
        lookups.peers.refresh()
        lookups.dht.refresh()
        step(.defaultRouteChanged)
        publish()
    }

    /// Looks for other addresses of the configured peers, because one does not respond.
    func resolvePeersEarly() {
        lookups.peers.refreshHostnames()
        if underlay.noteMissedPeer() { updateUnderlay() }
    }
}
