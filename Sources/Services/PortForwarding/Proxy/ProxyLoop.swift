import Configuration
import DNS
import LinuxIO
import Logging
import MeshBase
import NetAddress
import Proxy
import Transport

/// The event loop of a ``MeshProxy``. In each iteration, the stack reads packets from the device
/// and reports the streams that changed, and each connection relays what its two ends accept. The
/// loop then waits for an application, a packet, an update from the node or a stack timer.
final class ProxyLoop: @unchecked Sendable {
    private enum Endpoint {
        case listener(StreamListener, PortForward?)
        case connection(ProxyConnection)
    }

    private let stack: UserspaceTCPStack
    private let device: OwnedDescriptor
    private let poller: ReadinessPoller
    private let login: ProxyLogin?
    private let limitLog: LimitLog
    private var endpoints: [UInt64: Endpoint] = [:]
    private var connections: [UInt64: ProxyConnection] = [:]
    private var nextToken: UInt64 = 2
    private var pausedListeners = PausedListeners()
    private var names: NameTable?
    private var servedCount = 0
    /// The buffer for data from an application to the stack.
    private let room = UnsafeMutableBufferPointer<UInt8>.allocate(capacity: 65_536)

    private static let bellToken: UInt64 = 0
    private static let deviceToken: UInt64 = 1
    /// A connection buffers at most two windows, of 256 KiB each in the static binary: 128 MiB in
    /// total.
    private static let connectionLimit = 256
    /// How many of those connections may be inbound, to served ports.
    private static let servedLimit = 128

    init(
        _ stack: UserspaceTCPStack, device: OwnedDescriptor, bell: Doorbell,
        listeners: [(StreamListener, PortForward?)], login: ProxyLogin?, servedPorts: [UInt16],
        _ logger: Logger
    ) throws(SystemCallError) {
        self.stack = stack
        self.device = device
        self.login = login
        limitLog = LimitLog(logger)
        poller = try ReadinessPoller()
        try poller.add(bell.descriptor, .input, token: ProxyLoop.bellToken)
        try poller.add(device.number, .input, token: ProxyLoop.deviceToken)
        for (listener, forward) in listeners {
            let token = takeToken()
            try poller.add(listener.descriptor, .input, token: token)
            endpoints[token] = .listener(listener, forward)
        }
        for port in Set(servedPorts) where !stack.listen(on: port) {
            logger.warning("cannot serve port \(port) to members: out of memory")
        }
    }

    deinit { room.deallocate() }

    func run(_ proxy: MeshProxy) {
        let streams = MemberStreamTable(proxy.streams, stack)
        defer { streams.stop() }
        while true {
            let pause = stack.work()
            while let stream = stack.nextChanged() { handle(stream) }
            streams.advance(names: names)
            reportEvictions()
            proxy.report(connections: connections.count)
            let isWaiting =
                pausedListeners.deadline != nil || !connections.isEmpty || streams.isBusy
            for event in poller.wait(milliseconds: isWaiting ? min(pause, 500) : pause) {
                switch event.token {
                case ProxyLoop.deviceToken: break
                case ProxyLoop.bellToken:
                    let updates = proxy.takeUpdates()
                    if updates.isStopping { return closeAll() }
                    if let names = updates.names { self.names = names }
                    if let (ipv4, ipv6) = updates.addresses {
                        stack.setAddresses(ipv4: ipv4, ipv6: ipv6)
                    }
                default: handle(event)
                }
            }
            handleTimeouts()
        }
    }

    private func takeToken() -> UInt64 {
        defer { nextToken += 1 }
        return nextToken
    }

    // MARK: - Local applications

    private func handle(_ event: ReadinessPoller.Event) {
        switch endpoints[event.token] {
        case .listener(let listener, let forward):
            do throws(SystemCallError) {
                while let (socket, _) = try listener.accept() {
                    accept(RelaySocket(socket), forward)
                }
            } catch {
                limitLog.report("the proxy is not accepting connections: \(error)")
                pausedListeners.add(
                    listener, token: event.token, of: poller, at: SystemClock.boot())
            }
        case .connection(let connection):
            if connection.phase == .connectingToServer {
                connection.finishConnectingToServer()
            } else {
                connection.socket.handle(event)
            }
            if connection.phase == .handshake, let target = connection.readHandshake(through: room)
            {
                connectToPeer(connection, to: target)
            }
            settle(connection)
        case nil: break
        }
    }

    private func accept(_ socket: RelaySocket, _ forward: PortForward?) {
        guard makeRoom(isIncoming: false) else { return }
        let connection = ProxyConnection(
            takeToken(), socket, handshake: forward == nil ? ProxyHandshake(login: login) : nil,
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
        case .failure(let refusal): connection.refuse(refusal.outcome)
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
        stream.token = takeToken()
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
        let isServedLimit = isIncoming && servedCount >= Self.servedLimit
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
        endpoints[connection.token] = .connection(connection)
        if connection.isIncoming { servedCount += 1 }
    }

    /// Moves data, then closes the connection or updates what the poller watches for.
    private func settle(_ connection: ProxyConnection) {
        connection.relay(through: room)
        guard connection.phase != .closed else { return close(connection) }
        do throws(SystemCallError) {
            try connection.socket.watch(connection.interest, with: poller, token: connection.token)
        } catch {
            limitLog.report("the proxy reset a connection: \(error)")
            close(connection)
        }
    }

    private func close(_ connection: ProxyConnection) {
        guard connections.removeValue(forKey: connection.token) != nil else { return }
        endpoints[connection.token] = nil
        if connection.isIncoming { servedCount -= 1 }
        connection.close()
    }

    private func closeAll() {
        for connection in connections.values { close(connection) }
    }

    private func handleTimeouts() {
        let now = SystemClock.boot()
        pausedListeners.resume(with: poller, at: now)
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
