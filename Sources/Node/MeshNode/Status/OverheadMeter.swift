import MeshBase
import NetAddress

/// Estimates the daily traffic that the node causes by itself, from the last half hour to hour.
///
/// It counts both directions, with IP and UDP headers, as a carrier does. Tunneled and relayed
/// packets and multicast are not overhead.
struct OverheadMeter: Sendable {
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
    /// The tunnel's header and tag.
    private static let tunnelBytes = 32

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

    mutating func count(_ input: NodeInput, at now: BootInstant) {
        switch input {
        case .datagram(let bytes, let source):
            add(bytes.count + Self.headers(source.ip), at: now)
        case .controlFrame(let payload, _, _):
            add(payload.count + Self.tunnelBytes + Self.headers(.v4(0)), at: now)
        default: break
        }
    }

    mutating func count(_ action: NodeAction, at now: BootInstant) {
        switch action {
        case .send(let bytes, let target), .sendUnfragmented(let bytes, let target),
            .sendWithTTL(let bytes, let target, _):
            add(bytes.count + Self.headers(target.ip), at: now)
        default: break
        }
    }

    private static func headers(_ address: IPAddress) -> Int { address.isIPv4 ? 28 : 48 }

    private mutating func add(_ bytes: Int, at now: BootInstant) {
        guard now >= current.start else { return }
        if now - current.start >= Self.period {
            (previous, current) = (current, Period(start: now))
        }
        current.bytes += bytes
    }
}
