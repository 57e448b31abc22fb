import DNS
import MeshBase
import NetAddress

/// Selects the members to contact among those that multicast DNS discovers.
///
/// A node contacts every member of a small link. On a crowded link it contacts a few, and learns of
/// the others from the ledger. It decides when its timers run, because a busy node has then read the
/// waiting packets and knows whether the link is crowded.
package struct LocalContacts: Sendable {
    /// How many members are contacted without waiting for further responses.
    static let firstCount: Int = 3
    /// The responses to a query arrive within this time.
    private static let responseTime: Duration = .milliseconds(150)

    /// The addresses of each member that awaits the decision.
    private var waiting: [[SocketAddress]] = []
    /// How many of them were among the first members on the link.
    private var waitingFirst: Int = 0
    /// When to call ``take(members:random:)``.
    package private(set) var deadline: BootInstant?

    package init() {}

    /// Adds a discovered member.
    ///
    /// - Parameter members: the number of discovered members, including this one.
    package mutating func add(_ addresses: [SocketAddress], members: Int, at now: BootInstant) {
        guard waiting.count < MulticastBrowser.maximumServices else { return }
        waiting.append(addresses)
        let isFirst = members <= Self.firstCount
        if isFirst { waitingFirst += 1 }
        deadline = earlier(deadline, isFirst ? now : now + Self.responseTime)
    }

    /// Returns the addresses of each member to contact, and forgets the others.
    package mutating func take(members: Int, random: inout SeededGenerator) -> [[SocketAddress]] {
        defer { self = LocalContacts() }
        guard members > MulticastDNS.crowdSize else { return waiting }
        // All nodes discover the members in the same order, and would otherwise select the same ones.
        guard waitingFirst == 0 else {
            return Array(waiting.shuffled(using: &random).prefix(waitingFirst))
        }
        // One node contacts each new member, on average.
        return waiting.filter { _ in Int.random(in: 0..<members, using: &random) == 0 }
    }
}
