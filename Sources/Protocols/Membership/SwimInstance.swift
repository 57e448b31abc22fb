import Cryptography
import MeshBase

/// The failure detector: SWIM with Lifeguard's three refinements (arXiv 1707.00788), which also
/// uses tunnel traffic as evidence.
///
/// 1. `heard(from:)`: any authenticated packet proves its sender alive, so busy peers are not
///    probed.
/// 2. `timeout`: runs one probe per interval: a ping, three indirect pings, then suspicion.
/// 3. `receive`: sends acks, serves indirect probes, merges rumors and refutes those about this
///    node.
/// 4. An expired suspicion marks a member dead. A packet from it marks it alive again.
///
/// Rumors piggyback on every message, and are also gossiped separately while any are queued. They
/// are authenticated only hop by hop: a malicious member can make a node look dead to peers that
/// have had no recent packet from it. Never base authorization on a member's state.
package struct SwimInstance: Sendable {
    package let local: NodeID
    package let timing: SwimTiming

    var incarnation: UInt32
    var hasLeft = false
    /// Lifeguard's local health multiplier, from 0 (healthy) to 8 (own timing is unreliable).
    package internal(set) var localHealth = 0
    /// A decaying maximum of recent probe round-trip times.
    var slowestProbeRoundTrip = Duration.zero
    var sequence: UInt32 = 0

    var members: [NodeID: SwimMember] = [:]
    /// Admitted members, ordered by ring position.
    var ring: [RingEntry] = []
    /// The members of `ring` that are alive or suspect.
    var present: [RingEntry] = []
    var suspects: Set<NodeID> = []
    /// Secondhand departures that are being verified.
    var pendingDepartures: [NodeID: PendingDeparture] = [:]
    /// Peers with live sessions, sorted. They are probed in addition to the ring neighbors.
    var sessions: [NodeID] = []

    var probe: Probe?
    var nextProbe: BootInstant
    var probeRound: [NodeID] = []
    var relays: [IndirectProbe] = []

    var queue: [NodeID: QueuedRumor] = [:]
    var nextGossip: BootInstant?
    var nextRevive: BootInstant
    /// The ring index of the last table row used to fill a message.
    var fillerCursor = 0
    /// When a member's state last changed.
    var lastChange: BootInstant
    /// Nodes that are reported alive but not admitted, oldest first.
    var unadmittedAlive: [NodeID] = []

    /// - Parameter incarnation: any initial value works; the mesh corrects one that is too low.
    package init(
        local: NodeID, timing: SwimTiming = SwimTiming(), incarnation: UInt32 = 0,
        at now: BootInstant
    ) {
        self.local = local
        self.timing = timing
        self.incarnation = incarnation
        nextProbe = now + timing.probeInterval
        nextRevive = now + timing.reviveInterval
        lastChange = now
    }
}

extension SwimInstance {
    /// Creates another node's instance with the same member table, to set up large simulations.
    package init(copying other: SwimInstance, as local: NodeID, at now: BootInstant) {
        self.init(local: local, timing: other.timing, at: now)
        (members, ring) = (other.members, other.ring)
        (present, suspects) = (other.present, other.suspects)
        expel(local)
    }
}

struct SwimMember: Sendable {
    var state: MemberState
    /// `nil` until the first rumor or packet, so that any first report is accepted.
    var incarnation: UInt32?
    var lastHeard: BootInstant?
    var suspicion: Suspicion?
    var leftAt: BootInstant?
}

struct RingEntry: Sendable {
    let position: Bytes32
    let node: NodeID
}

/// The one probe in progress.
struct Probe: Sendable {
    let target: NodeID
    let sequence: UInt32
    let sentAt: BootInstant
    /// When to send indirect probes; `nil` once they are sent.
    var indirectAt: BootInstant?
    let failsAt: BootInstant
    var helpers: [NodeID] = []
    var unresponsiveHelpers: [NodeID] = []
}

/// An indirect probe that this node makes for `origin`.
struct IndirectProbe: Sendable {
    let origin: NodeID
    let originSequence: UInt32
    let target: NodeID
    let sequence: UInt32
    /// When to send the origin a nack; `nil` once it is sent.
    var nackAt: BootInstant?
    let endsAt: BootInstant
}

/// A secondhand report that a member left.
struct PendingDeparture: Sendable {
    let rumor: Rumor
    let askedAt: BootInstant
    /// When the report is applied if the member has not responded.
    let endsAt: BootInstant
}

