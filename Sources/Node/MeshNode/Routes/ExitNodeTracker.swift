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

    /// Describes the state, as a fragment to embed in a sentence.
    ///
    /// - Parameter name: the member's display name.
    package func text(name: String) -> String {
        switch self {
        case .unknown: "no member of the mesh is named \(name)"
        case .itself: "\(name) is this machine"
        case .notOffered: "\(name) is not an exit node"
        case .denied: "the access policy does not allow \(name) to be an exit node"
        case .cutOff: "\(name) cannot forward to the Internet"
        case .unreached: "\(name) does not respond"
        case .carrying(let families):
            "the Internet is reached through \(name) (\(families.names.joined(separator: " and ")))"
        }
    }

    /// The state with the step that makes `machine` carry traffic.
    package func diagnostic(_ machine: Remedy.Machine) -> Diagnostic {
        let remedy: Remedy =
            switch self {
            case .unknown, .itself, .carrying: Remedy()
            case .notOffered:
                Remedy(.set("offer-exit", on: .machine(machine)))
            case .denied: Remedy(.addToAccessPolicy(machine, list: "exits"))
            case .cutOff: Remedy(.run(.doctor, on: .machine(machine)))
            case .unreached: Remedy(.start([machine]))
            }
        return Diagnostic(
            families.isEmpty ? .exitUnavailable : .exitActive, families.isEmpty ? .problem : .good,
            text(name: machine.name), remedy: remedy)
    }
}

/// Tracks the exit node, which carries all traffic that no more specific route covers.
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

    /// Resolves the configured name. The result stays for as long as that machine is a member, unless
    /// another one replaces it, or its claim on the name was never established.
    mutating func select(_ name: String, _ machines: MachineDirectory) {
        let holder = machines.member(named: name)
        if let machine, machine == machines.id || machines.members[machine] != nil {
            guard let holder, holder != machine else { return }
            // On a new node, the entries of a namesake can arrive before those of the holder.
            let isProvisional = !machines.facts(of: machine).hasEstablishedHostname
            guard isProvisional || Succession(machines).predecessors(of: holder).contains(machine)
            else { return }
        }
        machine = holder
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
    /// - Parameter label: its display name.
    mutating func update(
        _ state: ExitState, label: String, fallback: ExitFallback, _ context: inout StepContext
    ) {
        let now = context.now.boot
        let former = self.state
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
            let message = state.diagnostic(Remedy.Machine(machine, name: label)).message
            context.log(carries ? .notice : .warning, message + end)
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
