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
    mutating func ask(
        _ query: ClientQuery, client: DNSClient, at now: BootInstant,
        random: inout SeededGenerator, into actions: inout [ResolverAction]
    ) {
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
            start(key, for: [waiting], at: now, random: &random, into: &actions)
            return
        }
        counters.failures += 1
        reply(query.emptyResponse(.serverFailure), to: waiting, .failure, into: &actions)
    }

    /// Refreshes the answer for `key` before it expires, so that no client has to wait.
    mutating func prefetch(
        _ key: QueryKey, at now: BootInstant, random: inout SeededGenerator,
        into actions: inout [ResolverAction]
    ) {
        guard pending[key] == nil, exchanges.count < Resolver.maximumPending else { return }
        counters.prefetches += 1
        start(key, for: [], at: now, random: &random, into: &actions)
    }

    private mutating func start(
        _ key: QueryKey, for waiting: [PendingUpstreamQuery.Waiter], at now: BootInstant,
        random: inout SeededGenerator, into actions: inout [ResolverAction]
    ) {
        var question = PendingUpstreamQuery(
            key: key, serial: nextExchange, waiting: waiting,
            giveUpAt: now + Resolver.totalTimeout)
        if let hit = cache.find(key, at: now), hit.isStale, !hit.reply.isFailure {
            question.staleAt = now + Resolver.staleAnswerDelay
        }
        pending[key] = question
        tryNext(key, at: now, random: &random, into: &actions)
        probe(servers(for: key), at: now, random: &random, into: &actions)
    }

    /// Queries another upstream, or fails the query if no attempts remain and none is open.
    mutating func tryNext(
        _ key: QueryKey, at now: BootInstant, random: inout SeededGenerator,
        into actions: inout [ResolverAction]
    ) {
        guard let question = pending[key] else { return }
        let servers = servers(for: key)
        guard question.attempts < Resolver.maximumAttempts, now < question.giveUpAt,
            !servers.isEmpty
        else {
            pending[key]?.hedgeAt = nil
            guard question.overdue.isEmpty || question.giveUpAt <= now else { return }
            return finish(key, with: question.failure, at: now, into: &actions)
        }
        let upstream = choose(from: servers, for: question, at: now)
        send(
            key, to: upstream, over: transport(to: upstream), at: now, random: &random,
            into: &actions)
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
        at now: BootInstant, random: inout SeededGenerator, into actions: inout [ResolverAction]
    ) {
        guard var question = pending[key] else { return }
        let timeouts = Resolver.attemptTimeouts
        let timeout = timeouts[min(question.attempts, timeouts.count - 1)]
        let attempt = makeAttempt(
            key, to: upstream, over: transport, until: min(now + timeout, question.giveUpAt),
            at: now, random: &random, into: &actions)
        question.live.append(attempt)
        question.asked.insert(upstream)
        question.attempts += 1
        let others = servers(for: key).contains { !question.asked.contains($0) }
        let delay = health[upstream]?.hedgeDelay ?? UpstreamHealth.minimumHedgeDelay
        question.hedgeAt = others ? now + delay : nil
        pending[key] = question
        exchanges[attempt.exchange] = key
        earliestDeadline = earlier(earliestDeadline, question.nextEvent)
    }

    private mutating func makeAttempt(
        _ key: QueryKey, to upstream: SocketAddress, over transport: DNSTransport,
        until deadline: BootInstant, at now: BootInstant, random: inout SeededGenerator,
        into actions: inout [ResolverAction]
    ) -> Attempt {
        let isPlain = health[upstream]?.ednsDisabledUntil.map { now < $0 } ?? false
        let mappings = route(of: key.question.name)?.mappings ?? []
        let attempt = Attempt(
            exchange: nextExchange, upstream: upstream, transport: transport,
            queryID: UInt16(truncatingIfNeeded: random.next()),
            randomizedName: randomizeCase(mappings.lanQuestion(key.question).name, random: &random),
            mappings: mappings, usesEDNS: !isPlain,
            sentAt: now, deadline: deadline)
        nextExchange += 1
        counters.upstreamQueries += 1
        actions.append(
            .queryUpstream(
                exchange: attempt.exchange, to: upstream, over: transport, attempt.message(key)))
        return attempt
    }

    // MARK: Probes

    /// The probe query. Every resolver knows the root's NS records.
    static let probeKey = QueryKey(
        question: DNSQuestion(.root, .ns), dnssecOK: false, checkingDisabled: false)

    /// Probes upstreams whose backoff has expired, without delaying any client.
    private mutating func probe(
        _ servers: [SocketAddress], at now: BootInstant, random: inout SeededGenerator,
        into actions: inout [ResolverAction]
    ) {
        guard servers.count > 1 else { return }
        for upstream in servers {
            guard let state = health[upstream], state.isUnhealthy, !state.isInBackoff(at: now)
            else { continue }
            health[upstream]?.noteProbe(at: now)
            let deadline = now + Resolver.attemptTimeouts[0]
            let attempt = makeAttempt(
                Resolver.probeKey, to: upstream, over: transport(to: upstream), until: deadline,
                at: now, random: &random, into: &actions)
            probes[attempt.exchange] = attempt
            earliestDeadline = earlier(earliestDeadline, deadline)
        }
    }

    // MARK: Time

    /// Cancels expired attempts and hedges slow ones.
    package mutating func timeout(
        at now: BootInstant, random: inout SeededGenerator, into actions: inout [ResolverAction]
    ) {
        for exchange in probes.filter({ $0.value.deadline <= now }).keys.sorted() {
            probes[exchange] = nil
            actions.append(.closeExchange(exchange))
        }
        let due = pending.values.filter { $0.nextEvent <= now }.sorted { $0.serial < $1.serial }
        for question in due {
            advance(question.key, at: now, random: &random, into: &actions)
        }
        earliestDeadline = pending.values.lazy.map(\.nextEvent).min()
        for attempt in probes.values {
            earliestDeadline = earlier(earliestDeadline, attempt.deadline)
        }
    }

    private mutating func advance(
        _ key: QueryKey, at now: BootInstant, random: inout SeededGenerator,
        into actions: inout [ResolverAction]
    ) {
        guard let question = pending[key] else { return }
        if let staleAt = question.staleAt, staleAt <= now { serveStale(key, at: now, &actions) }
        for attempt in question.live where attempt.deadline <= now {
            health[attempt.upstream]?.recordFailure(at: now)
            if exchanges.count <= Resolver.overdueLimit {
                pending[key]?.live.removeAll { $0.exchange == attempt.exchange }
                pending[key]?.overdue.append(attempt)
            } else {
                withdraw(attempt, of: key, into: &actions)
            }
        }
        guard let rest = pending[key] else { return }
        if rest.live.isEmpty {
            return tryNext(key, at: now, random: &random, into: &actions)
        }
        guard let hedgeAt = rest.hedgeAt, hedgeAt <= now else { return }
        pending[key]?.hedgeAt = nil
        guard rest.live.count < Resolver.maximumConcurrentAttempts,
            rest.attempts < Resolver.maximumAttempts,
            exchanges.count < Resolver.maximumPending
        else { return }
        counters.hedges += 1
        tryNext(key, at: now, random: &random, into: &actions)
    }

    /// Cancels one attempt. The query stays pending.
    mutating func withdraw(
        _ attempt: Attempt, of key: QueryKey, into actions: inout [ResolverAction]
    ) {
        pending[key]?.live.removeAll { $0.exchange == attempt.exchange }
        pending[key]?.overdue.removeAll { $0.exchange == attempt.exchange }
        exchanges[attempt.exchange] = nil
        actions.append(.closeExchange(attempt.exchange))
    }
}
