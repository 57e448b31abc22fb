import AccessPolicy
import Cryptography
import LinuxIO
import MeshBase
import NetAddress
import Synchronization
import WireGuard

/// The configuration of a ``PacketPlane``.
package struct DataPlaneConfiguration: Sendable {
    /// One TUN queue per worker. Empty with `--interface none`.
    package var devices: [TunDevice]
    /// One socket per worker, all on one port.
    package var sockets: [UDPSocket]
    /// The interface's MTU: the largest inner packet, in bytes.
    package var mtu: Int
    /// The thread name. A number is appended if there are several workers.
    package var workerName: String
    /// The CPU to pin each worker to. If empty, workers are not pinned.
    package var processors: [Int]
    /// The number of 2 KiB entries in each of the two event rings, a power of two. At this many
    /// handshakes and control frames per second, the control thread can stall for one second
    /// without loss.
    package var ringCapacity: Int
    /// The maximum number of peers, which sizes the per-peer tables.
    package var peerCapacity: Int
    /// Whether a peer's endpoint roams at once to the source of its latest authenticated packet.
    package var roamsEndpoints: Bool
    /// Makes the local address a part of each path. If `nil`, the route always selects it.
    package var underlay: UnderlayRoutes?
    /// Opens the file in which pinned flows outlive this process. It should be on a tmpfs.
    package var openFlowFile: @Sendable () -> Int32? = { nil }

    package init(
        devices: [TunDevice], sockets: [UDPSocket], mtu: Int = 1420,
        workerName: String = "packets", ringCapacity: Int = EventRingLimits.capacity,
        peerCapacity: Int = 4096,
        roamsEndpoints: Bool = true
    ) {
        self.devices = devices
        self.sockets = sockets
        self.mtu = mtu
        self.workerName = workerName
        processors = []
        self.ringCapacity = ringCapacity
        self.peerCapacity = peerCapacity
        self.roamsEndpoints = roamsEndpoints
    }

    /// Creates a configuration with one worker.
    package init(
        device: TunDevice?, socket: UDPSocket, mtu: Int = 1420, workerName: String = "packets",
        ringCapacity: Int = EventRingLimits.capacity, peerCapacity: Int = 4096,
        roamsEndpoints: Bool = true
    ) {
        self.init(
            devices: device.map { [$0] } ?? [], sockets: [socket], mtu: mtu,
            workerName: workerName, ringCapacity: ringCapacity, peerCapacity: peerCapacity,
            roamsEndpoints: roamsEndpoints)
    }
}

