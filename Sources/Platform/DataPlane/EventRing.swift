import CLinux
import Glibc
import MeshBase
import Synchronization

/// The type of an event from a packet thread to the control thread.
enum EventKind: UInt8 {
    case datagram
    case controlFrame
    case sessionWanted
    case bulkSent
    case sessionConfirmed
    case endpointMoved
    /// The payload is a `ParsedPacket`, and `localIndex` is its direction.
    case denied
    /// The payload is a `ParsedPacket`.
    case packetSampled
}

/// The fixed part of a ring entry; a payload may follow it.
struct EventHeader: BitwiseCopyable {
    var kind: UInt8 = 0
    var peer = PeerSlot(index: RouteTable.none, generation: 0)
    var localIndex: UInt32 = 0
    var address = clinux_address()
    var count = 0
    /// The enqueue time in boot clock nanoseconds, or 0 if the entry never goes stale.
    var arrival: UInt64 = 0

    init(
        _ kind: EventKind, peer: PeerSlot = PeerSlot(index: RouteTable.none, generation: 0),
        localIndex: UInt32 = 0, address: clinux_address = clinux_address(), count: Int = 0,
        arrival: UInt64 = 0
    ) {
        self.kind = kind.rawValue
        self.peer = peer
        self.localIndex = localIndex
        self.address = address
        self.count = count
        self.arrival = arrival
    }
}

/// A bounded queue from one packet thread to the control thread. A full ring rejects new entries,
/// so the packet thread never blocks and memory never grows.
final class EventRing: @unchecked Sendable {
    /// The size of an entry, including its header. Fits control frames and any datagram on a path
    /// with an MTU of 1,500.
    static let stride = 2048
    static let maximumPayload = stride - MemoryLayout<EventHeader>.stride

    private let memory: UnsafeMutableRawPointer
    private let mask: UInt64
    private let head = Atomic<UInt64>(0)
    private let tail = Atomic<UInt64>(0)
    /// Used only by the control thread.
    private var limit = SojournLimit()

    /// - Parameter capacity: A power of two.
    init(capacity: Int) {
        precondition(
            capacity > 0 && capacity & (capacity - 1) == 0, "the capacity must be a power of two")
        // Not prefaulted: most of the ring is used only during floods, and events are off the fast
        // path.
        memory = .allocate(byteCount: capacity * EventRing.stride, alignment: 64)
        mask = UInt64(capacity - 1)
    }

    deinit {
        memory.deallocate()
    }

    /// Appends an entry. Returns `false` if the ring is full or the payload is too long.
    func push(_ header: EventHeader, _ payload: UnsafePointer<UInt8>?) -> Bool {
        let position = tail.load(ordering: .relaxed)
        if position &- head.load(ordering: .acquiring) > mask { return false }
        if header.count > EventRing.maximumPayload { return false }
        let entry = memory + Int(position & mask) &* EventRing.stride
        entry.storeBytes(of: header, as: EventHeader.self)
        if let payload, header.count > 0 {
            memcpy(entry + MemoryLayout<EventHeader>.stride, payload, header.count)
        }
        tail.store(position &+ 1, ordering: .releasing)
        return true
    }

    /// Removes and returns the oldest entry. Call it on the control thread.
    func pop() -> (EventHeader, [UInt8])? {
        let position = head.load(ordering: .relaxed)
        if position == tail.load(ordering: .acquiring) {
            limit.emptied()
            return nil
        }
        let entry = memory + Int(position & mask) * EventRing.stride
        let header = entry.load(as: EventHeader.self)
        let payload = UnsafeRawBufferPointer(
            start: entry + MemoryLayout<EventHeader>.stride, count: header.count)
        let bytes = Array(payload)
        head.store(position &+ 1, ordering: .releasing)
        return (header, bytes)
    }

    /// Whether a timestamped entry is still fresh enough to handle. The control thread must call it
    /// for every such entry, in order.
    func admits(_ header: EventHeader, at now: BootInstant) -> Bool {
        limit.admits(from: BootInstant(nanoseconds: header.arrival), at: now)
    }
}
