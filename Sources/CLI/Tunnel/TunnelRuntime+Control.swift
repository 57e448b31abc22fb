import Configuration
import Cryptography
import DataPlane
import LinuxIO
import MeshBase
import NetAddress
import WireGuard

/// The control loop of one tunnel: it owns the protocol state and publishes what the packet
/// threads need.
struct TunnelControl {
    let plane: PacketPlane
    let routes: TunnelRoutes
    private(set) var configuration: TunnelConfiguration
    private let interface: TunnelInterface
    /// Serves `wg show`; `nil` if the socket cannot be created.
    private let socket: TunnelSocket?
    private let lookup: EndpointLookup
    /// The endpoints that are hostnames, by peer.
    private var names: [StaticPublicKey: HostAndPort] = [:]
    private var device: TunnelDevice
    private var random = SystemRandom.generator()
    private var nextReseed = BootInstant.zero
    private let generation: VMGenerationWatch = VMGenerationWatch()
    /// In the order of the configuration.
    private var peers: [ForwardingPeer] = []
    private var positions: [StaticPublicKey: Int] = [:]
    /// Whether `peers` differs from what was published last.
    private var isChanged = true

    /// Creates the tunnel and starts the packet threads.
    init(
        _ configuration: TunnelConfiguration, interfaceName: String, shards: Int,
        _ report: (TunnelReport) -> Void
    ) throws(TunnelError) {
        self.configuration = configuration
        lookup = try TunnelError.wrapping { () throws(SystemCallError) in try EndpointLookup() }
        device = TunnelDevice(privateKey: configuration.privateKey, lastTimestamp: nil)
        for settings in configuration.peers {
            let endpoint = settings.endpoint.flatMap {
                HostResolver.addresses(of: $0.host, port: $0.port).first
            }
            if let named = settings.endpoint, IPAddress(named.host) == nil {
                names[settings.publicKey] = named
                if endpoint == nil {
                    report(.unresolved(named.host))
                    lookup.resolve(named, of: settings.publicKey)
                }
            }
            let isTaken = device.setPeer(
                TunnelPeerConfiguration(
                    publicKey: settings.publicKey, presharedKey: settings.presharedKey,
                    endpoint: endpoint, persistentKeepalive: settings.persistentKeepalive))
            guard isTaken else { throw .badPeerKey(settings.publicKey) }
            positions[settings.publicKey] = peers.count
            peers.append(
                ForwardingPeer(
                    key: settings.publicKey, endpoint: endpoint, prefixes: settings.allowedIPs))
        }
        let endpoints = peers.compactMap(\.endpoint)
        let routes = TunnelRoutes(configuration, endpoints: endpoints.map(\.ip))
        self.routes = routes
        let sockets = try TunnelControl.openSockets(configuration, shards, mark: routes.mark)
        let mtu = configuration.mtu ?? TunnelControl.mtu(to: endpoints)
        interface = try TunnelInterface(mtu: mtu, name: interfaceName, queueCount: shards)
        let queues = interface.queues
        plane = try TunnelError.wrapping { () throws(SystemCallError) in
            let plane = try PacketPlane(
                DataPlaneConfiguration(
                    devices: queues, sockets: sockets, mtu: mtu,
                    peerCapacity: max(1, configuration.peers.count)))
            try plane.start()
            return plane
        }
        do throws(SystemCallError) {
            socket = try TunnelSocket(interface: interface.name)
        } catch {
            socket = nil
            report(.controlSocketUnavailable(error))
        }
        refreshPathLimits()
        if !configuration.hasPrivateKey { resetDevice() }
        publish()
    }

    /// Stops the packet threads and removes the interface.
    func close() {
        socket?.remove()
        plane.stop()
        interface.remove()
    }

    /// Runs hook commands while serving the tunnel.
    mutating func run(
        _ lines: [String], report: (TunnelReport) -> Void
    ) throws(TunnelError) {
        guard !lines.isEmpty else { return }
        let commands = try TunnelHookRunner(lines, interface: interface.name)
        try run(until: commands.bell.descriptor, report: report)
        try commands.check()
    }

