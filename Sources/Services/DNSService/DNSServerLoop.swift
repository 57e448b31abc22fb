import DNS
import LinuxIO
import MeshBase
import NetAddress
import Transport

/// The DNS server's event loop. It polls the sockets, feeds the ``Resolver`` and executes its
/// actions. Used by one thread.
final class DNSServerLoop: @unchecked Sendable {
    var resolver: Resolver
    private let mailbox: DNSServerMailbox
    let poller: ReadinessPoller
    private var upstreamFile: UpstreamFile?
    /// Overrides the servers in ``upstreamFile``.
    private var exit: [SocketAddress]?
    private var ownAddresses: [SocketAddress] = []
    private(set) var certificateNames: [SocketAddress: String]
    /// The connection to each DNS over TLS upstream.
    var secureUpstreams: [SocketAddress: TLSUpstream] = [:]
    var tlsExchanges: [UInt64: TLSUpstream] = [:]
    lazy var secureContext = TLSClientContext()
    private var queryLog: (@Sendable (AnsweredQuery) -> Void)?
    var random = SystemRandom.generator()
    var endpoints: [UInt64: Endpoint] = [:]
    private var listenerTokens: [ObjectIdentifier: [UInt64]] = [:]
    /// The token of the socket of each exchange.
    var exchanges: [UInt64: UInt64] = [:]
    var actions: [ResolverAction] = []
    private var nextToken: UInt64 = 1
    private var connectionCount = 0
    private var pausedListeners = PausedListeners()
    private let batch = DatagramBatch()
    /// The listener whose replies wait in ``batch``.
    private var batched: DNSListener?
    /// A reusable buffer for the current query, which avoids an allocation for each.
    private var query: [UInt8] = []

    enum Endpoint {
        case datagrams(DNSListener)
        case streams(StreamListener)
        case client(DNSConnection)
        case upstreamDatagrams(DatagramSocket, exchange: UInt64, upstream: SocketAddress)
        case upstreamStream(DNSConnection, exchange: UInt64, upstream: SocketAddress)
        case upstreamSecure(TLSUpstream)
    }

    private static let doorbellToken: UInt64 = 0
    /// Queries read from one socket before the others are served.
    static let burst = 64
    /// The maximum number of client connections. At the limit, the longest idle one is closed.
    private static let maximumConnections = 100

    init(
        resolver: Resolver, mailbox: DNSServerMailbox,
        certificateNames: [SocketAddress: String], upstreamFiles: [String],
        queryLog: (@Sendable (AnsweredQuery) -> Void)?
    ) throws(SystemCallError) {
        self.queryLog = queryLog
        self.certificateNames = certificateNames
        upstreamFile = upstreamFiles.isEmpty ? nil : UpstreamFile(upstreamFiles)
        self.resolver = resolver
        self.mailbox = mailbox
        poller = try ReadinessPoller()
        try poller.add(mailbox.doorbell.descriptor, .input, token: DNSServerLoop.doorbellToken)
    }

    func run() {
        while true {
            let events = poller.wait(milliseconds: pollTimeout())
            reloadUpstreams()
            for event in events {
                if event.token == DNSServerLoop.doorbellToken {
                    guard takeCommands() else { return endpoints.removeAll() }
                } else {
                    handle(event)
                }
                carryOut()
            }
            handleTimeouts()
            carryOut()
            mailbox.report(resolver.counters, resolver.upstreams)
        }
    }

    private func pollTimeout() -> Int32 {
        let now = SystemClock.boot()
        var deadline = earlier(resolver.deadline, pausedListeners.deadline)
        for upstream in secureUpstreams.values {
            deadline = earlier(deadline, upstream.idleDeadline)
        }
        if connectionCount > 0 {
            for case .client(let connection) in endpoints.values {
                deadline = earlier(deadline, connection.idleDeadline)
            }
        }
        guard let deadline else { return -1 }
        let milliseconds = max(0, (deadline - now).clampedNanoseconds / 1_000_000 + 1)
        return Int32(clamping: min(milliseconds, 60_000))
    }

    private func reloadUpstreams() {
        let own = ownAddresses
        let found = upstreamFile?.look(at: SystemClock.boot()) { isOwn($0, own) }
        if let found, exit == nil { resolver.setUpstreams(found) }
    }

    // MARK: Commands

