import Glibc
import WireGuard

/// The header of a ``Fragment``, for the packet loops.
enum FragmentHeader {
    static var count: Int { Fragment.headerCount }
    static var marker: UInt8 { Fragment.marker }
    static let mask: UInt8 = 0xF0

    /// Writes the header of a fragment of `length` bytes.
    static func write(_ start: UnsafeMutablePointer<UInt8>, isSecond: Bool, length: Int) {
        start[0] = marker | (isSecond ? 1 : 0)
        start[1] = 0
        start.storeNetwork(UInt16(truncatingIfNeeded: length), at: 2)
    }
}

/// Fragments that await reassembly. They have passed authentication and the replay check, so only
/// peers can fill this table.
struct ReassemblyTable: ~Copyable {
    private struct Entry: BitwiseCopyable {
        var session: UInt32 = 0
        /// The counter of the first fragment.
        var counter: UInt64 = 0
        /// The length of each fragment, or 0 until it arrives.
        var first = 0
        var second = 0
        /// The ECN field of the fragment that arrived first.
        var mark: UInt8 = 0
        /// The batch in which the packet was reassembled. The buffer is in use until that batch
        /// ends.
        var reassembledInBatch: UInt64 = 0
    }

    enum Outcome {
        case joined(UnsafeMutablePointer<UInt8>, Int, mark: UInt8)
        /// The other fragment is still missing. `hasReplaced` is set if an incomplete packet was
        /// evicted.
        case waits(hasReplaced: Bool)
        case malformed
    }

    /// Fragments arrive close together. This bounds the reordering that is tolerated.
    private static let capacity = 32
    private let entries: UnsafeMutablePointer<Entry>
    /// For each entry, a packet buffer followed by a buffer for the second fragment. Not
    /// prefaulted, because most paths never need fragmentation.
    private let storage: UnsafeMutablePointer<UInt8>
    private let stride: Int
    private let mtu: Int
    private var next = 0
    /// Counts receive batches.
    var batch: UInt64 = 0

    init(mtu: Int) {
        self.mtu = mtu
        stride = (mtu + 63) & ~63
        entries = PacketMemory.prefaulted(ReassemblyTable.capacity, of: Entry())
        storage = .allocate(capacity: ReassemblyTable.capacity * 2 * stride)
    }

    deinit {
        entries.deallocate()
        storage.deallocate()
    }

    /// Whether the next entry to be reused holds a packet of the current batch.
    var nextIsInUse: Bool { entries[next].reassembledInBatch == batch && batch != 0 }

    /// Adds a fragment. If it completes a packet, returns that packet, which is valid until the
    /// batch ends.
    mutating func take(
        _ piece: UnsafePointer<UInt8>, count: Int, session: UInt32, counter: UInt64, mark: UInt8
    ) -> Outcome {
        guard count > FragmentHeader.count, piece[0] & 0x0E == 0, piece[1] == 0 else {
            return .malformed
        }
        let length = piece.network16(2)
        let isSecond = piece[0] & 1 == 1
        guard length > 0, length <= count - FragmentHeader.count, length < mtu,
            !isSecond || counter > 0
        else { return .malformed }
        let base = isSecond ? counter - 1 : counter
        var hasReplaced = false
        var index = find(session, base)
        if index < 0 {
            index = next
            next = (next + 1) % ReassemblyTable.capacity
            hasReplaced = (entries[index].first == 0) != (entries[index].second == 0)
            entries[index] = Entry(session: session, counter: base, mark: mark)
        }
        let packet = storage + index * 2 * stride
        memcpy(isSecond ? packet + stride : packet, piece + FragmentHeader.count, length)
        if isSecond { entries[index].second = length } else { entries[index].first = length }
        let (first, second) = (entries[index].first, entries[index].second)
        guard first > 0, second > 0 else { return .waits(hasReplaced: hasReplaced) }
        guard first + second <= mtu else {
            entries[index] = Entry()
            return .malformed
        }
        memcpy(packet + first, packet + stride, second)
        entries[index].reassembledInBatch = batch
        return .joined(
            packet, first + second, mark: ECNField.joined(entries[index].mark, mark))
    }

    private func find(_ session: UInt32, _ counter: UInt64) -> Int {
        for index in 0..<ReassemblyTable.capacity {
            let entry = entries + index
            if entry.pointee.counter == counter, entry.pointee.session == session,
                (entry.pointee.first == 0) != (entry.pointee.second == 0)
            {
                return index
            }
        }
        return -1
    }
}
