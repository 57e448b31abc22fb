import MeshBase
import NetAddress

/// The embedded resolver. It answers queries for the zone from a ``NameTable`` and forwards the
/// rest.
///
/// A query passes through parsing, access control, the table, the cache and coalescing with
/// identical pending queries, and only then goes upstream. `Resolver+Upstream.swift` sends queries,
/// and `Resolver+Replies.swift` handles replies.
package struct Resolver {
    /// The mesh's records. Always replaced as a whole.
    package var table: NameTable
    package internal(set) var counters = ResolverCounters()
    var configuration: ResolverConfiguration
    var cache: AnswerCache
    var pending: [QueryKey: PendingUpstreamQuery] = [:]
    /// The query key of each attempt in flight.
    var exchanges: [UInt64: QueryKey] = [:]
    /// Health probes in flight.
    var probes: [UInt64: Attempt] = [:]
    /// An entry for every configured upstream.
    var health: [SocketAddress: UpstreamHealth] = [:]
    var nextExchange: UInt64 = 1
    var limiter: SourceRateLimiter
    /// Generated when the first client sends a cookie.
    var cookieSecrets: CookieSecrets?
    /// Never later than the earliest event of ``pending`` and ``probes``.
    var earliestDeadline: BootInstant?

    /// The limit on concurrent attempts. Each uses one socket. It allows 20,000 queries per second
    /// to an upstream that responds in 50 ms.
    package static let maximumPending: Int = 1_024
    /// The limit on clients waiting for one query. Further clients get SERVFAIL.
    static let maximumWaiting = 128
    /// The largest message over TCP (RFC 1035 section 4.2.2).
    static let maximumStreamMessage = 65_535

    package init(table: NameTable, configuration: ResolverConfiguration) {
        self.table = table
        self.configuration = configuration
        cache = AnswerCache(capacity: configuration.cacheCapacity)
        limiter = SourceRateLimiter(rate: configuration.queriesPerSecond)
        adoptUpstreams()
    }

    package var upstreams: [SocketAddress] { configuration.upstreams }

    /// Replaces the upstreams. Attempts in flight to a removed upstream fail.
    package mutating func setUpstreams(_ upstreams: [SocketAddress], overTCP: Bool = false) {
        configuration.tcpUpstreams = overTCP ? Set(upstreams) : []
        guard upstreams != configuration.upstreams else { return }
        configuration.upstreams = upstreams
        adoptUpstreams()
        cache.removeAll()
    }

    /// Replaces the split DNS routes.
    package mutating func setRoutes(_ routes: [ResolverRoute]) {
        guard routes != configuration.routes else { return }
        configuration.routes = routes
        adoptUpstreams()
        cache.removeAll()
    }

    /// See ``ResolverConfiguration/hostServer``.
    package mutating func setHostServer(_ server: SocketAddress?) {
        guard server != configuration.hostServer else { return }
        configuration.hostServer = server
        adoptUpstreams()
    }

    /// Adopts the access list, the filter's exemptions, the transports and the logging of `other`.
    package mutating func setPolicy(of other: ResolverConfiguration) {
        if other.localSuffixes != configuration.localSuffixes
            || other.localUpstreams != configuration.localUpstreams
            || other.secureUpstreams != configuration.secureUpstreams
        {
            cache.removeAll()
        }
        configuration.localSuffixes = other.localSuffixes
        configuration.localUpstreams = other.localUpstreams
        configuration.secureUpstreams = other.secureUpstreams
        configuration.clients = other.clients
        configuration.logsQueries = other.logsQueries
    }

    /// Replaces the local clients, which are allowed in addition to the configured ones.
    package mutating func setLocalClients(_ clients: LocalClients) {
        configuration.localClients = clients
    }

    private mutating func adoptUpstreams() {
        var adopted: [SocketAddress: UpstreamHealth] = [:]
        let routed = configuration.routes.flatMap(\.upstreams)
        for upstream in configuration.upstreams + routed + hostServers {
            adopted[upstream] = health[upstream] ?? UpstreamHealth()
        }
        health = adopted
    }

    /// The upstreams that returned REFUSED to the latest queries.
    package var refusals: [SocketAddress: UpstreamRefusals] {
        health.compactMapValues { $0.refusals.hasReachedLimit ? $0.refusals : nil }
    }

    /// The number of sources that the rate limiter tracks.
    package var knownSources: Int { limiter.count }

    /// When to call ``timeout(_:)`` next. It may be earlier than necessary.
    package var deadline: BootInstant? {
        pending.isEmpty && probes.isEmpty ? nil : earliestDeadline
    }

    /// Handles a client's query.
    package mutating func receive(
        query bytes: [UInt8], from client: DNSClient, _ context: inout ResolverContext
    ) {
        switch parseQuery(bytes) {
        case .ignore(let reason): drop(reason, &context)
        case .refuse(let response):
            guard admit(client, isVerified: false, at: context.now) else {
                return context.act(.dropped(.rateLimited))
            }
            counters.rejected += 1
            context.act(.reply(to: client, response))
        case .query(var query):
            let isVerified = checkCookie(
                of: &query, client, at: context.now, random: &context.random)
            if admit(client, isVerified: isVerified, at: context.now) {
                query.isForHostServer = isForHostServer(query.question.name, from: client)
                answer(query, client: client, &context)
            } else {
                limit(query, client, &context)
            }
        }
    }

    /// Handles a rate-limited query. TCP clients get REFUSED. Over UDP, every second query gets a
    /// truncated response and the rest are dropped. A real client then retries over TCP, where a
    /// spoofer cannot use up its quota.
    private func limit(_ query: ClientQuery, _ client: DNSClient, _ context: inout ResolverContext)
    {
        if client.transport == .tcp {
            context.act(.reply(to: client, query.emptyResponse(.refused)))
        } else if counters.rateLimited % 2 == 1 {
            context.act(.reply(to: client, query.truncatedResponse()))
        } else {
            context.act(.dropped(.rateLimited))
        }
    }

    /// Counts the query and returns whether its source is within the rate limit.
    private mutating func admit(
        _ client: DNSClient, isVerified: Bool, at now: BootInstant
    ) -> Bool {
        counters.queries += 1
        if client.transport == .tcp { counters.streamQueries += 1 }
        // A TCP connection proves the source address.
        let isProven = isVerified || client.transport == .tcp
        let isAdmitted =
            configuration.localClients.contains(client.address.ip.unmapped)
            || limiter.admit(client.address.ip, isVerified: isProven, at: now)
        if !isAdmitted { counters.rateLimited += 1 }
        return isAdmitted
    }

    /// Prepares the response cookie, and returns whether the query's cookie proves its source
    /// address. An invalid cookie is treated as absent (RFC 7873 section 5.2.4).
    private mutating func checkCookie(
        of query: inout ClientQuery, _ client: DNSClient, at now: BootInstant,
        random: inout SeededGenerator
    ) -> Bool {
        guard let cookie = query.edns?.cookie, !cookie.isEmpty else { return false }
        var secrets = cookieSecrets ?? CookieSecrets(at: now, random: &random)
        let (option, isValid) = secrets.answer(
            cookie, of: client.address.ip.unmapped, at: now, random: &random)
        cookieSecrets = secrets
        query.cookie = option
        return isValid
    }

    private func isForHostServer(_ name: DNSName, from client: DNSClient) -> Bool {
        let source = client.address.ip.unmapped
        return configuration.hostServer != nil && route(of: name) == nil
            && table.prefixes.contains { $0.contains(source) }
            && !configuration.localClients.contains(source)
    }

    mutating func answer(_ query: ClientQuery, client: DNSClient, _ context: inout ResolverContext)
    {
        var query = query
        switch answerLocally(&query, client: client, at: context.now) {
        case .response(let response, let origin):
            let waiting = PendingUpstreamQuery.Waiter(client: client, query: query)
            reply(response, to: waiting, origin, &context)
        case .expiring(let response):
            let waiting = PendingUpstreamQuery.Waiter(client: client, query: query)
            reply(response, to: waiting, .cache, &context)
            prefetch(query.key, &context)
        case .unknown: ask(query, client: client, &context)
        }
    }

    private enum LocalResult {
        case response([UInt8], AnswerOrigin)
        /// A cache hit that is about to expire.
        case expiring([UInt8])
        case unknown
    }

    /// Answers the query locally, if no upstream is needed.
    private mutating func answerLocally(
        _ query: inout ClientQuery, client: DNSClient, at now: BootInstant
    ) -> LocalResult {
        guard isAllowed(client), query.question.recordClass == .internet else {
            return .response(query.emptyResponse(.refused), .refusal)
        }
        let limit = responseLimit(query, client)
        // Clients that do not request recursion must not be able to snoop the cache.
        let mayRecurse = query.flags.contains(.recursionDesired)
        // Zone transfers are only for a zone's own servers.
        let isTransfer = query.question.type == .axfr || query.question.type == .ixfr
        let source = client.address.ip.unmapped
        let remote = configuration.localClients.contains(source) ? nil : source
        if let answer = table.answer(query.question, for: remote) {
            query.isForHostServer = false
            guard let target = answer.externalTarget, mayRecurse,
                forwards(target, isLocal: remote == nil)
            else {
                counters.ownAnswers += 1
                return .response(query.response(with: answer, limit: limit), .zone)
            }
            query.aliases = answer.answers
            query.target = target
        } else if !isTransfer, !query.isForHostServer, route(of: query.question.name) == nil,
            let special = SpecialUseName(query.question.name)
        {
            counters.ownAnswers += 1
            let answer = special.answer(query.question)
            return .response(query.response(with: answer, limit: limit), .zone)
        }
        guard mayRecurse, !isTransfer,
            query.isForHostServer
                || forwards(query.target ?? query.question.name, isLocal: remote == nil)
        else { return .response(query.emptyResponse(.refused), .refusal) }
        guard query.question.type != .any else {
            return .response(query.response(with: .minimalAnyAnswer(query), limit: limit), .refusal)
        }
        guard let hit = cache.find(query.key, at: now), !hit.isStale || hit.failedRecently else {
            return .unknown
        }
        if hit.isStale { counters.staleAnswers += 1 } else { counters.cacheHits += 1 }
        let response = hit.reply.render(
            for: query, age: hit.age, stale: hit.isStale, limit: limit)
        if hit.isStale { return .response(response, .stale) }
        return hit.expiresSoon ? .expiring(response) : .response(response, .cache)
    }

    private func isAllowed(_ client: DNSClient) -> Bool {
        let address = client.address.ip.unmapped
        return configuration.clients.isEmpty
            || configuration.clients.contains { $0.contains(address) }
            || configuration.localClients.contains(address)
            || table.prefixes.contains { $0.contains(address) }
    }

    func responseLimit(_ query: ClientQuery, _ client: DNSClient) -> Int {
        client.transport == .tcp ? Resolver.maximumStreamMessage : query.payloadLimit
    }
}

