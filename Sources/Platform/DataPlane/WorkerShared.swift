import LinuxIO
import Synchronization

/// The state shared by one packet thread and the control thread.
final class WorkerShared: @unchecked Sendable {
    let device: TunDevice?
    let socket: UDPSocket
    /// The largest inner packet, in bytes.
    let mtu: Int
    let roamsEndpoints: Bool
    let peerCapacity: Int
    /// Signaled by the control thread when it publishes a table or stops the worker.
    let bell: Doorbell
    /// Signaled by the worker when there are events.
    let eventBell: Doorbell
    /// Events caused by authenticated peers.
    let inside: EventRing
    /// Unauthenticated datagrams. A flood fills only this ring.
    let outside: EventRing
    let counters: UnsafeMutablePointer<PeerCounters>
    let drops: UnsafeMutablePointer<Counter>

    private let table: Atomic<UInt>
    private let acknowledged = Atomic<UInt64>(0)
    private let stopping = Atomic<Bool>(false)

    init(
        device: TunDevice?, socket: UDPSocket, configuration: DataPlaneConfiguration,
        eventBell: Doorbell, table: ForwardingTable
    ) throws(SystemCallError) {
        bell = try Doorbell()
        self.device = device
        self.socket = socket
        self.eventBell = eventBell
        mtu = configuration.mtu
        roamsEndpoints = configuration.roamsEndpoints
        peerCapacity = configuration.peerCapacity
        inside = EventRing(capacity: configuration.ringCapacity)
        outside = EventRing(capacity: configuration.ringCapacity)
        counters = .allocate(capacity: configuration.peerCapacity)
        for index in 0..<configuration.peerCapacity {
            (counters + index).initialize(to: PeerCounters())
        }
        drops = .allocate(capacity: PacketDropReason.allCases.count)
        for index in 0..<PacketDropReason.allCases.count {
            (drops + index).initialize(to: Counter())
        }
        self.table = Atomic(UInt(bitPattern: Unmanaged.passUnretained(table).toOpaque()))
    }

    deinit {
        counters.deallocate()
        drops.deallocate()
    }

    /// Publishes a table from the control thread. The caller must retain it until a later table is
    /// acknowledged.
    func publish(_ next: ForwardingTable) {
        table.store(
            UInt(bitPattern: Unmanaged.passUnretained(next).toOpaque()), ordering: .releasing)
        bell.ring()
    }

    /// The address of the published table, for the worker.
    @inline(__always)
    var publishedTable: UInt { table.load(ordering: .acquiring) }

    /// Called by the worker once it no longer uses tables older than `epoch`.
    func acknowledge(_ epoch: UInt64) {
        acknowledged.store(epoch, ordering: .releasing)
    }

    var acknowledgedEpoch: UInt64 { acknowledged.load(ordering: .acquiring) }

    func stop() {
        stopping.store(true, ordering: .releasing)
        bell.ring()
    }

    @inline(__always)
    var isStopping: Bool { stopping.load(ordering: .relaxed) }
}
