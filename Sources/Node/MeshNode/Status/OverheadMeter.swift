import MeshBase
import NetAddress
import PathDiscovery

/// The traffic that a node causes by itself, on the uplink and on the LAN.
///
/// It counts both directions, with IP and UDP headers, as a carrier does. Tunneled and relayed
/// packets and multicast are not overhead.
struct OverheadMeter: Sendable {
    private(set) var uplink: TrafficRate
    private(set) var lan: TrafficRate

    /// The tunnel's header and tag.
    private static let tunnelBytes = 32

    init(at now: BootInstant) {
        uplink = TrafficRate(at: now)
        lan = uplink
    }

    /// Returns `nil` during the first three minutes.
    func bytesPerDay(at now: BootInstant) -> UInt64? {
        uplink.bytesPerDay(at: now).map { $0 + (lan.bytesPerDay(at: now) ?? 0) }
    }

    mutating func count(_ input: NodeInput, _ paths: PathFinder, at now: BootInstant) {
        switch input {
        case .datagram(let bytes, let source):
            add(bytes.count, on: source, paths, at: now)
        case .controlFrame(let payload, _, let source):
            add(payload.count + Self.tunnelBytes, on: source, paths, at: now)
        default: break
        }
    }

    mutating func count(_ action: NodeAction, _ paths: PathFinder, at now: BootInstant) {
        switch action {
        case .send(let bytes, let target), .sendUnfragmented(let bytes, let target),
            .sendWithTTL(let bytes, let target, _):
            add(bytes.count, on: target, paths, at: now)
        default: break
        }
    }

    private mutating func add(
        _ payload: Int, on path: SocketAddress?, _ paths: PathFinder, at now: BootInstant
    ) {
        let hasIPv6Header = path.map { !$0.isVirtual && !$0.ip.isIPv4 } == true
        let bytes = payload + (hasIPv6Header ? 48 : 28)
        if let path, paths.isLocal(path) {
            lan.add(bytes, at: now)
        } else {
            uplink.add(bytes, at: now)
        }
    }
}

/// Counts bytes, and estimates their daily amount from the last half hour to hour.
struct TrafficRate: Sendable {
    /// All bytes since the start.
    private(set) var total: UInt64 = 0
    private var previous: Period
    private var current: Period

    private struct Period {
        let start: BootInstant
        var bytes = 0
    }

    /// Joining the mesh is a one-time cost.
    private static let warmUp = Duration.seconds(120)
    private static let shortestSample = Duration.seconds(60)
    private static let period = Duration.seconds(1_800)

    init(at now: BootInstant) {
        current = Period(start: now + Self.warmUp)
        previous = current
    }

    /// Returns `nil` during the first three minutes.
    func bytesPerDay(at now: BootInstant) -> UInt64? {
        let elapsed = now - previous.start
        guard elapsed >= Self.shortestSample else { return nil }
        return UInt64(Double(previous.bytes + current.bytes) * (Duration.seconds(86_400) / elapsed))
    }

    mutating func add(_ bytes: Int, at now: BootInstant) {
        total &+= UInt64(bytes)
        guard now >= current.start else { return }
        if now - current.start >= Self.period {
            (previous, current) = (current, Period(start: now))
        }
        current.bytes += bytes
    }
}
