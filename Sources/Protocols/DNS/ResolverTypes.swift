import MeshBase
import NetAddress

package enum DNSTransport: Hashable, Sendable {
    case udp
    case tcp
    /// Only for upstreams (RFC 7858).
    case tls
}

/// Identifies a client so that the I/O shell can send it a response.
package struct DNSClient: Hashable, Sendable {
    package var address: SocketAddress
    package var transport: DNSTransport
    /// The shell's ID for the listener (UDP) or connection (TCP).
    package var channel: UInt64
    /// The query's destination address, which the response must come from. `nil` if the channel has
    /// only one address.
    package var local: IPAddress?

    package init(
        address: SocketAddress, transport: DNSTransport, channel: UInt64, local: IPAddress? = nil
    ) {
        self.local = local
        self.address = address
        self.transport = transport
        self.channel = channel
    }
}

package struct ResolverConfiguration: Sendable {
    /// Queried in this order, unless a later one is much faster. If empty, names outside the mesh
    /// get REFUSED unless a route matches them.
    package var upstreams: [SocketAddress]
    /// The upstreams, including those of routes, that are queried only over TLS.
    package var secureUpstreams: Set<SocketAddress> = []
    /// The upstreams that are queried over TCP instead of UDP.
    package var tcpUpstreams: Set<SocketAddress> = []
    /// Split DNS routes. The longest matching suffix wins.
    package var routes: [ResolverRoute]
    /// Suffixes that may resolve to private addresses, in addition to those with a route.
    package var localSuffixes: [DNSName]
    /// The upstreams that may resolve any name to a private address.
    package var localUpstreams: Set<SocketAddress> = []
    /// The machine's own DNS server, which other members mean when they query its mesh address.
    package var hostServer: SocketAddress?
    /// The clients allowed in addition to overlay addresses. If empty, all clients are allowed.
    package var clients: [IPPrefix]
    /// Further allowed clients, which are exempt from rate limiting.
    package var localClients = LocalClients()
    /// The maximum number of cache entries.
    package var cacheCapacity: Int
    /// The rate limit per source, or 0 for no limit. Loopback and ``localClients`` are exempt.
    package var queriesPerSecond: Int
    /// Whether to emit ``ResolverAction/answered(_:)`` for each query. Off by default for privacy.
    package var logsQueries: Bool

    package init(
        upstreams: [SocketAddress] = [], routes: [ResolverRoute] = [],
        localSuffixes: [DNSName] = [], clients: [IPPrefix] = [], cacheCapacity: Int = 10_000,
        queriesPerSecond: Int = 200, logsQueries: Bool = false
    ) {
        self.queriesPerSecond = queriesPerSecond
        self.routes = routes
        self.localSuffixes = localSuffixes
        self.logsQueries = logsQueries
        self.upstreams = upstreams
        self.clients = clients
        self.cacheCapacity = cacheCapacity
    }
}

/// The upstreams for names under a suffix. If there are none, such names get REFUSED.
package struct ResolverRoute: Hashable, Sendable {
    package var suffix: DNSName
    package var upstreams: [SocketAddress]
    /// The upstreams' LANs that are reached under other prefixes; queries and responses are translated.
    package var mappings: [PrefixMapping]
    /// Whether only ``LocalClients`` may use the route, because it leads to another mesh.
    package var isPrivate: Bool = false

    package init(suffix: DNSName, upstreams: [SocketAddress], mappings: [PrefixMapping] = []) {
        self.mappings = mappings
        self.suffix = suffix
        self.upstreams = upstreams
    }
}

extension [ResolverRoute] {
    /// Adds the routes that peers advertise, except those for the root, a special-use name or a
    /// suffix that is already routed.
    package func adding(_ offered: [ResolverRoute]) -> [ResolverRoute] {
        self
            + offered.filter { route in
                !route.suffix.isRoot && SpecialUseName(route.suffix) == nil
                    && !contains { route.suffix.isWithin($0.suffix) }
            }
    }
}

/// A line of the query log.
package struct AnsweredQuery: Hashable, Sendable {
    package var client: DNSClient
    package var question: DNSQuestion
    /// The response code without its extended EDNS bits.
    package var code: ResponseCode
    package var origin: AnswerOrigin
}

/// Where an answer came from.
package enum AnswerOrigin: String, Hashable, Sendable {
    case zone
    case cache
    case upstream
    /// From an expired cache entry (RFC 8767).
    case stale
    case failure
    case refusal
}

/// An action for the I/O shell to perform, in order.
package enum ResolverAction: Hashable, Sendable {
    /// Send a response; over TCP the shell adds the length.
    case reply(to: DNSClient, [UInt8])
    /// Open a socket with a fresh random port for `exchange`, connect it to the upstream and send.
    case queryUpstream(exchange: UInt64, to: SocketAddress, over: DNSTransport, [UInt8])
    /// Close the socket of `exchange`.
    case closeExchange(UInt64)
    case dropped(DNSDropReason)
    /// Only when ``ResolverConfiguration/logsQueries`` is set; follows the reply.
    case answered(AnsweredQuery)
}

package typealias ResolverContext = CoreContext<BootInstant, ResolverAction>

/// Why a message was dropped.
package enum DNSDropReason: String, Hashable, Sendable, CaseIterable {
    /// Fewer bytes than a header.
    case tooShort
    /// A response was received where a query was expected.
    case unexpectedResponse
    /// An upstream sent a message that is not a response.
    case notAResponse
    /// The source exceeded its rate limit.
    case rateLimited
    /// The exchange is closed or never existed.
    case unknownExchange
    /// The source address is not the upstream's.
    case wrongSource
    /// The ID or the question does not match the query.
    case wrongQuestion
    /// A multicast DNS message that cannot be decoded.
    case malformed
    /// A multicast DNS message from an off-link source (RFC 6762 section 11).
    case offLink
    /// A multicast DNS message on an interface that we do not serve.
    case unknownInterface
}

/// Cumulative resolver counters.
package struct ResolverCounters: Hashable, Sendable {
    package var queries: UInt64 = 0
    /// Queries received over TCP.
    package var streamQueries: UInt64 = 0
    /// Queries that were malformed or unsupported.
    package var rejected: UInt64 = 0
    /// Queries over their source's rate limit.
    package var rateLimited: UInt64 = 0
    package var ownAnswers: UInt64 = 0
    package var cacheHits: UInt64 = 0
    package var staleAnswers: UInt64 = 0
    package var upstreamQueries: UInt64 = 0
    /// Hedged requests sent because the first upstream was slow.
    package var hedges: UInt64 = 0
    /// Answers refreshed before they expired.
    package var prefetches: UInt64 = 0
    /// Replies from which private addresses were removed.
    package var filteredReplies: UInt64 = 0
    package var failures: UInt64 = 0
    package var dropped: UInt64 = 0

    package init() {}
}
