import Configuration
import DNS
import LinuxIO
import Logging
import MeshBase
import NetAddress
import Proxy
import Synchronization
import Transport

/// The service of a ``MeshProxy``. In each iteration, the stack reads packets from the device
/// and reports the streams that changed, and each connection relays what its two ends accept. The
/// loop then waits for an application, a packet, an update from the node or a stack timer.
final class ProxyLoop: EventLoopService, @unchecked Sendable {
    enum Endpoint {
        case device
        case connection(ProxyConnection)
    }

    /// Updates from the node. Only the latest value of each is kept.
    struct Commands {
        var addresses: (ipv4: IPAddress?, ipv6: IPAddress)?
        var names: NameTable?
        /// Added to the current ones.
        var listeners: [(StreamListener, PortForward?)] = []
    }

    let loop: EventLoop<ProxyLoop>
    /// Any thread may read it.
    let connectionCount = Atomic<Int>(0)
    private let stack: UserspaceTCPStack
    private let streams: MemberStreamTable
    private let device: OwnedDescriptor
    private let login: ProxyLogin?
    private let isPrivate: Bool
    private let limitLog: LimitLog
    private var connections: [UInt64: ProxyConnection] = [:]
    private var names: NameTable?
    /// Idle connections must not add to the cost of each packet.
    private var nextTimeoutCheck: BootInstant = .zero
    /// The buffer for data from an application to the stack.
    private let room = UnsafeMutableBufferPointer<UInt8>.allocate(capacity: 65_536)

    /// With this many, each connection has the stack's smallest window.
    private static let connectionLimit: Int = 1_024
    /// How many of those connections may be inbound, to served ports.
    private static let servedLimit = 128

    init(
        _ stack: UserspaceTCPStack, device: OwnedDescriptor, mailbox: Mailbox<Commands>,
        streams: MemberStreams, login: ProxyLogin?, _ options: ProxyOptions,
        _ logger: Logger
    ) throws(SystemCallError) {
        self.stack = stack
        self.streams = MemberStreamTable(streams, stack)
        self.device = device
        self.login = login
        isPrivate = options.isPrivate
        limitLog = LimitLog(logger)
        loop = try EventLoop(mailbox)
        _ = try loop.watch(device.number, .device)
        for port in Set(options.servedPorts) where !stack.listen(on: port) {
            logger.warning("cannot serve port \(port) to members: out of memory")
        }
    }

    deinit { room.deallocate() }

    func advance(to now: BootInstant) -> BootInstant? {
        if now >= nextTimeoutCheck { handleTimeouts(at: now) }
        let pause = stack.work()
        while let stream = stack.nextChanged() { handle(stream) }
        streams.advance(names: names)
        reportEvictions()
        connectionCount.store(connections.count, ordering: .relaxed)
        let isIdle = connections.isEmpty && !streams.isBusy
        return now + .milliseconds(isIdle ? pause : min(pause, 500))
    }

    func apply(_ commands: Commands) {
        names = commands.names ?? names
        if let (ipv4, ipv6) = commands.addresses { stack.setAddresses(ipv4: ipv4, ipv6: ipv6) }
        for (listener, forward) in commands.listeners {
            do throws(SystemCallError) {
                _ = try loop.listen(on: listener, for: forward)
            } catch {
                didPauseListener(error)
            }
        }
    }

    func didPauseListener(_ error: SystemCallError) {
        limitLog.report("the proxy is not accepting connections: \(error)")
    }

    // MARK: - Local applications

    func handle(_ event: ReadinessPoller.Event, at endpoint: Endpoint) {
        // The stack reads the device before the next wait.
        guard case .connection(let connection) = endpoint else { return }
        if connection.phase == .connectingToServer {
            connection.finishConnectingToServer()
        } else {
            connection.socket.handle(event)
        }
        if connection.phase == .handshake, let target = connection.readHandshake(through: room) {
            connectToPeer(connection, to: target)
        }
        settle(connection)
    }

    func accept(_ accepted: StreamSocket, from peer: SocketAddress, for forward: PortForward?) {
        let socket = RelaySocket(accepted)
        guard !isPrivate || forward != nil || accepted.isFromOwnUserOrRoot(peer) else {
            return limitLog.report("the private proxy rejected a connection from another user")
        }
        guard makeRoom(isIncoming: false) else { return }
        let connection = ProxyConnection(
            loop.makeToken(), socket,
            handshake: forward == nil ? ProxyHandshake(login: login) : nil,
            stream: nil, limitLog)
        add(connection)
        if let target = forward?.target {
            connectToPeer(connection, to: ProxyTarget(host: target.host, port: target.port))
        }
        settle(connection)
    }

    private func connectToPeer(_ connection: ProxyConnection, to target: ProxyTarget) {
        guard let names else { return connection.refuse(.unknownName) }
        switch names.route(to: target) {
        case .failure(let outcome): connection.refuse(outcome)
        case .success(let addresses):
            connection.candidates = addresses[...]
            tryNext(connection, otherwise: .silent)
        }
    }

