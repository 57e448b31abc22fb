import LinuxIO
import MeshBase

/// The events that wake the reconciler.
struct HostEvents: ~Copyable {
    struct Changes {
        /// The intent, or links, addresses, routes, rules or forwarding sysctls.
        let network: Bool
        let ownTables: Bool
        let otherTables: Bool
        let resolverFiles: Bool
    }

    private let bell: Doorbell
    private let routing: NetlinkEvents
    /// `nil` if the kernel has no nftables.
    private let filter: NetlinkEvents?
    private let files: FileWatch?
    private let ownTables: Set<String>
    private let poller: Poller

    init(_ bell: Doorbell, interface: String, files: FileWatch?) throws {
        let routing = try NetlinkEvents(.routing)
        let filter = try? NetlinkEvents(.nftables)
        let poller = try Poller()
        let descriptors = [
            bell.descriptor, routing.descriptor, filter?.descriptor, files?.descriptor,
        ]
        for case let descriptor? in descriptors {
            try poller.add(descriptor, token: 0)
        }
        (self.bell, self.routing, self.filter) = (bell, routing, filter)
        ownTables = Set(NFTable.names(for: interface))
        self.files = files
        self.poller = poller
    }

    /// Waits for an event or the deadline, and returns what has changed since the last call.
    func wait(until deadline: BootInstant) -> Changes {
        _ = poller.wait(until: deadline)
        let isRung = bell.answer()
        let isRouted = !routing.drain().isEmpty
        // After an overrun, any table may have changed.
        let tables: Set<String>? = if let filter { filter.drainTables() } else { [] }
        return Changes(
            network: isRung || isRouted, ownTables: tables?.isDisjoint(with: ownTables) != true,
            otherTables: tables?.isSubset(of: ownTables) != true,
            resolverFiles: files?.drain() ?? false)
    }
}