    /// - Parameter stop: a descriptor that becomes readable when the loop should return.
    mutating func run(
        until stop: Int32, report: (TunnelReport) -> Void
    ) throws(TunnelError) {
        let events = plane.doorbell.descriptor
        let found = lookup.bell.descriptor
        let poller = try TunnelError.wrapping { () throws(SystemCallError) in
            let poller = try Poller()
            try poller.add(events, token: 0)
            try poller.add(stop, token: 1)
            try poller.add(found, token: 2)
            if let socket {
                try poller.add(socket.descriptor, token: 3)
                try poller.add(socket.bell.descriptor, token: 4)
            }
            for descriptor in generation.descriptors { try poller.add(descriptor, token: 5) }
            return poller
        }
        while true {
            step(report) { device, context in
                device.timeout(&context)
            }
            let ready = poller.wait(until: device.deadline)
            if ready.contains(5), generation.takeChange() {
                step(report) { device, context in
                    context.random.stir(SystemRandom.bytes32())
                    device.discardSessions(&context)
                }
            }
            // Apply key changes first, because the command that sets a key may be the last hook.
            if ready.contains(4) { socket?.takeChanges().forEach { take($0) } }
            if ready.contains(1) { return }
            if ready.contains(0) { drain(report) }
            if ready.contains(2) {
                for (peer, address) in lookup.takeFound() { move(peer, to: address, report) }
            }
            if ready.contains(3) { socket?.answer(description) }
        }
    }

    private mutating func take(_ change: TunnelKeyChange) {
        configuration.privateKey = change.privateKey ?? configuration.privateKey
        for location in peers.indices {
            guard let presharedKey = change.presharedKeys[peers[location].key] else { continue }
            configuration.peers[location].presharedKey = presharedKey
        }
        resetDevice()
        publish()
    }

    /// Ends every session; the next packet for a peer begins one with the current keys.
    ///
    /// Without a private key the device gets no peers, so it neither starts nor accepts a handshake.
    /// Anyone could impersonate a tunnel that used the all-zero placeholder as its key.
    private mutating func resetDevice() {
        device = TunnelDevice(privateKey: configuration.privateKey, lastTimestamp: nil)
        for (location, settings) in configuration.peers.enumerated() {
            peers[location].receiving = []
            peers[location].sending = nil
            guard configuration.hasPrivateKey else { continue }
            device.setPeer(
                TunnelPeerConfiguration(
                    publicKey: settings.publicKey, presharedKey: settings.presharedKey,
                    endpoint: peers[location].endpoint,
                    persistentKeepalive: settings.persistentKeepalive))
        }
    }

    private func description() -> TunnelDescription {
        let now = SystemClock.now()
        return TunnelDescription(
            privateKey: configuration.hasPrivateKey ? configuration.privateKey : nil,
            listenPort: plane.port,
            firewallMark: routes.mark,
            peers: zip(configuration.peers, peers).map { settings, peer in
                let status = device.status(of: settings.publicKey)
                return TunnelDescription.Peer(
                    settings: settings, endpoint: status?.endpoint ?? peer.endpoint,
                    lastHandshake: status?.lastHandshake.map { now.wallTime(of: $0) },
                    traffic: plane.traffic(with: settings.publicKey))
            })
    }

    /// Handles a peer's hostname resolving to a new address.
    private mutating func move(
        _ peer: StaticPublicKey, to address: SocketAddress, _ report: (TunnelReport) -> Void
    ) {
        guard device.status(of: peer)?.endpoint != address else { return }
        if routes.main.contains(where: { $0.contains(address.ip) }) {
            report(.endpointRoutedIntoTunnel(peer, address))
        }
        device.endpointMoved(peer, to: address)
        change(peer) {
            $0.endpoint = address
            $0.endpointSerial &+= 1
        }
        refreshPathLimits()
        step(report) { device, context in
            device.connect(peer, &context)
        }
    }

