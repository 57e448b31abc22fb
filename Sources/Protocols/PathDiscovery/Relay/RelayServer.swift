import MeshBase
import NetAddress

/// The channels on which this node forwards datagrams between pairs of other members.
package struct RelayServer {
    package struct Channel: Hashable {
        package let first: NodeID
        package let second: NodeID
        /// When either member last requested the channel.
        fileprivate var renewedAt: BootInstant
    }

    package private(set) var channels: [UInt32: Channel] = [:]
    private var numbers: [Pair: UInt32] = [:]

    private struct Pair: Hashable {
        let low: NodeID
        let high: NodeID

        init(_ first: NodeID, _ second: NodeID) {
            (low, high) = first < second ? (first, second) : (second, first)
        }
    }

    /// Clients renew every 20 seconds, and a channel expires after four missed renewals.
    static let lifetime = Duration.seconds(90)
    /// Concurrent channels.
    static let limit = 1_024
    /// Keeps one member from using all channels.
    package static let limitPerMember = 64

    package init() {}

    /// Opens or renews the channel of a pair.
    ///
    /// - Returns: the channel number, which is never 0, or `nil` if a limit is reached.
    package mutating func open(
        _ first: NodeID, _ second: NodeID, at now: BootInstant, random: inout SeededGenerator
    ) -> UInt32? {
        let pair = Pair(first, second)
        if let known = numbers[pair] {
            channels[known]?.renewedAt = now
            return known
        }
        guard channels.count < Self.limit,
            channels.values.count(where: { $0.first == first || $0.second == first })
                < Self.limitPerMember
        else { return nil }
        var number: UInt32
        repeat {
            number = UInt32(truncatingIfNeeded: random.next())
        } while number == 0 || channels[number] != nil
        channels[number] = Channel(first: first, second: second, renewedAt: now)
        numbers[pair] = number
        return number
    }

    /// Expires the channels that were not renewed.
    ///
    /// - Returns: whether any expired.
    package mutating func expire(at now: BootInstant) -> Bool {
        let old = channels.filter { now - $0.value.renewedAt >= Self.lifetime }
        for (number, channel) in old {
            channels[number] = nil
            numbers[Pair(channel.first, channel.second)] = nil
        }
        return !old.isEmpty
    }

    var deadline: BootInstant? {
        channels.values.map(\.renewedAt).min().map { $0 + Self.lifetime }
    }

    /// Whether this node forwards datagrams of the member.
    func serves(_ node: NodeID) -> Bool {
        channels.values.contains { $0.first == node || $0.second == node }
    }
}
