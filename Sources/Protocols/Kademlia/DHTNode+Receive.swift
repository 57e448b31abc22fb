import MeshBase
import NetAddress

extension DHTNode {
    /// Handles one KRPC datagram.
    ///
    /// - Parameter room: the received size in bytes, including padding; `nil` if it was not padded.
    package mutating func receive(
        _ datagram: [UInt8], from source: SocketAddress, room: Int? = nil,
        _ context: inout DHTContext
    ) {
        let replyLimit = rules.limitsAmplification ? room ?? datagram.count : nil
        guard source.isUsable, tables[source.family] != nil else {
            context.act(.dropped(.malformed))
            return
        }
        let message: KRPCMessage
        do throws(KRPCDecodingError) {
            message = try KRPCMessage(decoding: datagram)
        } catch {
            guard case .refused(let transaction, let failure) = error, reachability.serves,
                limiter.admitsQuery(from: source.ip, at: context.now.boot)
            else {
                context.act(.dropped(.malformed))
                return
            }
            let answer = KRPCMessage(
                transaction: transaction, body: .failure(failure),
                version: DHTConfiguration.version, observed: source)
            reply(answer, to: source, limit: replyLimit, &context)
            return
        }
        switch message.body {
        case .query(let query):
            receiveQuery(query, message, from: source, replyLimit: replyLimit, &context)
        case .response(let response):
            guard let query = takePending(message, from: source) else {
                context.act(.dropped(.unexpected))
                return
            }
            note(message, answering: query, &context)
            receiveResponse(response, to: query, &context)
        case .failure(let failure):
            guard let query = takePending(message, from: source) else {
                context.act(.dropped(.unexpected))
                return
            }
            note(message, answering: query, &context)
            let isConflict = failure.code == 301 || failure.code == 302
            failed(query, isConflict: isConflict, &context)
        }
    }

    /// Removes and returns the pending query that matches both the transaction ID and the source.
    private mutating func takePending(_ message: KRPCMessage, from source: SocketAddress)
        -> PendingQuery?
    {
        guard message.transaction.count == 4 else { return nil }
        let transaction = message.transaction.reduce(UInt32(0)) { $0 << 8 | UInt32($1) }
        guard let query = pending[transaction], query.address == source else { return nil }
        pending[transaction] = nil
        return query
    }

    private mutating func note(
        _ message: KRPCMessage, answering query: PendingQuery, _ context: inout DHTContext
    ) {
        if !query.wasRetransmitted { roundTrip.add(context.now.boot - query.sentAt) }
        if query.isGet { storageSupport.answered(query.address, at: context.now.boot) }
        maintenance.lastResponseAt = context.now.boot
        pacer.recordResponse(from: query.address)
        if let observed = message.observed { count(observed, of: query, &context) }
        if !isOnline { context.act(.online) }
        maintenance.unansweredQueries = 0
    }

    private mutating func count(
        _ observed: SocketAddress, of query: PendingQuery, _ context: inout DHTContext
    ) {
        votes.add(observed, by: query.address)
        let family = query.address.family
        let former = externalAddress[family]
        guard let address = votes.externalAddress(family, current: former) else { return }
        let isRandom = family == .ipv4 ? votes.hasRandomPorts(at: address.ip) : hasRandomPorts
        // Polls alone would take a minute to outvote the previous address.
        if observed.ip != address.ip || observed != address && !isRandom,
            query.purpose.operation.flatMap({ operations[$0]?.lookup.isPoll }) == true
        {
            refreshExternalAddress(at: context.now.boot)
        }
        guard address != former || isRandom != hasRandomPorts else { return }
        externalAddress[family] = address
        hasRandomPorts = isRandom
        context.act(.observed(address))
        updateReachability(at: context.now.boot)
    }

    private mutating func receiveResponse(
        _ response: KRPCResponse, to query: PendingQuery, _ context: inout DHTContext
    ) {
        let contact = NodeContact(id: response.sender, address: query.address)
        let family = query.address.family
        // Bootstrap routers of the public DHT stay out of the routing table.
        if !routers.contains(query.address) {
            let isNew = tables[family]?.contains(query.address) == false
            let stays = tables[family]?.answered(contact, at: context.now.boot) ?? false
            if isNew, stays, tables[family]?.contains(query.address) == true {
                context.act(.met(contact))
            }
        }
        switch query.purpose {
        case .walk(let operation):
            let former = operations[operation]?.lookup.best
            operations[operation]?.lookup.answered(response, from: query.address)
            if let item = operations[operation]?.lookup.best, item != former {
                context.act(.earlyResult(operation, item))
            }
            advance(operation, &context)
        case .store(let operation):
            wrote(operation, .stored, &context)
        case .doubt:
            storageSupport.recordIgnoredGet(of: query.address, at: context.now.boot)
        case .maintenance:
            break
        }
    }

