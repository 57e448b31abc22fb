import MeshBase
import NetAddress

/// This node's external addresses as reported by other nodes (BEP 42, `ip`). Keeps the latest
/// report of each observer.
struct AddressVotes: Sendable {
    private var votes: [Vote] = []

    private struct Vote: Sendable {
        var observer: SocketAddress
        var address: SocketAddress
    }

    /// Enough for a clear majority in both address families. The oldest vote is evicted first.
    static let limit = 32
    /// The number of votes that decide. One lookup replaces them all, and three liars change nothing.
    private static let window: Int = 7

    mutating func add(_ address: SocketAddress, by observer: SocketAddress) {
        guard address.isUsable, address.family == observer.family else { return }
        votes.removeAll { $0.observer.ip == observer.ip }
        votes.append(Vote(observer: observer, address: address))
        if votes.count > Self.limit { votes.removeFirst() }
    }

    /// Returns the address that most recent observers reported.
    ///
    /// - Parameter current: wins a tie, and keeps its port if each observer reports another.
    func externalAddress(_ family: IPFamily, current: SocketAddress?) -> SocketAddress? {
        let recent = recent(family)
        guard let ip = Self.winner(of: recent.map(\.ip), current: current?.ip) else { return nil }
        if current?.ip == ip, hasRandomPorts(at: ip) { return current }
        return Self.winner(of: recent.filter { $0.ip == ip }, current: current)
    }

    /// Whether the NAT at `ip` gives each destination another port.
    func hasRandomPorts(at ip: IPAddress) -> Bool {
        let ports = recent(IPFamily(ip)).filter { $0.ip == ip }.map(\.port)
        return ports.count > 1 && Set(ports).count * 3 > ports.count * 2
    }

    /// Whether observers in at least `count` different subnets agree on `ip`.
    func agree(on ip: IPAddress, count: Int) -> Bool {
        let observers = votes.filter { $0.address.ip == ip }.map(\.observer.ip.sourceSubnet)
        return Set(observers).count >= count
    }

    /// The nodes that have reported an IPv4 address most recently.
    func latestObservers(_ count: Int) -> [SocketAddress] {
        votes.map(\.observer).filter(\.ip.isIPv4).suffix(count)
    }

    private func recent(_ family: IPFamily) -> [SocketAddress] {
        votes.map(\.address).filter { $0.family == family }.suffix(Self.window)
    }

    /// Returns the most frequent value. In a tie, `current` wins, and otherwise the latest value.
    private static func winner<Value: Equatable>(of values: [Value], current: Value?) -> Value? {
        let counts = values.map { value in values.count { $0 == value } }
        let leaders = zip(values, counts).filter { $1 == counts.max() }.map(\.0)
        return leaders.first { $0 == current } ?? leaders.last
    }
}
