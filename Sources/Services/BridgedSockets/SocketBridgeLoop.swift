import Glibc
import LinuxIO
import Logging
import MeshBase
import NetAddress
import PathDiscovery
import Transport

/// Executes the commands of a ``SocketBridge``. Used by one thread.
final class SocketBridgeLoop: EventLoopService, @unchecked Sendable {
    enum Endpoint {
        case stream(BridgedStream)
        case streamBridge(BridgedStream)
        case extraSocket(ExtraSocket)
        case flowBridge(ExtraSocket, ExtraSocket.Flow)
    }

    private let bridge: SocketBridge
    private var settings: SocketBridgeSettings
    let loop: EventLoop<SocketBridgeLoop>
    private let logger: Logger
    private var streams: [SocketAddress: BridgedStream] = [:]
    private var extraSockets: [UInt32: ExtraSocket] = [:]
    /// When to try again to listen on a port that another program has.
    private var listenRetryAt: BootInstant?
    private var nonMembers = UnauthenticatedRateLimiter()
    private var random = SeededGenerator(seed: .random(in: 0...UInt64.max))
    private lazy var clientContext = TLSAnonymousContext(isServer: false)
    private lazy var serverContext = TLSAnonymousContext(isServer: true)

    /// The maximum number of streams, for peers without UDP. Each uses two sockets and buffers.
    private static let streamLimit = 256
    /// Limits on unauthenticated connections: in total, and per address, which may be a whole
    /// site's NAT.
    private static let unauthenticatedLimit = 64
    private static let unauthenticatedPerAddress = 8
    /// Fits IPv6's minimum MTU. Networks that block UDP often drop ICMP too, and the kernel does not
    /// search for the path MTU by default.
    private static let segmentLimit: Int32 = 1_200
    private static let listenInterval: Duration = .seconds(5)

    init(
        _ bridge: SocketBridge, _ settings: SocketBridgeSettings, _ logger: Logger
    ) throws(SystemCallError) {
        self.bridge = bridge
        self.settings = settings
        self.logger = logger
        loop = try EventLoop(bridge.commands)
        openListeners()
    }

    func advance(to now: BootInstant) -> BootInstant? {
        for stream in streams.values where stream.isOver(at: now) { close(stream) }
        if let listenRetryAt, listenRetryAt <= now { openListeners() }
        return streams.isEmpty ? listenRetryAt : now + .milliseconds(500)
    }

    private func configure(_ new: SocketBridgeSettings) {
        settings = new
        for (token, (listener, isTLS)) in loop.listeners {
            if isTLS ? new.listensTLS : new.listens {
                replaceMark(new.firewallMark, of: listener.descriptor)
            } else {
                loop.remove(token)
            }
        }
        for endpoint in loop.endpoints.values {
            switch endpoint {
            case .stream(let stream):
                replaceMark(new.firewallMark, of: stream.connection.socket.descriptor)
            case .extraSocket(let extra): replaceMark(new.firewallMark, of: extra.socket.descriptor)
            case .streamBridge, .flowBridge: break
            }
        }
        openListeners()
    }

    /// Opens the missing listeners, on each address family that the machine has.
    private func openListeners() {
        let open = loop.listeners.values.map(\.0.localAddress)
        var failures: [ListenerFailure] = []
        for isTLS in [false, true] where isTLS ? settings.listensTLS : settings.listens {
            for ip in [IPAddress.v6(0, 0), .v4(0)] {
                let address = SocketAddress(ip: ip, port: isTLS ? 443 : settings.port)
                guard !open.contains(address) else { continue }
                do throws(SystemCallError) {
                    let listener = try StreamListener(
                        boundTo: address, firewallMark: settings.firewallMark)
                    _ = try loop.listen(on: listener, for: isTLS)
                } catch {
                    guard [EADDRINUSE, EACCES].contains(error.code) else { continue }
                    failures.append(ListenerFailure(isTLS: isTLS, error: error))
                }
            }
        }
        if let failure = failures.last, failures != bridge.listenerFailures {
            logger.warning("\(failure)")
        }
        bridge.listenerFailures = failures
        listenRetryAt = failures.isEmpty ? nil : SystemClock.boot() + Self.listenInterval
    }

