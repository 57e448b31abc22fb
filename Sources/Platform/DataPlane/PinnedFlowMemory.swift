import Cryptography
import Glibc
import MeshBase
import Synchronization

/// Owns a ``PinnedFlowTable`` and the tags of its machines. In a mapped file, they outlive the
/// process, however it exits. Only the control thread calls it.
///
///     marker (8), hash key (32), padding (24)
///     for each tag, the first eight bytes of a peer's key, or 0
///     the records
final class PinnedFlowMemory: @unchecked Sendable {
    /// The tag of this machine.
    static var localTag: UInt16 { 0 }

    /// "EVflows" and the layout's version. Any other content is discarded.
    private static let marker: UInt64 = 0x4556_666C_6F77_7301
    private static let keysOffset = 64
    private static let recordsOffset = keysOffset + PinnedFlowTable.tagCount * 8
    private static let size = recordsOffset + PinnedFlowTable.capacity * 8

    let table: PinnedFlowTable
    private let memory: UnsafeMutableRawPointer
    private let isMapped: Bool
    private let keys: UnsafeMutablePointer<UInt64>
    private var tags: [UInt64: UInt16] = [:]
    private var nextTag = 1

    /// - Parameter file: a descriptor, which this closes. Without a usable one, the table is in
    ///   ordinary memory.
    init(file: Int32?) {
        let mapped = file.flatMap(Self.map)
        let memory = mapped ?? PacketMemory.prefaulted(Self.size)
        if memory.load(as: UInt64.self) != Self.marker {
            memset(memory, 0, Self.size)
            memory.storeBytes(of: FlowHash(), toByteOffset: 8, as: FlowHash.self)
            memory.storeBytes(of: Self.marker, as: UInt64.self)
        }
        self.memory = memory
        isMapped = mapped != nil
        keys = (memory + Self.keysOffset).bindMemory(
            to: UInt64.self, capacity: PinnedFlowTable.tagCount)
        table = PinnedFlowTable(
            records: (memory + Self.recordsOffset).bindMemory(
                to: Atomic<UInt64>.self, capacity: PinnedFlowTable.capacity),
            hasher: memory.load(fromByteOffset: 8, as: FlowHash.self))
        while nextTag < PinnedFlowTable.tagCount, keys[nextTag] != 0 {
            tags[keys[nextTag]] = UInt16(truncatingIfNeeded: nextTag)
            nextTag += 1
        }
    }

    deinit {
        if isMapped { munmap(memory, Self.size) } else { memory.deallocate() }
    }

    /// Returns `nil` for a peer that has never had flows.
    func tag(of peer: StaticPublicKey) -> UInt16? { tags[Self.word(of: peer)] }

    /// Once all tags are in use, takes that of a machine that is not among `peers`, and drops its flows.
    func assignTag(to peer: StaticPublicKey, among peers: some Sequence<StaticPublicKey>) {
        guard tag(of: peer) == nil else { return }
        var index = nextTag
        if index < PinnedFlowTable.tagCount {
            nextTag += 1
        } else {
            let present = Set(peers.map(Self.word))
            guard let unused = (1..<index).first(where: { !present.contains(keys[$0]) }) else {
                return
            }
            index = unused
            table.removeFlows(ofTag: UInt16(truncatingIfNeeded: index))
            tags[keys[index]] = nil
        }
        keys[index] = Self.word(of: peer)
        tags[keys[index]] = UInt16(truncatingIfNeeded: index)
    }

    private static func word(of peer: StaticPublicKey) -> UInt64 { max(peer.bytes.prefix64, 1) }

    private static func map(_ file: Int32) -> UnsafeMutableRawPointer? {
        defer { close(file) }
        // Writing reserves the space. In a sparse file, a full file system would cause SIGBUS.
        if lseek(file, 0, SEEK_END) != size {
            let zeroes = [UInt8](repeating: 0, count: size)
            guard ftruncate(file, 0) == 0, pwrite(file, zeroes, size, 0) == size else { return nil }
        }
        let memory = mmap(nil, size, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0)
        return Int(bitPattern: memory) == -1 ? nil : memory
    }
}
