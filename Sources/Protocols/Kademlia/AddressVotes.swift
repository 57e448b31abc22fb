import MeshBase
import NetAddress

/// This node's external addresses as reported by other nodes (BEP 42, `ip`). Keeps the latest
/// report of each observer.
struct AddressVotes: Sendable {
    private var votes: [Vote] = []

    private struct Vote: Sendable {
        var observer: IPAddress
        var address: SocketAddress
    }

    /// Enough for a clear majority in both address families. The oldest vote is evicted first.
    static let limit = 32

    mutating func add(_ address: SocketAddress, by observer: SocketAddress) {
        guard address.isUsable, address.family == observer.family else { return }
        votes.removeAll { $0.observer == observer.ip }
        votes.append(Vote(observer: observer.ip, address: address))
        if votes.count > Self.limit { votes.removeFirst() }
    }

    /// Returns the address that most observers reported. The most recent one wins a tie.
    func externalAddress(_ family: IPFamily) -> SocketAddress? {
        var counts: [SocketAddress: Int] = [:]
        var best: (address: SocketAddress, count: Int)?
        for vote in votes where vote.address.family == family {
            let count = (counts[vote.address] ?? 0) + 1
            counts[vote.address] = count
            if count >= best?.count ?? 0 { best = (vote.address, count) }
        }
        return best?.address
    }

    /// Whether observers in at least `count` different subnets agree on `ip`.
    func agree(on ip: IPAddress, count: Int) -> Bool {
        let observers = votes.filter { $0.address.ip == ip }.map(\.observer.sourceSubnet)
        return Set(observers).count >= count
    }
}