    // MARK: - Responding to queries

    private mutating func receiveQuery(
        _ query: KRPCQuery, _ message: KRPCMessage, from source: SocketAddress, replyLimit: Int?,
        _ context: inout DHTContext
    ) {
        let now = context.now.boot
        reachability.asked(by: source.ip, at: now)
        guard reachability.serves else {
            context.act(.dropped(.readOnly))
            return
        }
        guard limiter.admitsQuery(from: source.ip, at: now) else {
            context.act(.dropped(.rateLimited))
            return
        }
        context.act(.queried)
        let body: KRPCMessage.Body
        do throws(KRPCFailure) {
            body = .response(try answer(query, from: source, at: now, random: &context.random))
        } catch {
            body = .failure(error)
        }
        let answer = KRPCMessage(
            transaction: message.transaction, body: body, version: DHTConfiguration.version,
            observed: source)
        reply(answer, to: source, limit: replyLimit, &context)
        let contact = NodeContact(id: query.sender, address: source)
        if !message.isReadOnly, tables[source.family]?.recordUnverified(contact, at: now) == true {
            verify(source, &context)
        }
    }

    /// Sends a response, dropping nodes, then peers, then the value until it fits the size limit.
    private mutating func reply(
        _ message: KRPCMessage, to target: SocketAddress, limit: Int?, _ context: inout DHTContext
    ) {
        var message = message
        var datagram = message.encoded
        let room = limit ?? Self.replyLimit
        while datagram.count > room {
            guard case .response(var response) = message.body else { return }
            if !response.nodes.isEmpty {
                response.nodes.removeLast()
            } else if !response.peers.isEmpty {
                response.peers.removeLast()
            } else if response.value != nil {
                (response.value, response.key, response.signature) = (nil, nil, nil)
            } else {
                return
            }
            message.body = .response(response)
            datagram = message.encoded
        }
        guard limiter.admitsReply(of: datagram.count, at: context.now.boot) else {
            context.act(.dropped(.rateLimited))
            return
        }
        context.act(.send(datagram, to: target, atLeast: 0))
    }

    /// The maximum size of a sent datagram (BEP 32).
    static let replyLimit = 1_024
    /// Nodes per response when the response budget is low: enough for a lookup to proceed, at a
    /// third of the bytes.
    static let reducedNodeCount = 2

    private mutating func answer(
        _ query: KRPCQuery, from source: SocketAddress, at now: BootInstant,
        random: inout SeededGenerator
    ) throws(KRPCFailure) -> KRPCResponse {
        let family = source.family
        guard let ownID = tables[family]?.ownID else { throw .malformed }
        var response = KRPCResponse(sender: ownID)
        switch query.method {
        case .ping:
            break
        case .findNode(let target), .unknown(let target):
            response.nodes = closest(to: target, query, family, at: now)
        case .getPeers(let infoHash):
            response.nodes = closest(to: infoHash, query, family, at: now)
            response.token = tokens.token(for: source, target: infoHash)
            response.peers = storage.peers(infoHash, family: family, at: now, random: &random)
        case .announcePeer(let infoHash, let port, let isImplied, let token):
            guard tokens.accepts(token, from: source, target: infoHash) else { throw .badToken }
            var peer = source
            if !isImplied { peer.port = port }
            storage.announce(peer, for: infoHash, at: now)
        case .get(let target, let sequence):
            response.nodes = closest(to: target, query, family, at: now)
            response.token = tokens.token(for: source, target: target)
            switch storage.item(target, at: now) {
            case .immutable(let value):
                response.value = value
            case .mutable(let item):
                response.sequence = item.sequence
                guard sequence.map({ item.sequence > $0 }) ?? true else { break }
                response.value = item.value
                response.key = item.key
                response.signature = item.signature
            case nil:
                break
            }
        case .put(let value, let comparing, let token):
            guard tokens.accepts(token, from: source, target: value.target) else {
                throw .badToken
            }
            try storage.put(value, comparing: comparing, ownID: ownID, at: now)
        }
        return response
    }

    private func closest(
        to target: KademliaID, _ query: KRPCQuery, _ family: IPFamily, at now: BootInstant
    ) -> [NodeContact] {
        let count =
            limiter.isResponseBudgetLow(at: now) ? Self.reducedNodeCount : RoutingTable.bucketSize
        let wanted = IPFamily.allCases.filter((query.want ?? [family]).contains)
        return wanted.flatMap { tables[$0]?.closest(to: target, count: count) ?? [] }
    }
}
