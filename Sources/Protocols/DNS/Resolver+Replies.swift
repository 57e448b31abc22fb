import MeshBase
import NetAddress

// Validates upstream replies and responds to the waiting clients.

extension Resolver {
    /// The number of mismatched replies after which an exchange switches to TCP, where blind
    /// spoofing is impossible.
    private static let spoofedReplyLimit = 10

    /// Handles a message received on the socket of `exchange`.
    package mutating func receive(
        reply bytes: [UInt8], exchange: UInt64, from source: SocketAddress,
        _ context: inout ResolverContext
    ) {
        if let probe = probes[exchange] {
            return receiveProbe(bytes, probe, from: source, &context)
        }
        guard let key = exchanges[exchange],
            let attempt = pending[key]?.attempt(exchange)
        else { return drop(.unknownExchange, &context) }
        guard isCurrent(attempt, source) else { return drop(.wrongSource, &context) }
        let filter = forbidden(for: key, from: attempt.upstream)
        let verdict = attempt.classify(bytes, key, isForbidden: filter)
        switch verdict {
        case .drop(let reason):
            drop(reason, &context)
            recordSpoofedReply(attempt, key, &context)
        case .retryOverTCP:
            resendOverTCP(attempt, key, &context)
        case .retryWithoutEDNS:
            health[attempt.upstream]?.ednsDisabledUntil =
                context.now + UpstreamHealth.ednsDisabledPeriod
            withdraw(attempt, of: key, &context)
            send(key, to: attempt.upstream, over: attempt.transport, &context)
        case .broken:
            withdraw(attempt, of: key, &context)
            tryNextIfIdle(key, &context)
        case .reply(let reply) where key.isForHostServer && reply.refusesRecursion:
            bypassHostServer(key, &context)
        case .reply(let reply):
            health[attempt.upstream]?.noteReply(after: context.now - attempt.sentAt)
            health[attempt.upstream]?.refusals.record(reply.code, for: key.question)
            if reply.wasFiltered { counters.filteredReplies += 1 }
            guard reply.isFailure, hasOtherUpstream(key) else {
                return finish(key, with: reply, winner: attempt, &context)
            }
            pending[key]?.failure = reply
            withdraw(attempt, of: key, &context)
            tryNextIfIdle(key, &context)
        }
    }

    /// Resolves a query with the upstreams, so that a server for a few zones does not leave the clients
    /// of an exit node without DNS.
    private mutating func bypassHostServer(_ key: QueryKey, _ context: inout ResolverContext) {
        guard let question = pending.removeValue(forKey: key) else { return }
        for attempt in question.live + question.overdue {
            withdraw(attempt, of: key, &context)
        }
        for waiter in question.waiting {
            var query = waiter.query
            query.isForHostServer = false
            answer(query, client: waiter.client, &context)
        }
    }

    /// The socket of `exchange` failed: refused, unreachable, closed early.
    package mutating func exchangeFailed(_ exchange: UInt64, _ context: inout ResolverContext) {
        if probes.removeValue(forKey: exchange) != nil {
            return context.act(.closeExchange(exchange))
        }
        guard let key = exchanges[exchange],
            let attempt = pending[key]?.attempt(exchange)
        else { return }
        health[attempt.upstream]?.recordFailure(at: context.now)
        withdraw(attempt, of: key, &context)
        tryNextIfIdle(key, &context)
    }

    private mutating func receiveProbe(
        _ bytes: [UInt8], _ probe: Attempt, from source: SocketAddress,
        _ context: inout ResolverContext
    ) {
        guard isCurrent(probe, source) else { return drop(.wrongSource, &context) }
        let verdict = probe.classify(bytes, Resolver.probeKey) { _ in false }
        if case .drop(let reason) = verdict { return drop(reason, &context) }
        // Any response shows that the upstream is reachable.
        health[probe.upstream]?.noteReply(after: context.now - probe.sentAt)
        probes[probe.exchange] = nil
        context.act(.closeExchange(probe.exchange))
    }

    mutating func drop(_ reason: DNSDropReason, _ context: inout ResolverContext) {
        counters.dropped += 1
        context.act(.dropped(reason))
    }

    /// Returns `false` if the source is wrong or the upstream is no longer configured.
    private func isCurrent(_ attempt: Attempt, _ source: SocketAddress) -> Bool {
        health[attempt.upstream] != nil && attempt.upstream.ip == source.ip
            && attempt.upstream.port == source.port
    }

    /// Whether another attempt is in flight or an untried upstream remains.
    private func hasOtherUpstream(_ key: QueryKey) -> Bool {
        guard let question = pending[key] else { return false }
        return question.live.count > 1
            || servers(for: key).contains { !question.asked.contains($0) }
    }