    /// Returns `false` if the server should stop.
    private func takeCommands() -> Bool {
        let commands = mailbox.take()
        if let configuration = commands.configuration { configure(configuration) }
        if let table = commands.table { resolver.table = table }
        if let clients = commands.localClients { resolver.setLocalClients(clients) }
        if let exit = commands.exit {
            self.exit = exit
            if let upstreamFile { resolver.setUpstreams(exit ?? upstreamFile.servers) }
        }
        if let forwarding = commands.forwarding {
            if upstreamFile == nil { resolver.setUpstreams(forwarding.upstreams) }
            resolver.setRoutes(forwarding.routes)
        }
        if let listeners = commands.listeners { replaceListeners(listeners) }
        return !commands.isStopping
    }

    private func configure(_ configuration: DNSServerConfiguration) {
        resolver.setPolicy(of: configuration.resolver)
        queryLog = configuration.queryLog
        if certificateNames != configuration.certificateNames {
            certificateNames = configuration.certificateNames
            for upstream in secureUpstreams.values { close(upstream) }
        }
        let files = configuration.upstreamFiles
        upstreamFile = files.isEmpty ? nil : UpstreamFile(files)
        reloadUpstreams()
        if let upstreamFile { resolver.setUpstreams(exit ?? upstreamFile.servers) }
    }

    private func replaceListeners(_ listeners: [DNSListener]) {
        ownAddresses = listeners.map(\.localAddress)
        upstreamFile?.forget()
        reloadUpstreams()
        let wanted = Set(listeners.map(ObjectIdentifier.init))
        for (identity, tokens) in listenerTokens where !wanted.contains(identity) {
            for token in tokens {
                endpoints[token] = nil
                pausedListeners.remove(token: token)
            }
            listenerTokens[identity] = nil
        }
        for listener in listeners where listenerTokens[ObjectIdentifier(listener)] == nil {
            let tokens = [
                watch(listener.datagrams.descriptor, .datagrams(listener)),
                listener.streams.flatMap { watch($0.descriptor, .streams($0)) },
            ]
            listenerTokens[ObjectIdentifier(listener)] = tokens.compactMap { $0 }
        }
    }

    func watch(
        _ descriptor: Int32, _ endpoint: Endpoint, _ interest: ReadinessPoller.Interest = .input
    ) -> UInt64? {
        let token = nextToken
        nextToken += 1
        do throws(SystemCallError) {
            try poller.add(descriptor, interest, token: token)
        } catch {
            return nil
        }
        endpoints[token] = endpoint
        return token
    }

    // MARK: Sockets

    private func handle(_ event: ReadinessPoller.Event) {
        // An earlier event in the same batch may have closed the socket.
        switch endpoints[event.token] {
        case .datagrams(let listener): receiveQueries(listener, token: event.token)
        case .streams(let listener): acceptConnections(listener, token: event.token)
        case .client(let connection): serve(connection, event)
        case .upstreamDatagrams(let socket, let exchange, let upstream):
            receiveReplies(socket, exchange, upstream)
        case .upstreamStream(let connection, let exchange, let upstream):
            handleUpstreamEvent(connection, event, exchange, upstream)
        case .upstreamSecure(let upstream): handleUpstreamEvent(upstream, event)
        case nil: break
        }
    }

    private func receiveQueries(_ listener: DNSListener, token: UInt64) {
        if listener.localAddress.ip.isUnspecified {
            return receiveOnWildcard(listener, token: token)
        }
        var taken = 0
        var count = 0
        repeat {
            count = batch.receive(from: listener.datagrams)
            taken += count
            let now = SystemClock.boot()
            batched = listener
            for index in 0..<count {
                batch.copy(index, into: &query)
                let client = DNSClient(
                    address: batch.source(of: index), transport: .udp, channel: token)
                resolver.receive(
                    query: query, from: client, at: now, random: &random, into: &actions)
                carryOut()
            }
            batched = nil
            batch.send(by: listener.datagrams)
        } while count == DatagramBatch.capacity && taken < DNSServerLoop.burst
    }

    /// On a wildcard socket, each reply's source must be the query's destination address.
    private func receiveOnWildcard(_ listener: DNSListener, token: UInt64) {
        for _ in 0..<DNSServerLoop.burst {
            guard case .datagram(let datagram) = listener.datagrams.receive() else { return }
            let client = DNSClient(
                address: datagram.source, transport: .udp, channel: token,
                local: datagram.destination)
            resolver.receive(
                query: datagram.bytes, from: client, at: SystemClock.boot(), random: &random,
                into: &actions)
            carryOut()
        }
    }

