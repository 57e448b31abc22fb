import MeshBase

/// What to do with Internet traffic while the exit node is unreachable.
package enum ExitFallback: String, Hashable, Sendable, CaseIterable {
    /// Drop it (the kill switch).
    case block
    /// Send it directly, as if no exit node were configured.
    case direct
}

/// The status of the configured exit node.
package enum ExitState: Hashable, Sendable {
    /// No known member has this name yet.
    case unknown
    case itself
    /// It runs a release without exit node support.
    case outdated
    case notOffered
    /// The access policy does not allow it to be an exit node.
    case denied
    /// It is an exit node, but has no default route or cannot install its firewall rules.
    case cutOff
    case unreached
    case carrying(InternetFamilies)

    package var families: InternetFamilies {
        if case .carrying(let families) = self { families } else { [] }
    }

    /// Describes the state and its fix, as a fragment to embed in a sentence.
    ///
    /// - Parameter name: the member's display name.
    package func text(name: String) -> String {
        switch self {
        case .unknown: "no member of the mesh is named \(name)"
        case .itself:
            "\(name) is this machine: select another member with "
                + "`edgevpn-swift set --exit-node NAME`"
        case .outdated: "\(name) runs a release without exit node support: upgrade it"
        case .notOffered:
            "\(name) is not an exit node: run `edgevpn-swift set --offer-exit` there"
        case .denied: "the access policy does not allow \(name) to be an exit node: add it to exits"
        case .cutOff: "\(name) cannot forward to the Internet: run `edgevpn-swift doctor` there"
        case .unreached: "\(name) does not respond"
        case .carrying(let families):
            "the Internet is reached through \(name) (\(families.names.joined(separator: " and ")))"
        }
    }
}

/// Tracks the exit node, which carries all traffic that no more specific route covers.
///
/// The name is resolved only once after it is configured, so a machine that takes the name while
/// its owner is offline gets no traffic.
struct ExitNodeTracker: Sendable {
    private(set) var machine: NodeID?
    private(set) var state = ExitState.unknown
    /// When the current state began; `nil` before the first check.
    private var since: BootInstant?
    /// The last logged state.
    private var told: ExitState?
    /// When to check the exit node again; `nil` while only an event can change its state.
    private(set) var deadline: BootInstant?

    /// Until when traffic may leave directly although the fallback is `block`.
    private(set) var bypassEnd: BootInstant?

    private static let interval = Duration.seconds(1)
    /// A member's name and facts arrive shortly after its first response.
    private static let startupGrace = Duration.seconds(5)

    init(_ settings: NodeSettings) {
        deadline = settings.exitNode == nil ? nil : .zero
    }

    /// Schedules an immediate check.
    mutating func reconsider(at now: BootInstant) { deadline = now }

    mutating func endBypass() { bypassEnd = nil }

    /// Lifts the block until the exit node is reachable, but at most for `duration`.
    mutating func bypass(for duration: Duration, _ context: inout StepContext) {
        bypassEnd = context.now.boot + duration
        context.log(.warning, "the kill switch is lifted: traffic bypasses the exit node")
    }

    /// Records the exit node's current state.
    ///
    /// - Parameters:
    ///   - machine: the node that the name resolves to.
    ///   - label: its display name.
    mutating func update(
        _ machine: NodeID?, _ state: ExitState, label: String, fallback: ExitFallback,
        _ context: inout StepContext
    ) {
        let now = context.now.boot
        let former = self.state
        self.machine = machine
        let began = state == former ? since ?? now : now
        (self.state, since) = (state, began)
        let carries = !state.families.isEmpty
        if let end = bypassEnd, carries || end <= now {
            bypassEnd = nil
            context.log(.notice, "the kill switch is on again")
        }
        if state != told, carries || now - began >= Self.startupGrace {
            told = state
            let end = carries ? "" : "; \(consequence(of: fallback))"
            context.log(carries ? .notice : .warning, state.text(name: label) + end)
        }
        deadline = carries ? nil : now.nextMultiple(of: Self.interval)
    }

    /// Whether traffic is dropped while the exit node is unreachable.
    func blocks(_ fallback: ExitFallback) -> Bool { fallback == .block && bypassEnd == nil }

    private func consequence(of fallback: ExitFallback) -> String {
        blocks(fallback)
            ? "the kill switch is blocking Internet traffic"
            : "Internet traffic bypasses the exit node for now"
    }
}
