import MeshBase
import NetAddress

/// Limits the new hosts that a node contacts in the public DHT, because each takes a flow in the
/// router's connection table. The machines of a site share one budget.
package struct HostBudget: Sendable {
    /// How much of the budget a lookup may use up.
    enum Claim: Sendable {
        case all
        /// Leaves a third to signals.
        case most
        /// For a lookup that waits for its turn. It is enough for a small DHT.
        case little
    }

    /// New hosts in any ``window``.
    var limit: Int = HostBudget.siteLimit
    private var lastContacts: [SocketAddress: BootInstant] = [:]
    /// When each flow of the last ``window`` was opened, oldest first.
    private var openings: [BootInstant] = []
    private var firstContact: BootInstant?

    /// How long routers keep an unreplied flow.
    private static let window: Duration = .seconds(30)
    /// A third of a small router's 1,024 flows.
    package static let siteLimit: Int = 360
    /// The most for one machine that does not represent its site, and for all of those together.
    private static let memberLimit: Int = 48
    private static let membersLimit: Int = 130
    /// Machines that start together need this long to find each other on the LAN.
    private static let warmUp: Duration = .seconds(3)
    /// The limit during ``warmUp``, and the least for a machine that needs signals.
    private static let minimum: Int = 32

    /// Returns one machine's part of the site's budget.
    ///
    /// - Parameter neighbors: the other machines on the LAN.
    package static func share(neighbors: Int, representsSite: Bool, needsSignals: Bool) -> Int {
        let members = min(neighbors * memberLimit, membersLimit)
        guard !representsSite else { return siteLimit - members }
        guard neighbors > 0 else { return siteLimit }
        // Two thirds of it must still be one host.
        return max(members / neighbors, needsSignals ? minimum : 2)
    }

    func admits(_ address: SocketAddress, _ claim: Claim, at now: BootInstant) -> Bool {
        guard !hasFlow(to: address, at: now) else { return true }
        let isWarm = firstContact.map { now - $0 >= Self.warmUp } ?? false
        let all = isWarm ? limit : min(limit, Self.minimum)
        let allowed =
            switch claim {
            case .all: all
            case .most: all * 2 / 3
            case .little: min(all * 2 / 3, Self.memberLimit)
            }
        return openings.count - openings.partitioningIndex { now - $0 < Self.window } < allowed
    }

    /// Counts a query. Polls and writes are few and cannot wait, so they are only counted.
    mutating func recordContact(with address: SocketAddress, at now: BootInstant) {
        firstContact = firstContact ?? now
        if !hasFlow(to: address, at: now) { openings.append(now) }
        lastContacts[address] = now
    }

    mutating func expire(at now: BootInstant) {
        openings.removeAll { now - $0 >= Self.window }
        lastContacts = lastContacts.filter { now - $0.value < Self.window }
    }

    private func hasFlow(to address: SocketAddress, at now: BootInstant) -> Bool {
        lastContacts[address].map { now - $0 < Self.window } ?? false
    }
}
