import MeshBase

/// Decides when this server moves the datastore's leadership to the site with the most servers.
///
/// Every write passes through the leader, so a distant leader adds its round trips to all of them.
/// The servers exchange no messages about a move. They take turns, and the next probe shows the result:
///
/// 1. The leader, which can hand over even if its client port is closed to the mesh.
/// 2. Each server at the preferred site, in case the leader fails.
package struct LeaderPlacement: Hashable, Sendable {
    /// A voter that is reachable and reports a working datastore.
    package struct Server: Hashable, Sendable {
        package var node: NodeID
        /// `nil` if unknown.
        package var site: String?

        package init(node: NodeID, site: String?) {
            self.node = node
            self.site = site
        }
    }

    /// A leader outside the site that has the most servers.
    package struct Misplacement: Hashable, Sendable {
        package var leader: NodeID
        package var preferredSite: String
        /// The servers at that site, sorted.
        package var successors: [NodeID]

        /// Returns `nil` if the leader is well placed, no site has the most servers, or a site is unknown.
        package init?(leader: NodeID, servers: [Server]) {
            let sites = Dictionary(grouping: servers, by: \.site)
            guard sites[nil] == nil, servers.contains(where: { $0.node == leader }),
                let (name, largest) = sites.max(by: { $0.value.count < $1.value.count }), let name,
                sites.values.count(where: { $0.count == largest.count }) == 1,
                !largest.contains(where: { $0.node == leader })
            else { return nil }
            self.leader = leader
            preferredSite = name
            successors = largest.map(\.node).sorted()
        }
    }

    /// Several probes, and longer than a server takes to stop or be revoked after its handover.
    private static let turn: Duration = .seconds(30)
    /// An attempt can drop a write. The pause doubles after a success too, so that servers that
    /// disagree about the sites rarely take the leadership from each other.
    private static let backoff: ClosedRange<Duration> = .seconds(60)...Duration.seconds(1_800)
    /// Longer than the longest pause, so that repeated attempts never restart the backoff.
    private static let backoffLifetime: Duration = .seconds(3_600)
    /// Enough for every server to have tried twice.
    package static let overdueLimit: Duration = .seconds(300)

    private var misplacement: Misplacement?
    private var since: BootInstant = .zero
    private var lastAttempt: BootInstant?
    private var attempts: Int = 0
    private var pause: Duration = .zero

    package init() {}

    /// Handles the result of a probe.
    ///
    /// - Parameter current: `nil` also while the leadership must not move.
    /// - Returns: the server to which `node` must move the leadership now.
    package mutating func update(_ current: Misplacement?, on node: NodeID, at now: BootInstant)
        -> NodeID?
    {
        if current != misplacement { since = now }
        misplacement = current
        if let lastAttempt, now - lastAttempt >= Self.backoffLifetime {
            self.lastAttempt = nil
            attempts = 0
            pause = .zero
        }
        guard let current,
            let rank = ([current.leader] + current.successors).firstIndex(of: node),
            now - since >= Self.turn * (rank + 1),
            lastAttempt.map({ now - $0 >= pause }) ?? true
        else { return nil }
        let successor = rank == 0 ? current.successors[attempts % current.successors.count] : node
        lastAttempt = now
        attempts += 1
        pause = min(max(pause * 2, Self.backoff.lowerBound), Self.backoff.upperBound)
        return successor
    }

    /// Call when the probes are interrupted. The backoff continues.
    package mutating func restartWait() { misplacement = nil }

    /// Returns the misplacement if it has outlasted the attempts to end it.
    package func overdue(at now: BootInstant) -> Misplacement? {
        now - since >= Self.overdueLimit ? misplacement : nil
    }

    package func fingerprint(into print: inout Fingerprint) {
        print.mix(since)
        print.mix(lastAttempt)
        print.mix(attempts)
    }
}
