import MeshBase
import NetAddress

/// How much may go to, or be done for, each address: a burst, and a rate.
///
/// Addresses share a fixed number of buckets, so naming many of them fills no table and takes the
/// share of few others.
struct AddressRateLimiter {
    private let burst: Double
    private let perSecond: Double
    /// Those that are not full.
    private var buckets: [UInt16: TokenBucket] = [:]
    /// Nobody outside can choose who shares a bucket with whom.
    private var seed: UInt64 = 0

    /// At the 5,000 first contacts a second that packet threads let through, a flood from everywhere
    /// takes five of each.
    private static let bucketCount: UInt64 = 1_024

    init(burst: Double, perSecond: Double) {
        self.burst = burst
        self.perSecond = perSecond
    }

    /// Spends one token of the address.
    ///
    /// - Returns: false when there was none.
    mutating func spend(
        for address: SocketAddress, at now: BootInstant, random: inout SeededGenerator
    ) -> Bool {
        if seed == 0 { seed = random.next() | 1 }
        var hash = Fingerprint()
        hash.mix(seed)
        hash.mix(address.subscriber)
        let index = UInt16(hash.value % Self.bucketCount)
        return buckets[index, default: TokenBucket(burst: burst, perSecond: perSecond)]
            .spend(at: now)
    }
}

/// Lets a burst through and then a rate.
struct TokenBucket {
    private let burst: Double
    private let perSecond: Double
    private var tokens: Double
    private var updated = BootInstant.zero

    /// A full bucket.
    init(burst: Double, perSecond: Double) {
        self.burst = burst
        self.perSecond = perSecond
        tokens = burst
    }

    /// - Returns: false when there was no token left.
    mutating func spend(at now: BootInstant) -> Bool {
        tokens = min(burst, tokens + (now - updated).inSeconds * perSecond)
        updated = now
        guard tokens >= 1 else { return false }
        tokens -= 1
        return true
    }
}

/// How many envelopes strangers may send by TCP before the node has answered them. All streams share
/// what the node takes from this machine's loopback interface, some 2,000 a second.
package struct StrangerRateLimiter {
    /// A hello is repeated four times before a connection ends, and a site has eight at once.
    private var addresses = AddressRateLimiter(burst: 64, perSecond: 16)
    private var all = TokenBucket(burst: 256, perSecond: 500)

    package init() {}

    /// Whether one more of `remote` goes on; others are lost like any datagram.
    package mutating func admits(
        _ remote: SocketAddress, at now: BootInstant, random: inout SeededGenerator
    ) -> Bool {
        addresses.spend(for: remote, at: now, random: &random) && all.spend(at: now)
    }
}

/// What datagrams can cause that are authentic and may be recordings: each is answered once, and so
/// many of one address.
struct ReplayLimits {
    private var answered = AnsweredDatagrams()
    private var hellos = AddressRateLimiter(burst: 20, perSecond: 20)
    /// A site that starts anew brings several members, and messages for each.
    private var messages = AddressRateLimiter(burst: 100, perSecond: 100)

    mutating func admitHello(
        _ datagram: [UInt8], from source: SocketAddress, at now: BootInstant,
        random: inout SeededGenerator
    ) throws(PathDropReason) {
        guard answered.insert(datagram) else { throw .replayed }
        guard hellos.spend(for: source, at: now, random: &random) else { throw .rateLimited }
    }

    mutating func admitMessage(
        _ datagram: [UInt8], from source: SocketAddress, at now: BootInstant,
        random: inout SeededGenerator
    ) throws(PathDropReason) {
        guard answered.insert(datagram) else { throw .replayed }
        guard messages.spend(for: source, at: now, random: &random) else { throw .rateLimited }
    }
}

/// The nonces of the last datagrams that were answered.
private struct AnsweredDatagrams {
    private var recent: Set<UInt64> = []
    private var earlier: Set<UInt64> = []

    /// Of each half. A replay is answered again after so many others, and no faster than the limit of
    /// its source allows.
    private static let limit = 2_048

    /// - Returns: whether the datagram, an authentic envelope, is a new one.
    mutating func insert(_ datagram: [UInt8]) -> Bool {
        // 24 random bytes, of which eight tell so few apart.
        let nonce = datagram[4..<12].reduce(0) { $0 << 8 | UInt64($1) }
        guard !earlier.contains(nonce), recent.insert(nonce).inserted else { return false }
        if recent.count >= Self.limit { (earlier, recent) = (recent, []) }
        return true
    }
}

extension SocketAddress {
    /// Who is behind the address: a host of IPv4, a /64 of IPv6. Virtual addresses of streams, extra
    /// sockets and relays count each for itself, as they share one address of this machine.
    fileprivate var subscriber: UInt64 {
        switch ip {
        case .v4(let number): isVirtual ? UInt64(number) << 16 | UInt64(port) : UInt64(number)
        case .v6(let high, let low): isRelayed ? low : high
        }
    }
}
