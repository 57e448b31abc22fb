import MeshBase

/// A router that advertises a subnet, and the quality of the path to it.
package struct RouteCandidate: Hashable, Sendable {
    package let machine: NodeID
    /// Whether the router responds. A suspect router is used only if there is no other.
    package let isResponsive: Bool
    /// Whether the path uses neither a relay nor a stream.
    package let isDirect: Bool
    /// `nil` until it is measured.
    package let roundTrip: Duration?

    package init(
        _ machine: NodeID, isResponsive: Bool = true, isDirect: Bool = true,
        roundTrip: Duration? = nil
    ) {
        self.machine = machine
        self.isResponsive = isResponsive
        self.isDirect = isDirect
        self.roundTrip = roundTrip
    }

    private var order: (Int, Int, Duration, NodeID) {
        (isResponsive ? 0 : 1, isDirect ? 0 : 1, roundTrip ?? .seconds(1), machine)
    }

    fileprivate func precedes(_ other: RouteCandidate) -> Bool { order < other.order }

    /// Whether switching is worth breaking connections: a better state or path type, or a round
    /// trip that is shorter by more than 10 ms and 25%.
    fileprivate func isClearlyBetter(than other: RouteCandidate) -> Bool {
        if isResponsive != other.isResponsive { return isResponsive }
        if isDirect != other.isDirect { return isDirect }
        guard let own = roundTrip, let others = other.roundTrip else { return false }
        let gain = others - own
        return gain > .milliseconds(10) && gain * 4 > others
    }
}

/// The router selected as the next hop for a subnet.
///
/// 1. A responsive router replaces a suspect one immediately.
/// 2. A clearly better router takes over after ``holdDown``.
/// 3. On a tie the current router stays. The initial tie-break is the same on every machine.
///
/// Masqueraded connections do not survive a switch, because each router has its own NAT state.
package struct RouteNextHop: Hashable, Sendable {
    package let machine: NodeID
    /// When another router became clearly better.
    private(set) var outperformedSince: BootInstant?

    /// Longer than a path takes to become direct, or than a traffic burst delays responses.
    package static let holdDown = Duration.seconds(30)

    private init(_ machine: NodeID, outperformedSince: BootInstant? = nil) {
        self.machine = machine
        self.outperformedSince = outperformedSince
    }

    /// - Parameter current: the subnet's current next hop.
    /// - Returns: `nil` if there are no candidates.
    package static func choose(
        among candidates: [RouteCandidate], current: RouteNextHop?, at now: BootInstant
    ) -> RouteNextHop? {
        guard let best = candidates.min(by: { $0.precedes($1) }) else { return nil }
        guard let current, let present = candidates.first(where: { $0.machine == current.machine }),
            present.isResponsive || !best.isResponsive
        else { return RouteNextHop(best.machine) }
        guard best.isClearlyBetter(than: present) else { return RouteNextHop(present.machine) }
        let since = current.outperformedSince ?? now
        return now - since >= holdDown
            ? RouteNextHop(best.machine) : RouteNextHop(present.machine, outperformedSince: since)
    }
}
