import MeshBase
import NetAddress

/// Tracks whether this node accepts unsolicited traffic (BEP 43). A node behind a NAT must stay out
/// of routing tables, because queries to it would be lost.
///
/// A read-only node sets `ro` in its queries and sends no responses. After a while it starts to
/// respond on probation, or immediately if an interface has a public address or the observed one. A
/// query from an address that this node never contacted proves that it is reachable.
struct InboundReachability: Sendable {
    private var phase: Phase
    private var known: [IPAddress: BootInstant] = [:]
    private(set) var local: Set<IPAddress> = []
    /// Whether the current local addresses have already triggered a probation period.
    private var hasTriedDirect = false

    private enum Phase: Hashable, Sendable {
        case readOnly(until: BootInstant)
        case probation(until: BootInstant)
        case proven
    }

    /// Other implementations also start serving after 15 minutes.
    private static let probationTime = Duration.seconds(15 * 60)
    private static let pause = Duration.seconds(3_600)
    /// Recently contacted addresses to track: twice what one lookup of each kind queries.
    private static let knownLimit = 1_024
    /// Well above the time after which routers expire a flow.
    private static let knownAge = Duration.seconds(15 * 60)

    init(rules: DHTRules, at now: BootInstant) {
        phase = rules.startsReadOnly ? .readOnly(until: now + Self.probationTime) : .proven
    }

    var isClientOnly = false

    var serves: Bool {
        if case .readOnly = phase { false } else { !isClientOnly }
    }

    /// Whether other nodes probably depend on this node's routing table.
    var isLikelyServer: Bool { serves && (phase == .proven || hasTriedDirect) }

    /// Moves to the next phase if it is due. Returns `true` if the phase changed.
    mutating func advance(at now: BootInstant) -> Bool {
        switch phase {
        case .readOnly(let end) where end <= now:
            phase = .probation(until: now + Self.probationTime)
        case .probation(let end) where end <= now:
            phase = .readOnly(until: now + Self.pause)
        default:
            return false
        }
        return true
    }

    /// Sets the interface addresses. A public one means that there is no NAT. Home networks
    /// firewall their public IPv6 addresses, so those count only if there is no IPv4 address.
    mutating func setLocal(_ addresses: Set<IPAddress>, at now: BootInstant) {
        local = addresses
        hasTriedDirect = false
        let hasIPv4 = addresses.contains(where: \.isIPv4)
        if addresses.contains(where: { $0.isIPv4 == hasIPv4 && $0.isPublic }) {
            isDirect(at: now)
        }
    }

    /// Records that a local address is public. It may still be firewalled, so this only starts one
    /// probation period.
    mutating func isDirect(at now: BootInstant) {
        guard case .readOnly = phase, !hasTriedDirect else { return }
        hasTriedDirect = true
        phase = .probation(until: now + Self.probationTime)
    }

    mutating func contacted(_ ip: IPAddress, at now: BootInstant) {
        guard phase != .proven else { return }
        if known.count >= Self.knownLimit {
            known = known.filter { now - $0.value < Self.knownAge }
            if known.count >= Self.knownLimit { return }
        }
        known[ip] = now
    }

    mutating func asked(by ip: IPAddress, at now: BootInstant) {
        guard case .probation = phase else { return }
        if known.count < Self.knownLimit, known[ip].map({ now - $0 >= Self.knownAge }) ?? true {
            phase = .proven
            known = [:]
        }
    }
}
