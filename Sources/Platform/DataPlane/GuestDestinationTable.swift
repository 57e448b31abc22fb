import NetAddress

/// The destinations that each guest may send to.
struct GuestDestinationTable: BitwiseCopyable {
    /// One for each distinct list of destinations, since most guests have the same list.
    private let tables: UnsafeMutablePointer<RouteTable>
    private let tableCount: Int
    /// For each peer slot, the position of its table.
    private let positions: UnsafeMutablePointer<Int>

    /// Returns `nil` if there are no guests.
    init?(_ guests: [(destinations: [IPPrefix], slot: Int32)], slotCount: Int) {
        guard !guests.isEmpty else { return nil }
        // The first list is empty: a slot without a guest is allowed nothing.
        var lists: [[IPPrefix]] = [[]]
        positions = .allocate(capacity: slotCount)
        positions.initialize(repeating: 0, count: slotCount)
        for (destinations, slot) in guests {
            let position = lists.firstIndex(of: destinations) ?? lists.count
            if position == lists.count { lists.append(destinations) }
            positions[Int(slot)] = position
        }
        tableCount = lists.count
        tables = .allocate(capacity: lists.count)
        for (position, list) in lists.enumerated() {
            (tables + position).initialize(to: RouteTable(list.map { ($0, 0) }))
        }
    }

    func deallocate() {
        for position in 0..<tableCount { tables[position].deallocate() }
        tables.deallocate()
        positions.deallocate()
    }

    /// Whether the guest in `slot` may send to the packet's destination.
    ///
    /// - Parameter packet: Must have a complete IP header.
    @inline(__always)
    func allows(_ packet: UnsafePointer<UInt8>, from slot: Int32) -> Bool {
        let table = tables[positions[Int(slot)]]
        let match =
            packet[0] >> 4 == 4
            ? table.slot4(packet.network32(16)) : table.slot6(packet.network128(24))
        return match != RouteTable.none
    }
}
