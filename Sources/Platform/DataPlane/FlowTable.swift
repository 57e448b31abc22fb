import Glibc

/// Consecutive packets of one TCP connection or UDP flow, coalesced for a single write to the
/// interface.
struct CoalescedFlow: BitwiseCopyable {
    /// The first packet, whose headers become those of the coalesced packet.
    var head: UnsafeMutablePointer<UInt8>
    var isIPv6: Bool
    var isTCP: Bool
    /// The offsets of the TCP or UDP header and of the payload.
    var transport: Int
    var headerCount: Int
    /// The payload size of every packet but the last.
    var segmentSize: Int
    /// The size of the coalesced packet, including headers.
    var total: Int
    var nextSequence: UInt32
    var hash: UInt32
    /// No packet may be appended: the last one was short or had PSH set, or the kernel rejects
    /// coalesced packets.
    var isClosed: Bool
    var hasPush: Bool
    /// The first packet's checksum has been verified.
    var isVerified: Bool
    var vectorCount: Int
}

/// The flows of one receive batch. A batch with more flows than the capacity is written in parts.
struct FlowTable: ~Copyable {
    static let capacity = 16
    /// A virtio header, the first packet and up to 63 more payloads. The kernel rejects more
    /// segments (UDP_MAX_SEGMENTS, 64 before Linux 6.9).
    static let vectorsPerFlow = 65

    let flows: UnsafeMutablePointer<CoalescedFlow>
    private let vectors: UnsafeMutablePointer<iovec>
    private let headers: UnsafeMutablePointer<UInt8>
    private(set) var count = 0

    init() {
        flows = .allocate(capacity: FlowTable.capacity)
        vectors = PacketMemory.prefaulted(
            FlowTable.capacity * FlowTable.vectorsPerFlow, of: iovec())
        let bytes = FlowTable.capacity * 16
        headers = PacketMemory.prefaulted(bytes).bindMemory(to: UInt8.self, capacity: bytes)
    }

    deinit {
        flows.deallocate()
        vectors.deallocate()
        headers.deallocate()
    }

    @inline(__always)
    func vectors(_ index: Int) -> UnsafeMutablePointer<iovec> {
        vectors + index &* FlowTable.vectorsPerFlow
    }

    @inline(__always)
    func header(_ index: Int) -> UnsafeMutablePointer<UInt8> {
        headers + index &* 16
    }

    /// Returns the index of the flow that `packet` belongs to, or -1.
    @inline(__always)
    func find(
        _ packet: UnsafePointer<UInt8>, isIPv6: Bool, isTCP: Bool, transport: Int, hash: UInt32
    ) -> Int {
        var index = 0
        while index < count {
            let flow = flows + index
            if flow.pointee.hash == hash, flow.pointee.isIPv6 == isIPv6,
                flow.pointee.isTCP == isTCP
            {
                let head = UnsafePointer(flow.pointee.head)
                let isSame =
                    isIPv6
                    ? head.equals(packet, at: 8, count: 32) : head.equals(packet, at: 12, count: 8)
                if isSame, head.equals(packet, at: transport, count: 4) { return index }
            }
            index &+= 1
        }
        return -1
    }

    /// Adds a flow with one packet. The table must not be full.
    @inline(__always)
    mutating func append(_ flow: CoalescedFlow) {
        (flows + count).initialize(to: flow)
        let vectors = vectors(count)
        vectors[0] = iovec(iov_base: header(count), iov_len: VirtioHeader.count)
        vectors[1] = iovec(iov_base: flow.head, iov_len: flow.total)
        flows[count].vectorCount = 2
        count &+= 1
    }

    /// Removes a flow that has been written, and moves the last flow to its index.
    mutating func remove(_ index: Int) {
        count &-= 1
        if index == count { return }
        flows[index] = flows[count]
        let from = vectors(count)
        let to = vectors(index)
        memcpy(to + 1, from + 1, (flows[index].vectorCount &- 1) &* MemoryLayout<iovec>.stride)
        to[0] = iovec(iov_base: header(index), iov_len: VirtioHeader.count)
    }

    mutating func removeAll() {
        count = 0
    }
}
