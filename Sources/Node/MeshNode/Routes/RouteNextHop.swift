import MeshBase

/// A machine that could be the next hop, and the quality of the path to it.
package struct RouteCandidate: Hashable, Sendable {
    package let machine: NodeID
    /// Whether the router responds. A suspect router is used only if there is no other.
    package let isResponsive: Bool
    /// Whether the path uses neither a relay nor a stream.
    package let isDirect: Bool
    /// `nil` until it is measured.
    package let roundTrip: Duration?
    /// When its last packet arrived.
    package let lastResponse: BootInstant?

    package init(
        _ machine: NodeID, isResponsive: Bool = true, isDirect: Bool = true,
        roundTrip: Duration? = nil, lastResponse: BootInstant? = nil
    ) {
        self.machine = machine
        self.isResponsive = isResponsive
        self.isDirect = isDirect
        self.roundTrip = roundTrip
        self.lastResponse = lastResponse
    }

    private var order: (Int, Int, Duration, NodeID) {
        (isResponsive ? 0 : 1, isDirect ? 0 : 1, roundTrip ?? .seconds(1), machine)
    }

    fileprivate func precedes(_ other: RouteCandidate) -> Bool { order < other.order }

    /// Whether switching is worthwhile: a better state or path type, or a round
    /// trip that is shorter by more than 10 ms and 25%.
    fileprivate func isClearlyBetter(than other: RouteCandidate) -> Bool {
        if isResponsive != other.isResponsive { return isResponsive }
        if isDirect != other.isDirect { return isDirect }
        guard let own = roundTrip, let others = other.roundTrip else { return false }
        let gain = others - own
        return gain > .milliseconds(10) && gain * 4 > others
    }
}

extension [RouteCandidate] {
    /// Omits these machines, if another one responds.
    func avoiding(_ machines: Set<NodeID>) -> [RouteCandidate] {
        let others = filter { !machines.contains($0.machine) }
        return others.contains(where: \.isResponsive) ? others : self
    }
}

/// The machine that gets the new flows to a subnet, a Service or the Kubernetes API.
///
/// 1. An unresponsive machine is replaced by one that has responded since. Until then, the fault
///    may be this machine's own link.
/// 2. A clearly better machine takes over after ``holdDown``.
/// 3. On a tie the current machine stays. The initial tie-break is the same on every machine.
package struct RouteNextHop: Hashable, Sendable {
    package let machine: NodeID
    /// When another router became clearly better.
    private(set) var outperformedSince: BootInstant?
    /// When the machine was found unresponsive.
    private var silentSince: BootInstant?
    /// The machines that would replace it if they responded.
    package private(set) var awaited: [NodeID] = []

    /// Longer than a path takes to become direct, or than a traffic burst delays responses.
    package static let holdDown = Duration.seconds(30)

    private init(_ machine: NodeID, outperformedSince: BootInstant? = nil) {
        self.machine = machine
        self.outperformedSince = outperformedSince
    }

    /// - Parameter current: the destination's current next hop.
    /// - Returns: `nil` if there are no candidates.
    package static func choose(
        among candidates: [RouteCandidate], current: RouteNextHop?, at now: BootInstant
    ) -> RouteNextHop? {
        guard let best = candidates.min(by: { $0.precedes($1) }) else { return nil }
        guard let current, let present = candidates.first(where: { $0.machine == current.machine })
        else { return RouteNextHop(best.machine) }
        guard present.isResponsive else { return current.replacement(among: candidates, at: now) }
        guard best.isClearlyBetter(than: present) else { return RouteNextHop(present.machine) }
        let since = current.outperformedSince ?? now
        return now - since >= holdDown
            ? RouteNextHop(best.machine) : RouteNextHop(present.machine, outperformedSince: since)
    }

    private func replacement(among candidates: [RouteCandidate], at now: BootInstant)
        -> RouteNextHop
    {
        let since = silentSince ?? now
        let others = candidates.filter(\.isResponsive)
        let proven = others.filter { $0.lastResponse.map { $0 >= since } ?? false }
        if let best = proven.min(by: { $0.precedes($1) }) { return RouteNextHop(best.machine) }
        var hop = RouteNextHop(machine)
        (hop.silentSince, hop.awaited) = (since, others.map(\.machine).sorted())
        return hop
    }
}