    private mutating func drain(_ report: (TunnelReport) -> Void) {
        var events: [DataPlaneEvent] = []
        plane.drainEvents { events.append($0) }
        for event in events {
            step(report) { device, context in
                switch event {
                case .datagram(let bytes, let source):
                    device.receive(bytes, from: source, &context)
                case .sessionWanted(let peer):
                    device.connect(peer, &context)
                case .sessionConfirmed(_, let index):
                    device.sessionConfirmed(localIndex: index, &context)
                case .endpointMoved(let peer, let address):
                    device.endpointMoved(peer, to: address)
                // A plain WireGuard peer has no control frames, and cannot report what it receives.
                case .controlFrame, .bulkSent, .packetSampled, .denied: break
                }
            }
            // The packet threads have already roamed; a later snapshot must not revert the
            // endpoint.
            if case .endpointMoved(let key, let address) = event {
                change(key) { $0.endpoint = address }
                refreshPathLimits()
            }
        }
    }

    private mutating func step(
        _ report: (TunnelReport) -> Void,
        _ body: (inout TunnelDevice, inout TunnelContext) -> Void
    ) {
        let now = SystemClock.now()
        if nextReseed <= now.boot {
            nextReseed = now.boot + .seconds(60)
            random.stir(SystemRandom.bytes32())
            refreshPathLimits()
        }
        var actions: [TunnelAction] = []
        withCoreContext(at: now, random: &random, into: &actions) { body(&device, &$0) }
        for action in actions { carryOut(action, report) }
        if isChanged { publish() }
    }

    private mutating func carryOut(_ action: TunnelAction, _ report: (TunnelReport) -> Void) {
        switch action {
        // Without a state directory, the next start relies on the wall clock.
        case .reserveTimestamp: break
        case .send(let datagram, let destination):
            // The response may arrive before the remaining actions run, so publish its session
            // first.
            if isChanged { publish() }
            plane.send(datagram: datagram, to: destination)
        case .installSession(let key, let session):
            change(key) { $0.receiving.append(session) }
        case .useSession(let key, let session):
            change(key) { $0.sending = session }
            report(.handshakeCompleted(key, device.status(of: key)?.endpoint))
        case .removeSession(let key, let index):
            change(key) { peer in
                peer.receiving.removeAll { $0.localIndex == index }
                if peer.sending?.localIndex == index { peer.sending = nil }
            }
        case .endpointChanged(let key, let address):
            change(key) { peer in
                peer.endpoint = address
                peer.endpointSerial &+= 1
            }
        case .unreachable(let key):
            report(.unreachable(key))
            if let name = names[key] { lookup.resolve(name, of: key) }
        case .dropped: break
        }
    }

    private mutating func change(
        _ key: StaticPublicKey, _ edit: (inout ForwardingPeer) -> Void
    ) {
        guard let position = positions[key] else { return }
        edit(&peers[position])
        isChanged = true
    }

    /// Sets each path limit from the route's MTU, because other implementations do not answer
    /// probes. Larger datagrams are fragmented, as in any WireGuard implementation.
    private mutating func refreshPathLimits() {
        for position in peers.indices {
            guard let endpoint = peers[position].endpoint,
                let mtu = UDPSocket.routeMTU(to: endpoint, firewallMark: routes.mark)
            else { continue }
            let limit = mtu - (endpoint.ip.isIPv4 ? 28 : 48)
            guard peers[position].pathLimit != limit else { continue }
            peers[position].pathLimit = limit
            isChanged = true
        }
    }

    private mutating func publish() {
        plane.publish(ForwardingSnapshot(peers: peers))
        isChanged = false
    }

    /// Returns the smallest link MTU to any peer, minus the IPv6, UDP and WireGuard headers.
    private static func mtu(to endpoints: [SocketAddress]) -> Int {
        let links = endpoints.compactMap { UDPSocket.routeMTU(to: $0) }
        // IPv6 requires an MTU of at least 1,280 bytes.
        return links.min().map { min(max($0 - 80, 1280), 65_535) } ?? TunnelConfiguration.defaultMTU
    }

    private static func openSockets(
        _ configuration: TunnelConfiguration, _ count: Int, mark: UInt32
    ) throws(TunnelError) -> [UDPSocket] {
        do throws(SystemCallError) {
            return try UDPSocket.group(
                of: count, port: configuration.listenPort,
                firewallMark: mark)
        } catch {
            if error.isAddressInUse { throw .portTaken(configuration.listenPort) }
            throw .system(error)
        }
    }
}