struct QueuedRumor: Sendable {
    var rumor: Rumor
    var sent = 0
}

// MARK: - Member table

extension SwimInstance {
    /// Admits a node whose certificate was verified. Rumors about other nodes are ignored.
    ///
    /// Returns `false` if the table is full.
    @discardableResult
    package mutating func admit(_ node: NodeID) -> Bool {
        guard node != local, members[node] == nil else { return true }
        guard members.count < SwimLimits.members else { return false }
        members[node] = SwimMember(state: .unknown)
        let place = RingEntry(position: ringPosition(node), node: node)
        ring.insert(place, at: ringIndex(of: place.position, in: ring))
        return true
    }

    /// Returns and clears the nodes that were reported alive but are not admitted.
    package mutating func takeUnadmittedAlive() -> [NodeID] {
        defer { unadmittedAlive = [] }
        return unadmittedAlive
    }

    /// Forgets a node whose membership ended.
    package mutating func expel(_ node: NodeID) {
        members[node] = nil
        ring.removeAll { $0.node == node }
        present.removeAll { $0.node == node }
        suspects.remove(node)
        sessions.removeAll { $0 == node }
        queue[node] = nil
        pendingDepartures[node] = nil
        probeRound.removeAll { $0 == node }
        relays.removeAll { $0.origin == node || $0.target == node }
        if probe?.target == node { probe = nil }
    }

    /// Sets the peers with live sessions, which are probed in addition to the eight ring neighbors.
    package mutating func setProbeTargets(_ peers: [NodeID]) {
        sessions = Array(Set(peers).sorted().prefix(SwimLimits.sessionTargets))
    }

    package func state(of node: NodeID) -> MemberState? {
        node == local ? (hasLeft ? .left : .alive) : members[node]?.state
    }

    /// Every admitted member with its state, sorted by node.
    package var table: [(node: NodeID, state: MemberState)] {
        members.keys.sorted().compactMap { node in
            members[node].map { (node, $0.state) }
        }
    }

    /// The members to monitor: ring neighbors and session peers that are alive or suspect.
    package var probeTargets: [NodeID] {
        var targets = Set(ringNeighbors)
        for peer in sessions where members[peer]?.isPresent == true { targets.insert(peer) }
        return targets.sorted()
    }

    /// The nearest present members on the ring, half on each side of this node.
    private var ringNeighbors: [NodeID] {
        guard present.count > SwimLimits.ringNeighbors else { return present.map(\.node) }
        let start = ringIndex(of: ringPosition(local), in: present)
        let half = SwimLimits.ringNeighbors / 2
        return (-half..<half).map { present[(start + $0 + present.count) % present.count].node }
    }

    private func ringPosition(_ node: NodeID) -> Bytes32 {
        sha256(Array("edgevpn-swift ring".utf8) + node.bytes.bytes)
    }

    /// Returns the index of the first entry after `position`, by binary search.
    private func ringIndex(of position: Bytes32, in places: [RingEntry]) -> Int {
        var (low, high) = (0, places.count)
        while low < high {
            let middle = (low + high) / 2
            if position < places[middle].position { high = middle } else { low = middle + 1 }
        }
        return low
    }

    /// Updates `present` and `suspects` after a state change.
    private mutating func note(_ node: NodeID, was former: MemberState, is state: MemberState) {
        if state == .suspect { suspects.insert(node) } else { suspects.remove(node) }
        let wasPresent = former == .alive || former == .suspect
        let isPresent = state == .alive || state == .suspect
        guard wasPresent != isPresent else { return }
        if isPresent {
            let place = RingEntry(position: ringPosition(node), node: node)
            present.insert(place, at: ringIndex(of: place.position, in: present))
        } else {
            present.removeAll { $0.node == node }
        }
    }
}

extension SwimMember {
    var isPresent: Bool { state == .alive || state == .suspect }
}

// MARK: - Time

extension SwimInstance {
    /// When to call ``timeout(at:random:into:)`` next.
    package var deadline: BootInstant? {
        guard !hasLeft else { return nextGossip }
        var next = earlier(nextGossip, nextProbe)
        next = earlier(next, nextRevive)
        if let probe { next = earlier(next, probe.indirectAt ?? probe.failsAt) }
        for relay in relays { next = earlier(next, relay.nackAt ?? relay.endsAt) }
        next = earlier(next, pendingDepartures.values.map(\.endsAt).min())
        for node in suspects { next = earlier(next, members[node]?.suspicion?.deadline) }
        return next
    }