/// The threads that move packets between a TUN interface and a UDP socket.
///
/// The control thread publishes a ``ForwardingSnapshot`` on every change, and drains events when
/// ``doorbell`` is readable. Neither side blocks on the other. All methods are thread-safe, but are
/// designed to be called from one thread.
package final class PacketPlane: Sendable {
    private struct Control: ~Copyable {
        var slots: SlotAssignment
        /// Tables that a worker may still use, oldest first; the last is the current one.
        var tables: [ForwardingTable]
        var threads: [ThreadHandle] = []
        /// Set before the first worker looks at a table.
        var isRunning = false
        /// Allocated with the first access policy.
        lazy var flows = UDPFlowMemory()
        /// Allocated with the first anycast route.
        var pins: PinnedFlowMemory?

        mutating func pinnedFlows(_ openFile: () -> Int32?) -> PinnedFlowMemory {
            let memory = pins ?? PinnedFlowMemory(file: openFile())
            pins = memory
            return memory
        }
    }

    private final class ThreadHandle: @unchecked Sendable {
        private var thread: WorkerThread?

        init(_ thread: consuming WorkerThread) {
            self.thread = consume thread
        }

        func join() {
            guard let running = thread.take() else { return }
            running.join()
        }
    }

    private let configuration: DataPlaneConfiguration
    private let workers: [WorkerShared]
    private let control: Mutex<Control>
    private let bell: Doorbell

    package init(_ configuration: DataPlaneConfiguration) throws(SystemCallError) {
        precondition(!configuration.sockets.isEmpty, "at least one socket is required")
        precondition(
            configuration.devices.count <= configuration.sockets.count,
            "every interface queue needs a worker")
        precondition((576...65_535).contains(configuration.mtu), "the MTU is out of range")
        self.configuration = configuration
        let bell = try Doorbell()
        self.bell = bell
        let routing = CompiledRouting(
            ForwardingSnapshot(), slots: [], slotCount: 0, flows: UDPFlowMemory(),
            pins: PinnedFlowMemory(file: nil))
        let empty = ForwardingTable(
            ForwardingSnapshot(), slots: [], routing: routing, epoch: 1, mtu: configuration.mtu)
        var made: [WorkerShared] = []
        for (index, socket) in configuration.sockets.enumerated() {
            if configuration.underlay != nil { socket.reportLocalEnds() }
            let device = index < configuration.devices.count ? configuration.devices[index] : nil
            made.append(
                try WorkerShared(
                    device: device, socket: socket, configuration: configuration,
                    eventBell: bell, table: empty))
        }
        workers = made
        control = Mutex(
            Control(slots: SlotAssignment(capacity: configuration.peerCapacity), tables: [empty]))
    }

    /// Readable when there are events.
    package var doorbell: Doorbell { bell }

    package var port: UInt16 { configuration.sockets[0].port }

    /// Starts the workers. Call it only once.
    package func start() throws(SystemCallError) {
        control.withLock { $0.isRunning = true }
        for (index, shared) in workers.enumerated() {
            let suffix = workers.count > 1 ? "\(index)" : ""
            let processors = configuration.processors
            do throws(SystemCallError) {
                let thread = try WorkerThread(
                    name: configuration.workerName + suffix,
                    processor: index < processors.count ? processors[index] : nil
                ) {
                    var worker = PacketWorker(shared)
                    worker.run()
                }
                let handle = ThreadHandle(thread)
                control.withLock { $0.threads.append(handle) }
            } catch {
                stop()
                throw error
            }
        }
    }

    /// Creates a worker for a caller that runs the loop itself instead of calling ``start()``.
    package func makeWorker(_ index: Int = 0) -> PacketWorker {
        control.withLock { $0.isRunning = true }
        return PacketWorker(workers[index])
    }

    /// Stops the workers and waits for them. Unsent packets are lost. The data plane cannot be
    /// restarted.
    package func stop() {
        for worker in workers { worker.stop() }
        let threads = control.withLock { control in
            defer { control.threads = [] }
            return control.threads
        }
        for thread in threads { thread.join() }
        control.withLock { $0.isRunning = false }
    }

    /// Replaces the workers' forwarding state. Sessions that are no longer listed are released as
    /// soon as no worker can be using them.
    ///
    /// - Returns: The keys of the peers that exceed the peer capacity.
    @discardableResult
    package func publish(_ snapshot: ForwardingSnapshot) -> [StaticPublicKey] {
        control.withLock { control in
            var accepted = snapshot
            accepted.peers = []
            var slots: [PeerSlot] = []
            var refused: [StaticPublicKey] = []
            control.slots.release(except: Set(snapshot.peers.map(\.key)))
            for peer in snapshot.peers {
                if let slot = control.slots.assign(peer.key) {
                    accepted.peers.append(peer)
                    slots.append(slot)
                } else {
                    refused.append(peer.key)
                }
            }
            let routing = CompiledRouting(
                accepted, slots: slots, slotCount: control.slots.count, flows: control.flows,
                pins: control.pinnedFlows(configuration.openFlowFile))
            install(accepted, slots: slots, routing: routing, &control)
            return refused
        }
    }

    /// Replaces the endpoints and sessions of some peers, without compiling the routes again.
    ///
    /// - Parameter changes: Like the last snapshot, but with only the peers to replace.
    /// - Returns: `false` if it differs in anything else. Nothing is published then.
    package func updateTunnels(from changes: ForwardingSnapshot) -> Bool {
        control.withLock { control in
            guard let last = control.tables.last, changes.filter === last.snapshot.filter,
                changes.channels == last.snapshot.channels,
                changes.anycastRoutes == last.snapshot.anycastRoutes
            else { return false }
            var snapshot = last.snapshot
            for peer in changes.peers {
                guard let slot = control.slots.slot(of: peer.key),
                    let index = last.slots.firstIndex(of: slot),
                    peer.isRouted(like: snapshot.peers[index])
                else { return false }
                snapshot.peers[index] = peer
            }
            install(snapshot, slots: last.slots, routing: last.routing, &control)
            return true
        }
    }

    private func install(
        _ snapshot: ForwardingSnapshot, slots: [PeerSlot], routing: CompiledRouting,
        _ control: inout Control
    ) {
        let table = ForwardingTable(
            snapshot, slots: slots, routing: routing, epoch: (control.tables.last?.epoch ?? 0) + 1,
            mtu: configuration.mtu, underlay: configuration.underlay)
        control.tables.append(table)
        for worker in workers { worker.publish(table) }
        release(&control)
    }

    /// Calls `body` for each pending event, authenticated events first, and drops stale datagrams.
    ///
    /// Handles at most ``drainLimit`` events per ring, so that a flood of unauthenticated datagrams
    /// cannot delay timers and authenticated events.
    package func drainEvents(_ body: (DataPlaneEvent) -> Void) {
        bell.answer()
        for worker in workers {
            for ring in [worker.inside, worker.outside] {
                var budget = PacketPlane.drainLimit
                while budget > 0, let (header, bytes) = ring.pop() {
                    if header.arrival > 0, !ring.admits(header, at: SystemClock.boot()) {
                        worker.drops[PacketDropReason.stale.rawValue].add(1)
                        continue
                    }
                    budget -= 1
                    if let event = event(header, bytes) { body(event) }
                }
                if budget == 0 { bell.ring() }
            }
        }
        control.withLock { release(&$0) }
    }

    private static let drainLimit = 64

    /// Sends a control datagram from the data plane's port. Returns whether the kernel accepted it.
    ///
    /// - Parameter hops: The TTL or hop limit, or `nil` for the default.
    @discardableResult
    package func send(datagram: [UInt8], to path: SocketAddress, hops: UInt8? = nil) -> Bool {
        configuration.sockets[0].send(datagram, to: destination(of: path), hops: hops)
    }

    /// Sends a datagram that must not be fragmented. Returns whether the kernel accepted it, which
    /// it does not if the datagram exceeds the link MTU.
    ///
    /// The workers share the socket, so the setting also applies to what they send in the same few
    /// microseconds. At worst, a packet that needed fragmentation is lost.
    @discardableResult
    package func send(unfragmented datagram: [UInt8], to path: SocketAddress) -> Bool {
        let socket = configuration.sockets[0]
        socket.setFragmentation(isAllowed: false)
        defer { socket.setFragmentation(isAllowed: true) }
        return send(datagram: datagram, to: path)
    }

    /// Sends equal-sized datagrams in one GSO send, as the workers do. Falls back to separate sends
    /// if the kernel rejects it.
    package func send(joined datagrams: [[UInt8]], to path: SocketAddress) {
        let socket = configuration.sockets[0]
        guard !socket.send(joined: datagrams, to: destination(of: path)) else { return }
        for datagram in datagrams { send(datagram: datagram, to: path) }
    }

    private func destination(of path: SocketAddress) -> SocketAddress {
        configuration.underlay?.destination(of: path) ?? path
    }

    /// Returns the traffic with `peer` since it was first published.
    package func traffic(with peer: StaticPublicKey) -> PeerTraffic {
        let slot = control.withLock { $0.slots.slot(of: peer) }
        var sum = PeerTraffic()
        guard let slot else { return sum }
        for worker in workers { sum += worker.counters[Int(slot.index)].traffic }
        return sum
    }

    /// Returns the number of packets dropped for `reason` since startup.
    package func drops(_ reason: PacketDropReason) -> UInt64 {
        workers.reduce(0) { $0 + $1.drops[reason.rawValue].current }
    }

    /// Frees the tables that no worker uses anymore.
    private func release(_ control: inout Control) {
        let oldest = workers.map(\.acknowledgedEpoch).min() ?? 0
        let last = control.tables.last?.epoch ?? 0
        control.tables.removeAll { $0.epoch < (control.isRunning ? oldest : last) }
    }

    private func event(_ header: EventHeader, _ bytes: [UInt8]) -> DataPlaneEvent? {
        guard let kind = EventKind(rawValue: header.kind) else { return nil }
        let source =
            configuration.underlay?.path(of: header.address) ?? header.address.socketAddress
        if kind == .datagram { return .datagram(bytes, from: source) }
        if kind == .denied {
            let packet = bytes.withUnsafeBytes { $0.loadUnaligned(as: ParsedPacket.self) }
            return PacketDirection(rawValue: UInt8(truncatingIfNeeded: header.localIndex))
                .map { .denied(AccessDenial(packet, $0)) }
        }
        guard let key = control.withLock({ $0.slots.key(at: header.peer) }) else { return nil }
        switch kind {
        case .datagram, .denied: return nil
        case .controlFrame: return .controlFrame(peer: key, bytes, from: source)
        case .sessionWanted: return .sessionWanted(peer: key)
        case .bulkSent: return .bulkSent(peer: key)
        case .packetSampled:
            let packet = bytes.withUnsafeBytes { $0.loadUnaligned(as: ParsedPacket.self) }
            let isTCP = packet.transport == TransportProtocol.tcp
            return .packetSampled(
                peer: key, tcpPorts: isTCP ? [packet.sourcePort, packet.destinationPort] : [])
        case .sessionConfirmed:
            return .sessionConfirmed(peer: key, localIndex: header.localIndex)
        case .endpointMoved: return .endpointMoved(peer: key, source)
        }
    }
}
