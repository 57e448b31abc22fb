import NetAddress

/// The standby routers of each subnet, which may send from it although traffic to it goes to
/// another peer. Hosts in a subnet with several routers choose their gateway independently (RFC
/// 3704 section 2.3).
struct StandbyTable: BitwiseCopyable {
    /// Maps an address to its subnet's row. There is no row if a longer prefix matches.
    private let rows: RouteTable
    /// Each row has one bit per peer slot.
    private let bits: UnsafeMutablePointer<UInt64>
    private let wordsPerRow: Int

    /// Returns `nil` if there are no standby routers.
    ///
    /// - Parameter routed: Every prefix that is routed to a peer.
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

    /// Whether the peer is a standby router for the packet's source subnet.
    ///
    /// - Parameter packet: Must have a complete IP header.
    @inline(__always)
    func admits(_ packet: UnsafePointer<UInt8>, from slot: Int32) -> Bool {
        let row =
            packet[0] >> 4 == 4
            ? rows.slot4(packet.network32(12)) : rows.slot6(packet.network128(8))
        return row >= 0 && bits[Int(row) * wordsPerRow + Int(slot) / 64] & (1 << (slot % 64)) != 0
    }
}