    func handle(_ event: ReadinessPoller.Event, at endpoint: Endpoint) {
        let now = SystemClock.boot()
        switch endpoint {
        case .stream(let stream):
            finishConnecting(stream, at: now)
            if event.canRead || event.hasFailed, stream.isConnected {
                stream.receive(at: now) { nonMembers.admits($0, at: now, random: &random) }
            }
            flushOrClose(stream, at: now)
        case .streamBridge(let stream):
            stream.send(at: now)
            flushOrClose(stream, at: now)
        case .extraSocket(let socket): receive(at: socket, now)
        case .flowBridge(let socket, let flow): socket.forward(from: flow, at: now)
        }
    }

    // MARK: - Commands

    func apply(_ commands: SocketBridge.Commands) {
        if let settings = commands.settings { configure(settings) }
        for command in commands.sockets { execute(command) }
    }

    private func execute(_ command: SocketCommand) {
        switch command {
        case .connect(let remote, let kind): connect(to: remote, kind)
        case .disconnect(let virtual):
            if let stream = streams[virtual] { close(stream) }
        case .openSocket(let id): openSocket(id)
        case .closeSocket(let id): closeSocket(id)
        case .send(let datagram, let id, let remote, let hops):
            extraSockets[id]?.send(datagram, to: remote, hops: hops)
        }
    }

    // MARK: - Streams

    private func connect(to remote: SocketAddress, _ kind: StreamKind) {
        let route = bridge.proxyRoutes.route(to: remote)
        do throws(SystemCallError) {
            guard streams.count < SocketBridgeLoop.streamLimit,
                !streams.values.contains(where: { $0.remote == remote && $0.outboundKind == kind })
            else { return bridge.report(.failed(remote, kind)) }
            let socket = try StreamSocket(
                connectingTo: bridge.underlay.destination(of: route?.proxy ?? remote),
                firewallMark: settings.firewallMark, segmentLimit: Self.segmentLimit)
            let session = kind == .tls ? clientContext.flatMap { TLSSession($0) } : nil
            guard kind == .plain || session != nil else {
                return bridge.report(.failed(remote, kind))
            }
            try add(
                socket, remote: remote, outboundKind: kind, tls: session, request: route?.request)
        } catch {
            if route != nil { reportProxyFailure("is unreachable", to: remote) }
            bridge.report(.failed(remote, kind))
        }
    }

    private func reportProxyFailure(_ cause: String, to remote: SocketAddress) {
        // Many proxies allow only port 443, and one stream is enough.
        guard !streams.values.contains(where: { $0.remote.ip == remote.ip && $0.isConnected }),
            let text = bridge.proxyRoutes.noteFailure(cause, to: remote)
        else { return }
        logger.info("\(text)")
    }

    func accept(_ socket: StreamSocket, from remote: SocketAddress, for isTLS: Bool) {
        let nonMembers = streams.values.filter { !$0.isProven }
        guard bridge.hasRoom, streams.count < SocketBridgeLoop.streamLimit,
            nonMembers.count < SocketBridgeLoop.unauthenticatedLimit,
            nonMembers.count(where: { $0.remote.ip == remote.ip })
                < SocketBridgeLoop.unauthenticatedPerAddress
        else { return }
        let session = isTLS ? serverContext.flatMap { TLSSession($0) } : nil
        guard !isTLS || session != nil else { return }
        try? add(socket, remote: remote, outboundKind: nil, tls: session)
    }