    /// Returns the rebinding filter for a query. Routes, local suffixes and local servers are exempt.
    private func forbidden(for key: QueryKey, from upstream: SocketAddress) -> (IPAddress) -> Bool {
        let name = key.question.name
        let isExempt =
            route(of: name) != nil || configuration.localSuffixes.contains { name.isWithin($0) }
            || key.isForHostServer
            || configuration.localUpstreams.contains(upstream)
        guard !isExempt else { return { _ in false } }
        let overlay = table.prefixes
        return { ip in isPrivateAddress(ip) || overlay.contains { $0.contains(ip.unmapped) } }
    }

    private mutating func recordSpoofedReply(
        _ attempt: Attempt, _ key: QueryKey, _ context: inout ResolverContext
    ) {
        guard
            let position = pending[key]?.live.firstIndex(where: { $0.exchange == attempt.exchange })
        else { return withdraw(attempt, of: key, &context) }
        pending[key]?.live[position].spoofedReplies += 1
        guard attempt.spoofedReplies + 1 == Resolver.spoofedReplyLimit else { return }
        resendOverTCP(attempt, key, &context)
    }

    /// Retries the query over TCP with the same upstream.
    private mutating func resendOverTCP(
        _ attempt: Attempt, _ key: QueryKey, _ context: inout ResolverContext
    ) {
        withdraw(attempt, of: key, &context)
        guard attempt.transport == .udp else {
            return tryNextIfIdle(key, &context)
        }
        send(key, to: attempt.upstream, over: .tcp, &context)
    }

    /// Tries the next upstream if no attempt is in flight.
    private mutating func tryNextIfIdle(_ key: QueryKey, _ context: inout ResolverContext) {
        guard pending[key]?.live.isEmpty ?? false else { return }
        tryNext(key, &context)
    }

    // MARK: Completion

    /// Completes the query, falling back to a stale answer on failure (RFC 8767).
    mutating func finish(
        _ key: QueryKey, with reply: UpstreamReply?, winner: Attempt? = nil,
        _ context: inout ResolverContext
    ) {
        let now = context.now
        guard let question = pending.removeValue(forKey: key) else { return }
        for attempt in question.live {
            // An attempt that lost to a hedged request counts as a timeout.
            let wait = now - attempt.sentAt
            if attempt.exchange != winner?.exchange, wait >= UpstreamHealth.minimumHedgeDelay {
                health[attempt.upstream]?.recordFailure(at: now)
            }
            exchanges[attempt.exchange] = nil
            context.act(.closeExchange(attempt.exchange))
        }
        for attempt in question.overdue { withdraw(attempt, of: key, &context) }
        if let reply, !reply.isFailure {
            cache.store(reply, for: key, at: now)
            return respond(question.waiting, reply, age: 0, stale: false, &context)
        }
        cache.noteFailure(key, at: now)
        if let hit = cache.find(key, at: now), !hit.reply.isFailure {
            counters.staleAnswers += UInt64(question.waiting.count)
            return respond(question.waiting, hit.reply, age: hit.age, stale: hit.isStale, &context)
        }
        counters.failures += UInt64(question.waiting.count)
        let failure = reply ?? UpstreamReply(failureFor: key.question)
        cache.store(failure, for: key, at: now)
        respond(question.waiting, failure, age: 0, stale: false, &context)
    }

    /// Serves the stale answer to the waiting clients. Resolution continues in the background.
    mutating func serveStale(_ key: QueryKey, _ context: inout ResolverContext) {
        pending[key]?.staleAt = nil
        guard let waiting = pending[key]?.waiting, let hit = cache.find(key, at: context.now),
            !hit.reply.isFailure
        else { return }
        pending[key]?.waiting = []
        // Later clients must not wait for the rest of the timeout.
        cache.noteFailure(key, at: context.now)
        counters.staleAnswers += UInt64(waiting.count)
        respond(waiting, hit.reply, age: hit.age, stale: true, &context)
    }

    private mutating func respond(
        _ waiting: [PendingUpstreamQuery.Waiter], _ reply: UpstreamReply, age: UInt32, stale: Bool,
        _ context: inout ResolverContext
    ) {
        for waiting in waiting {
            let limit = responseLimit(waiting.query, waiting.client)
            let response = reply.render(for: waiting.query, age: age, stale: stale, limit: limit)
            let origin: AnswerOrigin =
                stale ? .stale : reply.isFailure ? .failure : .upstream
            self.reply(response, to: waiting, origin, &context)
        }
    }

    /// Sends a response, and logs the query if logging is enabled.
    func reply(
        _ response: [UInt8], to waiting: PendingUpstreamQuery.Waiter, _ origin: AnswerOrigin,
        _ context: inout ResolverContext
    ) {
        context.act(.reply(to: waiting.client, response))
        guard configuration.logsQueries else { return }
        let code = DNSFlags(rawValue: loadUInt16(response, at: 2)).code
        context.act(
            .answered(
                AnsweredQuery(
                    client: waiting.client, question: waiting.query.question, code: code,
                    origin: origin)))
    }
}