    /// Runs all expired timers. It is safe to call early or repeatedly.
    package mutating func timeout(
        at now: BootInstant, random: inout SeededGenerator, into actions: inout [SwimAction]
    ) {
        if let due = deadline, now - due > SwimLimits.stall { restartTimers(at: now) }
        gossipIfDue(at: now, random: &random, into: &actions)
        guard !hasLeft else { return }
        expireSuspicions(at: now, into: &actions)
        expirePendingDepartures(at: now, into: &actions)
        advanceIndirectProbes(at: now, into: &actions)
        advanceProbe(at: now, random: &random, into: &actions)
        reviveIfDue(at: now, random: &random, into: &actions)
    }

    /// Restarts the timers after this node stalled. Their expiry is no evidence against peers, so
    /// every suspect gets a full timeout again.
    private mutating func restartTimers(at now: BootInstant) {
        localHealth = 0
        slowestProbeRoundTrip = .zero
        probe = nil
        relays = []
        pendingDepartures = [:]
        nextProbe = now + timing.probeInterval
        nextRevive = now + timing.reviveInterval
        for node in members.keys { members[node]?.suspicion?.start = now }
    }

    private mutating func expireSuspicions(
        at now: BootInstant, into actions: inout [SwimAction]
    ) {
        let expired = suspects.filter { node in
            members[node]?.suspicion.map { $0.deadline <= now } ?? false
        }
        for node in expired.sorted() {
            guard let incarnation = members[node]?.incarnation else { continue }
            change(node, to: .dead, incarnation: incarnation, at: now, into: &actions)
            spread(
                Rumor(state: .dead, subject: node, incarnation: incarnation, accuser: local),
                at: now)
        }
    }

    /// Sets a member's state. All changes go through here, so that each is reported once.
    mutating func change(
        _ node: NodeID, to state: MemberState, incarnation: UInt32?, at now: BootInstant,
        into actions: inout [SwimAction]
    ) {
        guard var member = members[node] else { return }
        let isNews = member.state != state
        note(node, was: member.state, is: state)
        member.state = state
        member.incarnation = incarnation
        if state != .suspect { member.suspicion = nil }
        member.leftAt = state == .left ? now : nil
        members[node] = member
        guard isNews else { return }
        lastChange = now
        actions.append(.memberChanged(node, state))
    }
}

extension SwimInstance {
    package func fingerprint(into fingerprint: inout Fingerprint) {
        fingerprint.mix(local)
        fingerprint.mix(UInt64(incarnation))
        fingerprint.mix(hasLeft)
        fingerprint.mix(localHealth)
        fingerprint.mix(UInt64(sequence))
        for node in members.keys.sorted() {
            guard let member = members[node] else { continue }
            fingerprint.mix(node)
            fingerprint.mix(UInt64(member.state.rawValue))
            fingerprint.mix(member.incarnation.map { UInt64($0) } ?? .max)
            fingerprint.mix(member.lastHeard)
            fingerprint.mix(member.suspicion?.deadline)
            fingerprint.mix(member.suspicion?.accusers.count ?? 0)
            fingerprint.mix(member.leftAt)
        }
        for node in sessions + probeRound { fingerprint.mix(node) }
        if let probe {
            fingerprint.mix(probe.target)
            fingerprint.mix(UInt64(probe.sequence))
            fingerprint.mix(probe.indirectAt)
            fingerprint.mix(probe.failsAt)
            for helper in probe.unresponsiveHelpers { fingerprint.mix(helper) }
        }
        for relay in relays {
            fingerprint.mix(relay.origin)
            fingerprint.mix(relay.target)
            fingerprint.mix(UInt64(relay.sequence))
            fingerprint.mix(relay.nackAt)
        }
        for node in pendingDepartures.keys.sorted() {
            fingerprint.mix(node)
            fingerprint.mix(pendingDepartures[node]?.endsAt)
        }
        for node in queue.keys.sorted() {
            guard let queued = queue[node] else { continue }
            fingerprint.mix(node)
            fingerprint.mix(UInt64(queued.rumor.state.rawValue))
            fingerprint.mix(UInt64(queued.rumor.incarnation))
            fingerprint.mix(queued.sent)
        }
        fingerprint.mix(nextProbe)
        fingerprint.mix(nextGossip)
        fingerprint.mix(nextRevive)
        fingerprint.mix(fillerCursor)
        fingerprint.mix(lastChange)
    }
}
