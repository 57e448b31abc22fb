import DNS
import HostNetwork
import LinuxIO
import MeshBase
import NetAddress
import Transport

/// Feeds the ``Resolver`` from the DNS server's sockets and executes its actions. Used by one thread.
final class DNSServerLoop: EventLoopService, @unchecked Sendable {
    var resolver: Resolver
    private let mailbox: DNSServerMailbox
    let loop: EventLoop<DNSServerLoop>
    private var upstreamFile: UpstreamFile?
    /// Overrides the servers in ``upstreamFile``.
    private var exit: [SocketAddress]?
    private var ownAddresses: [SocketAddress] = []
    private var localAddresses: Set<IPAddress> = []
    private var forwarding: Forwarding = Forwarding()
    /// Looked up when a query arrives, like ``upstreamFile``.
    private var hostServer: SocketAddress?
    /// This machine's nodes. They are read when a query arrives, like ``upstreamFile``.
    private var zones: [LocalZone] = []
    private var nextZonePoll: BootInstant = .zero
    private(set) var certificateNames: [SocketAddress: String]
    /// The connection to each DNS over TLS upstream.
    var secureUpstreams: [SocketAddress: TLSUpstream] = [:]
    var tlsExchanges: [UInt64: TLSUpstream] = [:]
    lazy var secureContext = TLSClientContext()
    /// Keeps a repeated failure out of the log.
    var handshakeFailures: [SocketAddress: String] = [:]
    let warn: @Sendable (String) -> Void
    private var queryLog: (@Sendable (AnsweredQuery) -> Void)?
    var random = SystemRandom.generator()
    private var listenerTokens: [ObjectIdentifier: [UInt64]] = [:]
    /// The token of the socket of each exchange.
    var exchanges: [UInt64: UInt64] = [:]
    var actions: [ResolverAction] = []
    private var clients: [UInt64: DNSConnection] = [:]
    private let batch = DatagramBatch()
    /// The listener whose replies wait in ``batch``.
    private var batched: DNSListener?
    /// A reusable buffer for the current query, which avoids an allocation for each.
    private var query: [UInt8] = []

    enum Endpoint {
        case datagrams(DNSListener)
        case client(DNSConnection)
        case upstreamDatagrams(DatagramSocket, exchange: UInt64, upstream: SocketAddress)
        case upstreamStream(DNSConnection, exchange: UInt64, upstream: SocketAddress)
        case upstreamSecure(TLSUpstream)
    }

    /// Queries read from one socket before the others are served.
    static let burst = 64
    /// The maximum number of client connections. At the limit, the longest idle one is closed.
    private static let maximumConnections = 100

    init(
        _ configuration: DNSServerConfiguration, table: NameTable, mailbox: DNSServerMailbox,
        warn: @escaping @Sendable (String) -> Void
    ) throws(SystemCallError) {
        resolver = Resolver(table: table, configuration: configuration.resolver)
        queryLog = configuration.queryLog
        certificateNames = configuration.certificateNames
        upstreamFile = configuration.upstreamFile
        self.warn = warn
        self.mailbox = mailbox
        loop = try EventLoop(mailbox.commands)
    }

    func advance(to now: BootInstant) -> BootInstant? {
        if let deadline = resolver.deadline, deadline <= now {
            resolve(at: now) { $0.timeout(&$1) }
        }
        for upstream in secureUpstreams.values where upstream.isIdle(at: now) { close(upstream) }
        for client in clients.values where client.idleDeadline <= now { close(client) }
        carryOut()
        mailbox.report(resolver.counters, resolver.upstreams, resolver.refusals)
        var deadline = resolver.deadline
        for upstream in secureUpstreams.values {
            deadline = earlier(deadline, upstream.idleDeadline)
        }
        for client in clients.values { deadline = earlier(deadline, client.idleDeadline) }
        return deadline
    }

    func didWake() { reloadUpstreams() }

    private func reloadUpstreams() {
        let (own, now) = (ownAddresses, SystemClock.boot())
        if nextZonePoll <= now {
            nextZonePoll = now + UpstreamFile.interval
            let found = LocalZone.all
            if found != zones {
                zones = found
                upstreamFile?.forget()
                updateForwarding()
            }
            let server = HostDNSServer.find(besides: own)
            if server != hostServer {
                hostServer = server
                updateForwarding()
            }
        }
        // Another node on this machine would forward the query back. It may be newer than `zones`.
        let found = upstreamFile?.reload(at: now) { server in
            isOwn(server, own) || LocalZone.all.contains { $0.servers.contains(server.ip) }
        }
        if found != nil { useHostUpstreams() }
    }

    /// Does nothing if the operator has configured upstreams.
    private func useHostUpstreams() {
        guard let upstreamFile else { return }
        resolver.setUpstreams(
            exit ?? upstreamFile.servers, overTCP: exit == nil && upstreamFile.usesTCP)
    }

    private func updateForwarding() {
        resolver.setHostServer(hostServer)
        if upstreamFile == nil { resolver.setUpstreams(withoutLoops(forwarding.upstreams)) }
        let routes = forwarding.routes.map {
            ResolverRoute(
                suffix: $0.suffix, upstreams: withoutLoops($0.upstreams), mappings: $0.mappings)
        }
        let toOtherNodes = zones.routes(own: ownAddresses.map(\.ip), local: localAddresses)
        resolver.setRoutes(routes.adding(toOtherNodes))
    }