    /// - Parameter request: what to send first, if the socket leads to an HTTP proxy.
    private func add(
        _ socket: StreamSocket, remote: SocketAddress, outboundKind: StreamKind?, tls: TLSSession?,
        request: [UInt8]? = nil
    ) throws(SystemCallError) {
        let loopback = try LoopbackSocket(on: .streamHost, toPort: settings.port)
        let stream = BridgedStream(
            socket, loopback: loopback, remote: remote, outboundKind: outboundKind, tls: tls,
            at: SystemClock.boot())
        stream.proxy = request.map(ProxyExchange.init)
        let connection = stream.connection
        connection.token = try loop.watch(
            socket.descriptor, .stream(stream), for: connection.watched)
        do throws(SystemCallError) {
            stream.loopbackToken = try loop.watch(loopback.socket.descriptor, .streamBridge(stream))
        } catch {
            loop.remove(connection.token)
            throw error
        }
        streams[stream.virtualAddress] = stream
        if outboundKind == nil { bridge.report(.accepted(stream.virtualAddress, from: remote)) }
    }

    private func finishConnecting(_ stream: BridgedStream, at now: BootInstant) {
        guard !stream.isConnected, let kind = stream.outboundKind else { return }
        stream.connected(at: now)
        if stream.isConnected {
            bridge.proxyRoutes.noteSuccess()
            bridge.report(.connected(stream.virtualAddress, to: stream.remote, kind))
        }
    }

    private func flushOrClose(_ stream: BridgedStream, at now: BootInstant) {
        stream.flush(with: loop.poller, at: now)
        if stream.isOver(at: now) { close(stream) }
    }

    private func close(_ stream: BridgedStream) {
        guard streams.removeValue(forKey: stream.virtualAddress) != nil else { return }
        loop.remove(stream.connection.token)
        loop.remove(stream.loopbackToken)
        if let kind = stream.outboundKind, !stream.isConnected {
            if let proxy = stream.proxy { reportProxyFailure(proxy.failure, to: stream.remote) }
            bridge.report(.failed(stream.remote, kind))
        } else {
            bridge.report(.ended(stream.virtualAddress))
        }
    }

    // MARK: - Extra sockets

    private func openSocket(_ id: UInt32) {
        guard extraSockets[id] == nil,
            let extra = try? ExtraSocket(id, firewallMark: settings.firewallMark),
            let token = try? loop.watch(extra.socket.descriptor, .extraSocket(extra))
        else { return }
        extra.token = token
        extraSockets[id] = extra
        bridge.report(.socketOpened(id, port: extra.socket.port))
    }

    private func closeSocket(_ id: UInt32) {
        guard let extra = extraSockets.removeValue(forKey: id) else { return }
        loop.remove(extra.token)
        for flow in extra.flows.values { close(flow) }
    }

    private func close(_ flow: ExtraSocket.Flow) {
        loop.remove(flow.token)
        bridge.report(.ended(flow.loopback.address))
    }

    private func receive(at extra: ExtraSocket, _ now: BootInstant) {
        extra.socket.receiveRuns { run, remote in
            guard let flow = extra.flows[remote] ?? openFlow(from: remote, at: extra, now) else {
                return
            }
            flow.lastUse = now
            flow.loopback.socket.send(run, to: nil)
        }
    }

    private func openFlow(from remote: SocketAddress, at extra: ExtraSocket, _ now: BootInstant)
        -> ExtraSocket.Flow?
    {
        guard extra.admits(remote), bridge.hasRoom,
            let loopback = try? LoopbackSocket(on: .extraSocketHost, toPort: settings.port)
        else { return nil }
        let flow = ExtraSocket.Flow(remote, loopback, at: now)
        guard let token = try? loop.watch(loopback.socket.descriptor, .flowBridge(extra, flow))
        else {
            return nil
        }
        flow.token = token
        if let replaced = extra.add(flow) { close(replaced) }
        bridge.report(.flowOpened(loopback.address, socket: extra.id, remote: remote))
        return flow
    }
}
