import MeshBase

/// A machine that offers a network, and how well it is reached.
package struct RouteCandidate: Hashable, Sendable {
    package let machine: NodeID
    /// Whether it answers. One in doubt carries where nobody else does.
    package let isSound: Bool
    /// Whether packets to it pass no other member and no stream.
    package let isDirect: Bool
    /// `nil` before it is known.
    package let roundTrip: Duration?

    package init(
        _ machine: NodeID, isSound: Bool = true, isDirect: Bool = true, roundTrip: Duration? = nil
    ) {
        self.machine = machine
        self.isSound = isSound
        self.isDirect = isDirect
        self.roundTrip = roundTrip
    }

    private var order: (Int, Int, Duration, NodeID) {
        (isSound ? 0 : 1, isDirect ? 0 : 1, roundTrip ?? .seconds(1), machine)
    }

    fileprivate func precedes(_ other: RouteCandidate) -> Bool { order < other.order }

    /// Whether connections are worth breaking for it: by 10 ms and a quarter of the round trip.
    fileprivate func isClearlyBetter(than other: RouteCandidate) -> Bool {
        if isSound != other.isSound { return isSound }
        if isDirect != other.isDirect { return isDirect }
        guard let own = roundTrip, let others = other.roundTrip else { return false }
        let gain = others - own
        return gain > .milliseconds(10) && gain * 4 > others
    }
}

/// The one of several machines through which a network is reached.
///
/// 1. One that answers beats one in doubt, at once.
/// 2. Another one that is clearly better takes over after ``holdDown``. Masqueraded connections
///    do not survive that, since each machine translates addresses by itself.
/// 3. Of equals the present one stays, and the first one is the same for every machine.
package struct RouteCarrier: Hashable, Sendable {
    package let machine: NodeID
    /// Since when another one has been clearly better.
    private(set) var isBeatenSince: BootInstant?

    /// Longer than a path takes to become direct, or than a burst of traffic delays answers.
    package static let holdDown = Duration.seconds(30)

    private init(_ machine: NodeID, isBeatenSince: BootInstant? = nil) {
        self.machine = machine
        self.isBeatenSince = isBeatenSince
    }

    /// - Parameter current: who carries the network so far.
    /// - Returns: `nil` without candidates.
    package static func choose(
        among candidates: [RouteCandidate], current: RouteCarrier?, at now: BootInstant
    ) -> RouteCarrier? {
        guard let best = candidates.min(by: { $0.precedes($1) }) else { return nil }
        guard let current, let present = candidates.first(where: { $0.machine == current.machine }),
            present.isSound || !best.isSound
        else { return RouteCarrier(best.machine) }
        guard best.isClearlyBetter(than: present) else { return RouteCarrier(present.machine) }
        let since = current.isBeatenSince ?? now
        return now - since >= holdDown
            ? RouteCarrier(best.machine) : RouteCarrier(present.machine, isBeatenSince: since)
    }
}