    /// Replaces this server's own addresses with the host's DNS server, or omits them.
    private func withoutLoops(_ upstreams: [SocketAddress]) -> [SocketAddress] {
        upstreams.compactMap { upstream in
            guard isOwn(upstream, ownAddresses) else { return upstream }
            return upstream.port == hostServer?.port ? hostServer : nil
        }
    }

    // MARK: Commands

    func apply(_ commands: DNSServerMailbox.Commands) {
        if let configuration = commands.configuration { configure(configuration) }
        if let table = commands.table { resolver.table = table }
        if let clients = commands.localClients {
            resolver.setLocalClients(clients)
            localAddresses = clients.addresses
        }
        if let exit = commands.exit {
            self.exit = exit
            useHostUpstreams()
        }
        if let forwarding = commands.forwarding { self.forwarding = forwarding }
        if let listeners = commands.listeners { replaceListeners(listeners) }
        updateForwarding()
    }

    private func configure(_ configuration: DNSServerConfiguration) {
        resolver.setPolicy(of: configuration.resolver)
        queryLog = configuration.queryLog
        if certificateNames != configuration.certificateNames {
            certificateNames = configuration.certificateNames
            for upstream in secureUpstreams.values { close(upstream) }
        }
        upstreamFile = configuration.upstreamFile
        reloadUpstreams()
        useHostUpstreams()
    }

    private func replaceListeners(_ listeners: [DNSListener]) {
        ownAddresses = listeners.map(\.localAddress)
        upstreamFile?.forget()
        nextZonePoll = .zero
        reloadUpstreams()
        let wanted = Set(listeners.map(ObjectIdentifier.init))
        for (identity, tokens) in listenerTokens where !wanted.contains(identity) {
            for token in tokens { loop.remove(token) }
            listenerTokens[identity] = nil
        }
        for listener in listeners where listenerTokens[ObjectIdentifier(listener)] == nil {
            let tokens = [
                try? loop.watch(listener.datagrams.descriptor, .datagrams(listener)),
                listener.streams.flatMap { try? loop.listen(on: $0, for: ()) },
            ]
            listenerTokens[ObjectIdentifier(listener)] = tokens.compactMap { $0 }
        }
    }

    // MARK: Sockets

    func watch(_ connection: DNSConnection, _ endpoint: Endpoint) throws(SystemCallError) {
        let stream = connection.stream
        stream.token = try loop.watch(stream.socket.descriptor, endpoint, for: stream.watched)
    }

    func handle(_ event: ReadinessPoller.Event, at endpoint: Endpoint) {
        switch endpoint {
        case .datagrams(let listener): receiveQueries(listener, token: event.token)
        case .client(let connection): serve(connection, event)
        case .upstreamDatagrams(let socket, let exchange, let upstream):
            receiveReplies(socket, exchange, upstream)
        case .upstreamStream(let connection, let exchange, let upstream):
            handleUpstreamEvent(connection, event, exchange, upstream)
        case .upstreamSecure(let upstream): handleUpstreamEvent(upstream, event)
        }
        carryOut()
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
                resolve(at: now) { $0.receive(query: query, from: client, &$1) }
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
            resolve(at: SystemClock.boot()) { $0.receive(query: datagram.bytes, from: client, &$1) }
            carryOut()
        }
    }

    func accept(_ socket: StreamSocket, from peer: SocketAddress, for purpose: Void) {
        if clients.count >= DNSServerLoop.maximumConnections,
            let longestIdle = clients.values.min(by: { $0.lastActivity < $1.lastActivity })
        {
            close(longestIdle)
        }
        let client = DNSConnection(
            BufferedStream(socket, tls: nil, isConnecting: false), peer: peer)
        if (try? watch(client, .client(client))) != nil { clients[client.stream.token] = client }
    }

    private func serve(_ connection: DNSConnection, _ event: ReadinessPoller.Event) {
        // A read does not report a reset that follows the client's FIN, and epoll would repeat the
        // event.
        guard !event.hasFailed else { return close(connection) }
        if event.canRead { connection.fill() }
        while let query = connection.nextMessage() {
            let now = SystemClock.boot()
            let client = DNSClient(
                address: connection.peer, transport: .tcp, channel: event.token)
            connection.outstanding += 1
            let before = actions.count
            resolve(at: now) { $0.receive(query: query, from: client, &$1) }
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

    private func settle(_ connection: DNSConnection) {
        connection.flush(with: loop.poller)
        if connection.isFinished { close(connection) }
    }

    private func close(_ connection: DNSConnection) {
        loop.remove(connection.stream.token)
        clients[connection.stream.token] = nil
    }

    // MARK: Actions

    /// Passes an input to the resolver. ``carryOut()`` performs its actions.
    func resolve(at now: BootInstant, _ input: (inout Resolver, inout ResolverContext) -> Void) {
        withCoreContext(at: now, random: &random, into: &actions) { input(&resolver, &$0) }
    }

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
                    loop.remove(token)
                }
            case .dropped: break
            case .answered(let line): queryLog?(line)
            }
            next += 1
        }
        actions.removeAll(keepingCapacity: true)
    }

    private func reply(_ bytes: [UInt8], to client: DNSClient) {
        switch loop.endpoints[client.channel] {
        case .datagrams(let listener):
            if listener === batched, batch.append(bytes, to: client.address) { return }
            listener.datagrams.send(bytes, to: client.address, from: client.local)
        case .client(let connection):
            connection.outstanding -= 1
            connection.enqueue(bytes)
            settle(connection)
        case .upstreamDatagrams, .upstreamStream, .upstreamSecure, nil: break
        }
    }
}