extension ClientQuery {
    var key: QueryKey {
        var asked = question
        if let target { asked.name = target }
        return QueryKey(
            question: asked, dnssecOK: edns?.dnssecOK ?? false,
            checkingDisabled: flags.contains(.checkingDisabled), isForHostServer: isForHostServer)
    }

    /// Builds the response for `answer`. If it does not fit, additional records are dropped first.
    /// Dropping answers sets the TC bit (RFC 2181 section 9).
    func response(with answer: NameAnswer, limit: Int) -> [UInt8] {
        guard answer.code != .refused else { return emptyResponse(.refused) }
        var writer = beginResponse(answer.code)
        let flags = responseFlags(answer.code).union(answer.isForeign ? [] : .authoritative)
        writer.setFlags(flags)
        // Rotate the records, because clients use the first address.
        let start = answer.answers.count > 1 ? Int(id) % answer.answers.count : 0
        let rotates = start > 0 && answer.answers.allSatisfy { $0.type == question.type }
        let records = answer.answers
        let answers = rotates ? records[start...] + records[..<start] : records[...]
        for record in answers where writer.count <= limit { writer.write(record, in: .answer) }
        for record in answer.authorities { writer.write(record, in: .authority) }
        guard writer.count + trailerSize <= limit else {
            return truncatedResponse(
                answer.code, flags: flags, answers: Array(answers), limit: limit)
        }
        writer.write(answer.additionals, in: .additional, limit: limit - trailerSize)
        finish(&writer, answer.code)
        return writer.bytes
    }
}

extension NameAnswer {
    /// The synthesized HINFO answer to an ANY query (RFC 8482 section 4.2).
    static func minimalAnyAnswer(_ query: ClientQuery) -> NameAnswer {
        var answer = NameAnswer()
        let text = Array("RFC8482".utf8)
        answer.answers = [
            ResourceRecord(
                query.question.name, .opaque(.hinfo, [UInt8(text.count)] + text + [0]), ttl: 3600)
        ]
        answer.isForeign = true
        return answer
    }
}
