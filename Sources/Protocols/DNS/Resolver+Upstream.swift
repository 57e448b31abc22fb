import MeshBase
import NetAddress

// Sends queries upstream: coalescing, upstream selection, hedging and timeouts.
// `Resolver+Replies.swift` handles the replies.

extension Resolver {
    /// The time until the first, second and later attempts are repeated.
    private static let attemptTimeouts: [Duration] = [
        .milliseconds(1000), .milliseconds(1500), .seconds(2),
    ]
    /// As long as glibc waits for one server: two attempts of five seconds.
    private static let totalTimeout: Duration = .seconds(10)
    /// Overdue attempts stay open only below this many exchanges, which leaves room for new queries.
    private static let overdueLimit: Int = Resolver.maximumPending / 2
    /// The delay before a stale answer is served while resolution continues (RFC 8767 section 5).
    private static let staleAnswerDelay: Duration = .milliseconds(1800)
    private static let maximumAttempts = 4
    /// The limit on concurrent attempts per query.
    private static let maximumConcurrentAttempts = 3
    /// One in this many queries goes to the second-best upstream, to measure its latency.
    private static let explorationInterval: UInt64 = 64

    /// Returns the upstreams of the longest route that matches `name`, or else the default
    /// upstreams.
    func servers(for name: DNSName) -> [SocketAddress] {
        if let route = route(of: name) { return route.upstreams }
        return SpecialUseName(name) == nil ? configuration.upstreams : []
    }

    func servers(for key: QueryKey) -> [SocketAddress] {
        key.isForHostServer ? hostServers : servers(for: key.question.name)
    }

    var hostServers: [SocketAddress] { configuration.hostServer.map { [$0] } ?? [] }

    /// - Parameter isLocal: whether the client is on this machine.
    func forwards(_ name: DNSName, isLocal: Bool) -> Bool {
        !servers(for: name).isEmpty && (isLocal || route(of: name)?.isPrivate != true)
    }

    func route(of name: DNSName) -> ResolverRoute? {
        configuration.routes.filter { name.isWithin($0.suffix) }
            .max { $0.suffix.wire.count < $1.suffix.wire.count }
    }

    // MARK: Forwarding

    /// Joins an identical pending query, or starts a new one.
    mutating func ask(_ query: ClientQuery, client: DNSClient, _ context: inout ResolverContext) {
        let key = query.key
        let waiting = PendingUpstreamQuery.Waiter(client: client, query: query)
        if let count = pending[key]?.waiting.count {
            // This also breaks a forwarding loop through another resolver: the looped query waits
            // for itself until both time out.
            if count < Resolver.maximumWaiting {
                pending[key]?.waiting.append(waiting)
                return
            }
        } else if exchanges.count < Resolver.maximumPending {
            start(key, for: [waiting], &context)
            return
        }
        counters.failures += 1
        reply(query.emptyResponse(.serverFailure), to: waiting, .failure, &context)
    }

    /// Refreshes the answer for `key` before it expires, so that no client has to wait.
    mutating func prefetch(_ key: QueryKey, _ context: inout ResolverContext) {
        guard pending[key] == nil, exchanges.count < Resolver.maximumPending else { return }
        counters.prefetches += 1
        start(key, for: [], &context)
    }

    private mutating func start(
        _ key: QueryKey, for waiting: [PendingUpstreamQuery.Waiter],
        _ context: inout ResolverContext
    ) {
        var question = PendingUpstreamQuery(
            key: key, serial: nextExchange, waiting: waiting,
            giveUpAt: context.now + Resolver.totalTimeout)
        if let hit = cache.find(key, at: context.now), hit.isStale, !hit.reply.isFailure {
            question.staleAt = context.now + Resolver.staleAnswerDelay
        }
        pending[key] = question
        tryNext(key, &context)
        probe(servers(for: key), &context)
    }

    /// Queries another upstream, or fails the query if no attempts remain and none is open.
    mutating func tryNext(_ key: QueryKey, _ context: inout ResolverContext) {
        guard let question = pending[key] else { return }
        let servers = servers(for: key)
        guard question.attempts < Resolver.maximumAttempts, context.now < question.giveUpAt,
            !servers.isEmpty
        else {
            pending[key]?.hedgeAt = nil
            guard question.overdue.isEmpty || question.giveUpAt <= context.now else { return }
            return finish(key, with: question.failure, &context)
        }
        let upstream = choose(from: servers, for: question, at: context.now)
        send(key, to: upstream, over: transport(to: upstream), &context)
    }

    private func transport(to upstream: SocketAddress) -> DNSTransport {
        if configuration.secureUpstreams.contains(upstream) { return .tls }
        return configuration.tcpUpstreams.contains(upstream) ? .tcp : .udp
    }

    /// Picks the first healthy, untried upstream, unless a later one is much faster. Uses round
    /// robin once all have been tried.
    private func choose(
        from servers: [SocketAddress], for question: PendingUpstreamQuery, at now: BootInstant
    ) -> SocketAddress {
        let fresh = servers.filter { !question.asked.contains($0) }
        let healthy = fresh.filter { !isInBackoff($0, at: now) }
        guard var best = healthy.first else {
            return fresh.first ?? servers[question.attempts % servers.count]
        }
        for other in healthy.dropFirst() {
            guard let known = health[best], let candidate = health[other] else { continue }
            if known.isMuchSlower(than: candidate) { best = other }
        }
        let explores = nextExchange.isMultiple(of: Resolver.explorationInterval)
        if explores, question.attempts == 0, let other = healthy.first(where: { $0 != best }) {
            return other
        }
        return best
    }

