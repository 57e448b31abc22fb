import MeshBase

/// What happens to packets for the Internet while the member that shall carry them is away.
package enum ExitFallback: String, Hashable, Sendable, CaseIterable {
    /// They go nowhere.
    case block
    /// They leave as if no member had been named.
    case direct
}

/// How a member does as this machine's exit node.
package enum ExitState: Hashable, Sendable {
    /// No machine of the mesh is called so, yet.
    case unknown
    case itself
    /// It runs a release that knows of no such thing.
    case outdated
    case notOffered
    /// It is an exit node, but has no default route or cannot install its firewall rules.
    case cutOff
    case unreached
    case carrying(InternetFamilies)

    package var families: InternetFamilies {
        if case .carrying(let families) = self { families } else { [] }
    }

    /// The state and what to do about it, for the middle of a sentence.
    ///
    /// - Parameter name: what people call the member.
    package func text(name: String) -> String {
        switch self {
        case .unknown: "no member of the mesh is named \(name)"
        case .itself: "\(name) is this machine: set --exit-node to another member"
        case .outdated: "\(name) runs a release without exit node support: upgrade it"
        case .notOffered:
            "\(name) is not an exit node: restart it with `edgevpn-swift up --offer-exit`"
        case .cutOff: "\(name) cannot forward to the Internet: run `edgevpn-swift doctor` there"
        case .unreached: "\(name) does not respond"
        case .carrying(let families):
            "the Internet is reached through \(name) (\(families.names.joined(separator: " and ")))"
        }
    }
}

/// The member through which this machine reaches what no more specific route covers.
///
/// A name is looked up once in the life of a node: a machine that takes the name later, while its
/// owner is away, gets no packets.
struct ExitChoice: Sendable {
    /// As the operator gave it; `nil` for none.
    let name: String?
    let fallback: ExitFallback
    private(set) var machine: NodeID?
    private(set) var state = ExitState.unknown
    /// `nil` before the first look.
    private var since: BootInstant?
    /// What the log said last.
    private var told: ExitState?
    /// When to look at the member again; `nil` while only an event can change anything.
    private(set) var deadline: BootInstant?

    /// Until when traffic may leave directly although the fallback is `block`.
    private(set) var bypassEnd: BootInstant?

    private static let interval = Duration.seconds(1)
    /// A member's name and facts come a moment after its first answer.
    private static let startupGrace = Duration.seconds(5)

    init(_ configuration: NodeConfiguration) {
        name = configuration.exitNode
        fallback = configuration.exitFallback
        deadline = name == nil ? nil : .zero
    }

    /// Has the next step look at the member anew.
    mutating func reconsider(at now: BootInstant) {
        if name != nil { deadline = now }
    }

    /// Lifts the block until the exit node is reachable, but at most for `duration`.
    mutating func bypass(for duration: Duration, _ context: inout StepContext) {
        bypassEnd = context.now.boot + duration
        context.log(.warning, "the kill switch is lifted: traffic bypasses the exit node")
        context.act(.forwardingChanged)
    }

    /// Records how the member does now.
    ///
    /// - Parameters:
    ///   - machine: whom the name means.
    ///   - label: what people call it.
    mutating func update(
        _ machine: NodeID?, _ state: ExitState, label: String, _ context: inout StepContext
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
            context.act(.forwardingChanged)
        }
        if state != told, carries || now - began >= Self.startupGrace {
            told = state
            let end = carries ? "" : "; \(consequence)"
            context.log(carries ? .notice : .warning, state.text(name: label) + end)
        }
        deadline = carries ? nil : now.nextMultiple(of: Self.interval)
        if state.families != former.families { context.act(.forwardingChanged) }
    }

    /// Whether traffic is dropped while the exit node is unreachable.
    var blocks: Bool { fallback == .block && bypassEnd == nil }

    private var consequence: String {
        blocks
            ? "the kill switch is blocking Internet traffic"
            : "Internet traffic bypasses the exit node for now"
    }

    func fingerprint(into fingerprint: inout Fingerprint) {
        if let machine { fingerprint.mix(machine) }
        fingerprint.mix("\(state)")
        fingerprint.mix(deadline)
        fingerprint.mix(bypassEnd)
    }
}
