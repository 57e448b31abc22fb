import NetAddress

/// Which peers may send from a network besides the one that its packets are sent to. The hosts of a
/// network with several routers choose theirs without asking us (RFC 3704 section 2.3).
struct StandbyTable: BitwiseCopyable {
    /// The row of the network that an address is in; none where a longer prefix has the address.
    private let rows: RouteTable
    /// In each row a bit for each peer slot.
    private let bits: UnsafeMutablePointer<UInt64>
    private let wordsPerRow: Int

    /// `nil` where nobody stands by.
    ///
    /// - Parameter routed: every prefix that packets are sent to.
    init?(_ standbys: [(prefix: IPPrefix, slot: Int32)], routed: [IPPrefix], slotCount: Int) {
        guard !standbys.isEmpty else { return nil }
        let networks = Dictionary(grouping: standbys, by: \.prefix)
        wordsPerRow = slotCount / 64 + 1
        bits = .allocate(capacity: networks.count * wordsPerRow)
        bits.initialize(repeating: 0, count: networks.count * wordsPerRow)
        var numbers: [IPPrefix: Int32] = [:]
        for (row, (network, peers)) in networks.enumerated() {
            numbers[network] = Int32(row)
            for (_, slot) in peers { bits[row * wordsPerRow + Int(slot) / 64] |= 1 << (slot % 64) }
        }
        rows = RouteTable(routed.map { ($0, numbers[$0] ?? RouteTable.none) })
    }

    func deallocate() {
        rows.deallocate()
        bits.deallocate()
    }

    /// Whether the peer stands by for the network of the packet's source.
    ///
    /// - Parameter packet: with a whole IP header.
    @inline(__always)
    func admits(_ packet: UnsafePointer<UInt8>, from slot: Int32) -> Bool {
        let row =
            packet[0] >> 4 == 4
            ? rows.slot4(packet.network32(12)) : rows.slot6(packet.network128(8))
        return row >= 0 && bits[Int(row) * wordsPerRow + Int(slot) / 64] & (1 << (slot % 64)) != 0
    }
}