    /// Whether the upstream is in backoff or has yet to pass a probe.
    private func isInBackoff(_ upstream: SocketAddress, at now: BootInstant) -> Bool {
        health[upstream].map { $0.isUnhealthy || $0.isInBackoff(at: now) } ?? false
    }

    /// Starts an attempt with a new exchange and query ID.
    mutating func send(
        _ key: QueryKey, to upstream: SocketAddress, over transport: DNSTransport,
        _ context: inout ResolverContext
    ) {
        guard var question = pending[key] else { return }
        let timeouts = Resolver.attemptTimeouts
        let timeout = timeouts[min(question.attempts, timeouts.count - 1)]
        let attempt = makeAttempt(
            key, to: upstream, over: transport,
            until: min(context.now + timeout, question.giveUpAt), &context)
        question.live.append(attempt)
        question.asked.insert(upstream)
        question.attempts += 1
        let others = servers(for: key).contains { !question.asked.contains($0) }
        let delay = health[upstream]?.hedgeDelay ?? UpstreamHealth.minimumHedgeDelay
        question.hedgeAt = others ? context.now + delay : nil
        pending[key] = question
        exchanges[attempt.exchange] = key
        earliestDeadline = earlier(earliestDeadline, question.nextEvent)
    }

    private mutating func makeAttempt(
        _ key: QueryKey, to upstream: SocketAddress, over transport: DNSTransport,
        until deadline: BootInstant, _ context: inout ResolverContext
    ) -> Attempt {
        let isPlain = health[upstream]?.ednsDisabledUntil.map { context.now < $0 } ?? false
        let mappings = route(of: key.question.name)?.mappings ?? []
        let attempt = Attempt(
            exchange: nextExchange, upstream: upstream, transport: transport,
            queryID: UInt16(truncatingIfNeeded: context.random.next()),
            randomizedName: randomizeCase(
                mappings.lanQuestion(key.question).name, random: &context.random),
            mappings: mappings, usesEDNS: !isPlain,
            sentAt: context.now, deadline: deadline)
        nextExchange += 1
        counters.upstreamQueries += 1
        context.act(
            .queryUpstream(
                exchange: attempt.exchange, to: upstream, over: transport, attempt.message(key)))
        return attempt
    }

    // MARK: Probes

    /// The probe query. Every resolver knows the root's NS records.
    static let probeKey = QueryKey(
        question: DNSQuestion(.root, .ns), dnssecOK: false, checkingDisabled: false)

    /// Probes upstreams whose backoff has expired, without delaying any client.
    private mutating func probe(_ servers: [SocketAddress], _ context: inout ResolverContext) {
        guard servers.count > 1 else { return }
        for upstream in servers {
            guard let state = health[upstream], state.isUnhealthy,
                !state.isInBackoff(at: context.now)
            else { continue }
            health[upstream]?.noteProbe(at: context.now)
            let deadline = context.now + Resolver.attemptTimeouts[0]
            let attempt = makeAttempt(
                Resolver.probeKey, to: upstream, over: transport(to: upstream), until: deadline,
                &context)
            probes[attempt.exchange] = attempt
            earliestDeadline = earlier(earliestDeadline, deadline)
        }
    }

    // MARK: Time

    /// Cancels expired attempts and hedges slow ones.
    package mutating func timeout(_ context: inout ResolverContext) {
        for exchange in probes.filter({ $0.value.deadline <= context.now }).keys.sorted() {
            probes[exchange] = nil
            context.act(.closeExchange(exchange))
        }
        let due = pending.values.filter { $0.nextEvent <= context.now }.sorted {
            $0.serial < $1.serial
        }
        for question in due {
            advance(question.key, &context)
        }
        earliestDeadline = pending.values.lazy.map(\.nextEvent).min()
        for attempt in probes.values {
            earliestDeadline = earlier(earliestDeadline, attempt.deadline)
        }
    }

    private mutating func advance(_ key: QueryKey, _ context: inout ResolverContext) {
        let now = context.now
        guard let question = pending[key] else { return }
        if let staleAt = question.staleAt, staleAt <= now { serveStale(key, &context) }
        for attempt in question.live where attempt.deadline <= now {
            health[attempt.upstream]?.recordFailure(at: now)
            if exchanges.count <= Resolver.overdueLimit {
                pending[key]?.live.removeAll { $0.exchange == attempt.exchange }
                pending[key]?.overdue.append(attempt)
            } else {
                withdraw(attempt, of: key, &context)
            }
        }
        guard let rest = pending[key] else { return }
        if rest.live.isEmpty {
            return tryNext(key, &context)
        }
        guard let hedgeAt = rest.hedgeAt, hedgeAt <= now else { return }
        pending[key]?.hedgeAt = nil
        guard rest.live.count < Resolver.maximumConcurrentAttempts,
            rest.attempts < Resolver.maximumAttempts,
            exchanges.count < Resolver.maximumPending
        else { return }
        counters.hedges += 1
        tryNext(key, &context)
    }

    /// Cancels one attempt. The query stays pending.
    mutating func withdraw(_ attempt: Attempt, of key: QueryKey, _ context: inout ResolverContext) {
        pending[key]?.live.removeAll { $0.exchange == attempt.exchange }
        pending[key]?.overdue.removeAll { $0.exchange == attempt.exchange }
        exchanges[attempt.exchange] = nil
        context.act(.closeExchange(attempt.exchange))
    }
}