    private func acceptConnections(_ listener: StreamListener, token: UInt64) {
        do throws(SystemCallError) {
            for _ in 0..<DNSServerLoop.burst {
                guard let (socket, peer) = try listener.accept() else { return }
                if connectionCount >= DNSServerLoop.maximumConnections { closeLongestIdle() }
                let connection = DNSConnection(socket, peer: peer, at: SystemClock.boot())
                if let token = watch(socket.descriptor, .client(connection)) {
                    connection.token = token
                    connectionCount += 1
                }
            }
        } catch {
            pausedListeners.add(listener, token: token, of: poller, at: SystemClock.boot())
        }
    }

    private func serve(_ connection: DNSConnection, _ event: ReadinessPoller.Event) {
        // A read does not report a reset that follows the client's FIN, and epoll would repeat the
        // event.
        guard !event.hasFailed else { return close(connection) }
        if event.canRead { connection.fill() }
        while let query = connection.nextMessage() {
            let now = SystemClock.boot()
            let client = DNSClient(
                address: connection.peer, transport: .tcp, channel: connection.token)
            connection.outstanding += 1
            let before = actions.count
            resolver.receive(
                query: query, from: client, at: now, random: &random, into: &actions)
            // Dropped messages do not reset the idle timer.
            if case .dropped? = actions.dropFirst(before).first {
                connection.outstanding -= 1
            } else {
                connection.lastActivity = now
            }
            carryOut()
        }
        settle(connection)
    }

    /// Flushes the output, then closes the connection or updates its poller interest.
    private func settle(_ connection: DNSConnection) {
        connection.flush()
        guard !connection.isFinished else { return close(connection) }
        let interest = connection.interest
        guard interest != connection.watched else { return }
        do throws(SystemCallError) {
            try poller.change(
                connection.socket.descriptor, to: interest, token: connection.token)
            connection.watched = interest
        } catch {
            close(connection)
        }
    }

    private func close(_ connection: DNSConnection) {
        guard endpoints.removeValue(forKey: connection.token) != nil else { return }
        connectionCount -= 1
    }

    private func closeLongestIdle() {
        var oldest: DNSConnection?
        for case .client(let connection) in endpoints.values
        where connection.lastActivity < oldest?.lastActivity ?? .distantFuture {
            oldest = connection
        }
        if let oldest { close(oldest) }
    }

    private func handleTimeouts() {
        let now = SystemClock.boot()
        pausedListeners.resume(with: poller, at: now)
        if let deadline = resolver.deadline, deadline <= now {
            resolver.timeout(at: now, random: &random, into: &actions)
        }
        for upstream in secureUpstreams.values where upstream.isIdle(at: now) { close(upstream) }
        guard connectionCount > 0 else { return }
        for case .client(let connection) in endpoints.values where connection.idleDeadline <= now {
            close(connection)
        }
    }

    // MARK: Actions

    func carryOut() {
        // Opening a socket may fail and add further actions.
        var next = 0
        while next < actions.count {
            switch actions[next] {
            case .reply(let client, let bytes): reply(bytes, to: client)
            case .queryUpstream(let exchange, let upstream, let transport, let bytes):
                open(exchange, upstream, transport, bytes)
            case .closeExchange(let exchange):
                if tlsExchanges.removeValue(forKey: exchange)?.forget(exchange) == nil,
                    let token = exchanges.removeValue(forKey: exchange)
                {
                    endpoints[token] = nil
                }
            case .dropped: break
            case .answered(let line): queryLog?(line)
            }
            next += 1
        }
        actions.removeAll(keepingCapacity: true)
    }

    private func reply(_ bytes: [UInt8], to client: DNSClient) {
        switch endpoints[client.channel] {
        case .datagrams(let listener):
            if listener === batched, batch.append(bytes, to: client.address) { return }
            listener.datagrams.send(bytes, to: client.address, from: client.local)
        case .client(let connection):
            connection.outstanding -= 1
            connection.enqueue(bytes)
            settle(connection)
        case .streams, .upstreamDatagrams, .upstreamStream, .upstreamSecure, nil: break
        }
    }
}
