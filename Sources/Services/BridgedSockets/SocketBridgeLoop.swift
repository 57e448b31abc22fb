import LinuxIO
import Logging
import MeshBase
import NetAddress
import PathDiscovery
import Transport

/// Executes the commands of a ``SocketBridge``. Used by one thread.
package final class SocketBridgeLoop: @unchecked Sendable {
    private enum Endpoint {
        case listener(StreamListener, isTLS: Bool)
        case stream(BridgedStream)
        case streamBridge(BridgedStream)
        case extraSocket(ExtraSocket)
        case flowBridge(ExtraSocket, ExtraSocket.Flow)
    }

    private let bridge: SocketBridge
    private var settings: SocketBridgeSettings
    private let poller: ReadinessPoller
    private let logger: Logger
    private var endpoints: [UInt64: Endpoint] = [:]
    private var streams: [SocketAddress: BridgedStream] = [:]
    private var extraSockets: [UInt32: ExtraSocket] = [:]
    private var nextToken: UInt64 = 1
    private var pausedListeners = PausedListeners()
    private var strangers = UnauthenticatedRateLimiter()
    private var random = SeededGenerator(seed: .random(in: 0...UInt64.max))
    private lazy var clientContext = TLSAnonymousContext(isServer: false)
    private lazy var serverContext = TLSAnonymousContext(isServer: true)

    private static let bellToken: UInt64 = 0
    /// The maximum number of streams, for peers without UDP. Each uses two sockets and buffers.
    private static let streamLimit = 256
    /// Limits on unauthenticated connections: in total, and per address, which may be a whole
    /// site's NAT.
    private static let unauthenticatedLimit = 64
    private static let unauthenticatedPerAddress = 8
    /// Connections accepted before the other sockets are served.
    private static let acceptBurst = 64

    package init(
        _ bridge: SocketBridge, _ settings: SocketBridgeSettings, _ logger: Logger
    ) throws(SystemCallError) {
        self.bridge = bridge
        self.settings = settings
        self.logger = logger
        poller = try ReadinessPoller()
        try poller.add(bridge.commandBell.descriptor, .input, token: SocketBridgeLoop.bellToken)
    }

    package func run() {
        if settings.listens { listen(on: settings.port, isTLS: false) }
        if settings.listensTLS { listen(on: 443, isTLS: true) }
        while true {
            let isIdle = streams.isEmpty && pausedListeners.deadline == nil
            let events = poller.wait(milliseconds: isIdle ? -1 : 500)
            for event in events {
                if event.token == SocketBridgeLoop.bellToken {
                    guard let commands = bridge.takeCommands() else { return }
                    bridge.takeSettings(configure)
                    for command in commands { execute(command) }
                } else {
                    handle(event)
                }
            }
            handleTimeouts()
        }
    }

    private func configure(_ new: SocketBridgeSettings) {
        let former = settings
        settings = new
        for (token, endpoint) in endpoints {
            switch endpoint {
            case .listener(_, let isTLS) where !(isTLS ? new.listensTLS : new.listens):
                endpoints[token] = nil
                pausedListeners.remove(token: token)
            case .listener(let listener, _): replaceMark(new.firewallMark, of: listener.descriptor)
            case .stream(let stream): replaceMark(new.firewallMark, of: stream.socket.descriptor)
            case .extraSocket(let extra): replaceMark(new.firewallMark, of: extra.socket.descriptor)
            case .streamBridge, .flowBridge: break
            }
        }
        if new.listens, !former.listens { listen(on: new.port, isTLS: false) }
        if new.listensTLS, !former.listensTLS { listen(on: 443, isTLS: true) }
    }

    /// Listens on both address families, or on the one that the machine has.
    private func listen(on port: UInt16, isTLS: Bool) {
        var count = 0
        var failure: SystemCallError?
        for ip in [IPAddress.v6(0, 0), .v4(0)] {
            do throws(SystemCallError) {
                let listener = try StreamListener(
                    boundTo: SocketAddress(ip: ip, port: port), firewallMark: settings.firewallMark)
                if watch(listener.descriptor, .listener(listener, isTLS: isTLS)) != nil {
                    count += 1
                }
            } catch {
                failure = error
            }
        }
        if count == 0, let failure {
            logger.warning(
                "members on networks that block UDP cannot connect to this node: \(failure)")
        }
    }

    private func watch(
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

    private func handle(_ event: ReadinessPoller.Event) {
        let now = SystemClock.boot()
        // An earlier event in the same batch may have closed the socket.
        switch endpoints[event.token] {
        case .listener(let listener, let isTLS):
            do throws(SystemCallError) {
                for _ in 0..<Self.acceptBurst {
                    guard let (socket, peer) = try listener.accept() else { return }
                    accept(socket, from: peer, isTLS: isTLS, at: now)
                }
            } catch {
                pausedListeners.add(listener, token: event.token, of: poller, at: now)
            }
        case .stream(let stream):
            if event.canWrite || event.hasFailed { finishConnecting(stream, at: now) }
            if event.canRead || event.hasFailed, stream.isConnected {
                stream.receive(at: now) { strangers.admits($0, at: now, random: &random) }
            }
            flushOrClose(stream, at: now)
        case .streamBridge(let stream):
            stream.send(at: now)
            flushOrClose(stream, at: now)
        case .extraSocket(let socket): receive(at: socket, now)
        case .flowBridge(let socket, let flow): socket.forward(from: flow, at: now)
        case nil: break
        }
    }

    // MARK: - Commands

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
        do throws(SystemCallError) {
            guard streams.count < SocketBridgeLoop.streamLimit,
                !streams.values.contains(where: { $0.remote == remote && $0.outboundKind == kind })
            else { return bridge.report(.failed(remote, kind)) }
            let socket = try StreamSocket(
                connectingTo: remote, firewallMark: settings.firewallMark)
            let session = kind == .tls ? clientContext.flatMap { TLSSession($0) } : nil
            guard kind == .plain || session != nil else {
                return bridge.report(.failed(remote, kind))
            }
            try add(socket, remote: remote, outboundKind: kind, tls: session)
        } catch {
            bridge.report(.failed(remote, kind))
        }
    }

    private func accept(
        _ socket: StreamSocket, from remote: SocketAddress, isTLS: Bool, at now: BootInstant
    ) {
        let strangers = streams.values.filter { !$0.isProven }
        guard bridge.hasRoom, streams.count < SocketBridgeLoop.streamLimit,
            strangers.count < SocketBridgeLoop.unauthenticatedLimit,
            strangers.count(where: { $0.remote.ip == remote.ip })
                < SocketBridgeLoop.unauthenticatedPerAddress
        else { return }
        let session = isTLS ? serverContext.flatMap { TLSSession($0) } : nil
        guard !isTLS || session != nil else { return }
        try? add(socket, remote: remote, outboundKind: nil, tls: session)
    }

    private func add(
        _ socket: StreamSocket, remote: SocketAddress, outboundKind: StreamKind?, tls: TLSSession?
    ) throws(SystemCallError) {
        let loopback = try DatagramSocket(
            boundTo: SocketAddress(ip: .streamHost, port: 0))
        try loopback.connect(to: packetThreads)
        let stream = BridgedStream(
            socket, loopback: loopback, remote: remote, outboundKind: outboundKind, tls: tls,
            at: SystemClock.boot())
        guard
            let outside = watch(socket.descriptor, .stream(stream), stream.watched),
            let inside = watch(loopback.descriptor, .streamBridge(stream))
        else { throw SystemCallError("watch a stream", code: 0) }
        stream.tokens = (outside, inside)
        streams[stream.virtualAddress] = stream
        if outboundKind == nil { bridge.report(.accepted(stream.virtualAddress, from: remote)) }
    }

    private var packetThreads: SocketAddress {
        SocketAddress(ip: .v4(0x7F00_0001), port: settings.port)
    }

    private func finishConnecting(_ stream: BridgedStream, at now: BootInstant) {
        guard !stream.isConnected, let kind = stream.outboundKind else { return }
        stream.connected(at: now)
        if stream.isConnected {
            bridge.report(.connected(stream.virtualAddress, to: stream.remote, kind))
        }
    }

    /// Flushes the output, then closes the stream or updates its poller interest.
    private func flushOrClose(_ stream: BridgedStream, at now: BootInstant) {
        stream.flush()
        guard !stream.isOver(at: now) else { return close(stream) }
        let interest = stream.interest
        guard interest != stream.watched else { return }
        do throws(SystemCallError) {
            try poller.change(stream.socket.descriptor, to: interest, token: stream.tokens.socket)
            stream.watched = interest
        } catch {
            close(stream)
        }
    }

    private func close(_ stream: BridgedStream) {
        guard streams.removeValue(forKey: stream.virtualAddress) != nil else { return }
        endpoints[stream.tokens.socket] = nil
        endpoints[stream.tokens.loopback] = nil
        if let kind = stream.outboundKind, !stream.isConnected {
            bridge.report(.failed(stream.remote, kind))
        } else {
            bridge.report(.ended(stream.virtualAddress))
        }
    }

    private func handleTimeouts() {
        let now = SystemClock.boot()
        for stream in streams.values where stream.isOver(at: now) { close(stream) }
        pausedListeners.resume(with: poller, at: now)
    }

    // MARK: - Extra sockets

    private func openSocket(_ id: UInt32) {
        guard extraSockets[id] == nil,
            let extra = try? ExtraSocket(id, firewallMark: settings.firewallMark),
            let token = watch(extra.socket.descriptor, .extraSocket(extra))
        else { return }
        extra.token = token
        extraSockets[id] = extra
        bridge.report(.socketOpened(id, port: extra.socket.port))
    }

    private func closeSocket(_ id: UInt32) {
        guard let extra = extraSockets.removeValue(forKey: id) else { return }
        endpoints[extra.token] = nil
        for flow in extra.flows.values { close(flow) }
    }

    private func close(_ flow: ExtraSocket.Flow) {
        endpoints[flow.token] = nil
        bridge.report(.ended(flow.loopback.localAddress))
    }

    private func receive(at extra: ExtraSocket, _ now: BootInstant) {
        extra.socket.receiveDatagrams(limit: 64) { datagram, remote in
            guard let flow = extra.flows[remote] ?? openFlow(from: remote, at: extra, now) else {
                return
            }
            flow.lastUse = now
            flow.loopback.send(datagram, to: nil)
        }
    }

    private func openFlow(from remote: SocketAddress, at extra: ExtraSocket, _ now: BootInstant)
        -> ExtraSocket.Flow?
    {
        guard extra.admits(remote), bridge.hasRoom,
            let loopback = try? DatagramSocket(
                boundTo: SocketAddress(ip: .extraSocketHost, port: 0)),
            (try? loopback.connect(to: packetThreads)) != nil
        else { return nil }
        let flow = ExtraSocket.Flow(remote, loopback, at: now)
        guard let token = watch(loopback.descriptor, .flowBridge(extra, flow)) else { return nil }
        flow.token = token
        if let replaced = extra.add(flow) { close(replaced) }
        bridge.report(.flowOpened(loopback.localAddress, socket: extra.id, remote: remote))
        return flow
    }
}
