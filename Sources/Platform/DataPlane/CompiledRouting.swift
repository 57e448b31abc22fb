import AccessPolicy
import NetAddress
import WireGuard

/// The routes and the filter of a ``ForwardingSnapshot``, compiled for the packet loops. Immutable.
///
/// They take most of the time to compile, so tables that differ only in their tunnels share them.
final class CompiledRouting: @unchecked Sendable {
    /// Greater than the highest slot index.
    let slotCount: Int
    let routes: RouteTable
    let routesWithoutExit: RouteTable?
    let anycast: UnsafeMutablePointer<AnycastTable>?
    let standbys: StandbyTable?
    let hasGuests: Bool
    let guestDestinations: GuestDestinationTable?
    let access: UnsafeMutablePointer<AccessView>?
    /// Retains what `access` points to.
    private let filter: (compiled: PacketFilter, flows: UDPFlowMemory)?
    /// Retains what `anycast` points to.
    private let pins: PinnedFlowMemory?

    /// - Parameters:
    ///   - slots: The slot of each peer in the snapshot.
    ///   - flows: Evaluated only if the snapshot has a filter.
    ///   - pins: Evaluated only if the snapshot has anycast routes.
    init(
        _ snapshot: ForwardingSnapshot, slots: [PeerSlot], slotCount: Int,
        flows: @autoclosure () -> UDPFlowMemory, pins: @autoclosure () -> PinnedFlowMemory
    ) {
        self.slotCount = slotCount
        filter = snapshot.filter.map { ($0, flows()) }
        access = filter.map { compiled, flows in
            PacketMemory.prefaulted(
                1, of: AccessView(classifier: compiled.classifier, flows: flows.table))
        }
        var routed: [(IPPrefix, Int32)] = []
        var exits: [(IPPrefix, Int32)] = []
        var standbys: [(IPPrefix, Int32)] = []
        var guests: [([IPPrefix], Int32)] = []
        for (peer, slot) in zip(snapshot.peers, slots) {
            routed += peer.prefixes.map { ($0, slot.index) }
            exits += peer.exitPrefixes.map { ($0, slot.index) }
            standbys += peer.standbyPrefixes.map { ($0, slot.index) }
            if peer.isGuest { guests.append((peer.guestDestinations, slot.index)) }
        }
        // Of two equal prefixes the later one wins, so subnet routes take precedence over exit
        // routes.
        let all = exits + routed
        let memory = snapshot.anycastRoutes.isEmpty ? nil : pins()
        self.pins = memory
        anycast = memory.map {
            PacketMemory.prefaulted(
                1, of: AnycastTable(snapshot, slots: slots, ordinary: all, memory: $0))
        }
        routes = RouteTable(all)
        routesWithoutExit = guests.isEmpty || exits.isEmpty ? nil : RouteTable(routed)
        self.standbys = StandbyTable(standbys, routed: routed.map(\.0), slotCount: slotCount)
        hasGuests = !guests.isEmpty
        guestDestinations = GuestDestinationTable(guests, slotCount: slotCount)
    }

    deinit {
        routes.deallocate()
        routesWithoutExit?.deallocate()
        anycast?.pointee.deallocate()
        anycast?.deallocate()
        standbys?.deallocate()
        guestDestinations?.deallocate()
        access?.deallocate()
    }
}