    /// Tries each address of a peer, because a server may listen on only one family.
    private func tryNext(_ connection: ProxyConnection, otherwise outcome: ProxyOutcome) {
        connection.dropStream()
        while let address = connection.candidates.popFirst() {
            guard let stream = stack.connect(to: address, token: connection.token) else { continue }
            return connection.wait(for: stream)
        }
        connection.refuse(outcome)
    }

    // MARK: - Members

    private func handle(_ stream: UserspaceTCPStream) {
        guard !MemberStreamTable.owns(stream) else { return }
        if stream.token == 0 { return serve(stream) }
        guard let connection = connections[stream.token] else { return stream.end() }
        if connection.phase == .connectingToMember {
            if stream.isConnected {
                connection.startRelaying()
            } else if stream.hasFailed {
                tryNext(connection, otherwise: stream.wasRefused ? .refused : .silent)
            }
        }
        settle(connection)
    }

    /// Connects a member to a server on this machine's loopback.
    private func serve(_ stream: UserspaceTCPStream) {
        var candidates = RelaySocket.loopbackAddresses(port: stream.servedPort)
        guard makeRoom(isIncoming: true), let socket = RelaySocket.connect(toNextOf: &candidates)
        else { return stream.end() }
        stream.token = loop.makeToken()
        let connection = ProxyConnection(
            stream.token, socket, handshake: nil, stream: stream, limitLog)
        connection.candidates = candidates
        add(connection)
        settle(connection)
    }

    // MARK: - Limits

    /// Returns whether a new connection fits. At a limit, it replaces the oldest abandoned attempt or
    /// else the oldest stalled one, so that an unresponsive member cannot occupy every slot.
    private func makeRoom(isIncoming: Bool) -> Bool {
        let isServedLimit =
            isIncoming && connections.values.count(where: \.isIncoming) >= Self.servedLimit
        guard isServedLimit || connections.count >= Self.connectionLimit else { return true }
        let now = SystemClock.boot()
        let rivals = connections.values.filter { $0.isIncoming || !isServedLimit }
        let abandoned = rivals.filter(\.isAbandoned)
        let evictable = abandoned.isEmpty ? rivals.filter { $0.isStalled(at: now) } : abandoned
        let limit =
            isServedLimit
            ? "\(Self.servedLimit) connections to --serve ports"
            : "\(Self.connectionLimit) connections"
        guard let oldest = evictable.min(by: { $0.token < $1.token }) else {
            limitLog.report("the proxy reached its limit of \(limit) and reset a new connection")
            return false
        }
        limitLog.report(
            "the proxy reached its limit of \(limit) and dropped a pending connection attempt")
        close(oldest)
        return true
    }

    private func reportEvictions() {
        let (halfOpen, closing) = stack.takeEvictions()
        if halfOpen > 0 {
            limitLog.report(
                "the proxy reached its limit of half-open connections "
                    + "(\(UserspaceTCPStack.halfOpenLimitPerAddress) per address, "
                    + "\(UserspaceTCPStack.halfOpenLimit) in total) and dropped the oldest",
                times: halfOpen)
        }
        if closing > 0 {
            limitLog.report(
                "the proxy reached its limit of \(UserspaceTCPStack.closingLimit) closing connections and "
                    + "reset the oldest", times: closing)
        }
    }

    // MARK: - All connections

    private func add(_ connection: ProxyConnection) {
        connections[connection.token] = connection
        loop.register(.connection(connection), as: connection.token)
    }

    /// Moves data, then closes the connection or updates what the poller watches for.
    private func settle(_ connection: ProxyConnection) {
        connection.relay(through: room)
        guard connection.phase != .closed else { return close(connection) }
        do throws(SystemCallError) {
            try connection.socket.watch(
                connection.interest, with: loop.poller, token: connection.token)
        } catch {
            limitLog.report("the proxy reset a connection: \(error)")
            close(connection)
        }
    }

    private func close(_ connection: ProxyConnection) {
        guard connections.removeValue(forKey: connection.token) != nil else { return }
        loop.remove(connection.token)
        connection.close()
    }

    func willStop() {
        streams.stop()
        for connection in connections.values { close(connection) }
    }

    private func handleTimeouts(at now: BootInstant) {
        nextTimeoutCheck = now + .milliseconds(100)
        for connection in connections.values {
            let isGivenUp = connection.abandonAt.map { $0 <= now } ?? false
            guard let deadline = connection.deadline, deadline <= now || isGivenUp else { continue }
            if connection.phase == .connectingToMember {
                if isGivenUp { connection.candidates = [] }
                tryNext(connection, otherwise: .silent)
                settle(connection)
            } else {
                close(connection)
            }
        }
    }
}
