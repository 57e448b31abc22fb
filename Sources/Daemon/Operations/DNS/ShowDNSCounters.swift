import DNS
import HTTPAPI
import NetAddress
import Runtime

/// Shows the DNS server's counters since it started.
package struct ShowDNSCounters: NodeOperation {
    package static let route: Route = "GET /v1/names/counters"

    package init(_ arguments: Arguments = Arguments()) {}

    package func perform(on node: RunningNode) async throws(APIError) -> NameCountersModel {
        guard let counters = await node.dnsCounters() else {
            throw APIError(
                .unavailable, "this node's DNS server is not running",
                fix: "run `edgevpn-swift set --dns on`, and check the node's log")
        }
        return counters
    }
}

/// The DNS server's counters. They never include query names.
package struct NameCountersModel: Codable, Hashable, Sendable {
    package var queries: UInt64
    /// Queries received over TCP.
    package var streamQueries: UInt64
    /// Malformed or unsupported queries.
    package var rejected: UInt64
    package var rateLimited: UInt64
    /// Answered from the zone.
    package var ownAnswers: UInt64
    package var cacheHits: UInt64
    package var staleAnswers: UInt64
    package var upstreamQueries: UInt64
    package var hedges: UInt64
    package var prefetches: UInt64
    package var filteredReplies: UInt64
    package var failures: UInt64
    package var dropped: UInt64
    /// The current upstream servers.
    package var upstreams: [String]

    init(_ counters: ResolverCounters, upstreams: [SocketAddress]) {
        queries = counters.queries
        streamQueries = counters.streamQueries
        rejected = counters.rejected
        rateLimited = counters.rateLimited
        ownAnswers = counters.ownAnswers
        cacheHits = counters.cacheHits
        staleAnswers = counters.staleAnswers
        upstreamQueries = counters.upstreamQueries
        hedges = counters.hedges
        prefetches = counters.prefetches
        filteredReplies = counters.filteredReplies
        failures = counters.failures
        dropped = counters.dropped
        self.upstreams = upstreams.map { "\($0)" }
    }
}

extension RunningNode {
    /// `nil` if the DNS server is not running.
    func dnsCounters() async -> NameCountersModel? {
        guard let counters = await runtime.dnsCounters else { return nil }
        return NameCountersModel(counters, upstreams: await runtime.dnsUpstreamAddresses)
    }
}
