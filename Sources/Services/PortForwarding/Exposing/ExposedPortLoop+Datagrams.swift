import LinuxIO
import MeshBase
import NetAddress

/// UDP forwarding. Each peer address and port has its own socket to the local server, so that
/// responses can be routed back.
extension ExposedPortLoop {
    /// The maximum number of concurrent flows.
    private static let flowLimit = 1_024
    /// The idle timeout, the same as in NATs (RFC 4787, REQ-5).
    private static let flowLifetime = Duration.seconds(120)
    private static let flowCheckInterval = Duration.seconds(10)
    private static let datagramLimit = 65_535
    /// Datagrams read from one socket before the others are served.
    private static let datagramBurst = 64

    func receive(_ listener: DatagramSocket, _ binding: ExposedBinding) {
        for _ in 0..<Self.datagramBurst {
            switch listener.receive(limit: Self.datagramLimit) {
            case .datagram(let datagram):
                let key = ExposedFlow.Key(binding: binding, member: datagram.source)
                if let flow = flow(key, listener) { pass(datagram.bytes, through: flow) }
            case .failed: continue
            case .nothing: return
            }
        }
    }

    private func flow(_ key: ExposedFlow.Key, _ listener: DatagramSocket) -> ExposedFlow? {
        if let flow = flows[key] { return flow }
        guard let port = target(of: key.binding) else { return nil }
        if flows.count >= Self.flowLimit {
            limitLog.report(
                "exposed ports reached their limit of \(Self.flowLimit) UDP flows; the flow that "
                    + "was idle longest was dropped")
            if let oldest = flows.values.min(by: { $0.lastUse < $1.lastUse }) { end(oldest) }
        }
        guard let socket = loopbackSocket(isIPv4: true, port: port.target) else { return nil }
        let flow = ExposedFlow(key, listener, socket, target: port.target)
        flow.token = try? loop.watch(socket.descriptor, .flow(flow))
        if flow.token != nil { flows[key] = flow }
        flowsDue = flowsDue ?? SystemClock.boot() + Self.flowCheckInterval
        return flow
    }

    private func loopbackSocket(isIPv4: Bool, port: UInt16) -> DatagramSocket? {
        let loopback: IPAddress = isIPv4 ? .v4(0x7F00_0001) : .v6(0, 1)
        return try? DatagramSocket(
            connectingTo: SocketAddress(ip: loopback, port: port), from: loopback)
    }

    /// Sends a peer's datagram to the local server, and tries the other loopback address if it is
    /// refused.
    private func pass(_ bytes: [UInt8], through flow: ExposedFlow) {
        flow.lastUse = SystemClock.boot()
        flow.program.send(bytes, to: nil)
        // The loopback refuses a datagram at once, so it can still be sent again.
        if !forwardResponses(of: flow), switchFamily(of: flow) { flow.program.send(bytes, to: nil) }
    }

    func handle(_ flow: ExposedFlow) {
        if !forwardResponses(of: flow) { switchFamily(of: flow) }
    }

    /// Sends the local server's responses to the peer. Returns `false` if a datagram was refused.
    private func forwardResponses(of flow: ExposedFlow) -> Bool {
        for _ in 0..<Self.datagramBurst {
            switch flow.program.receive(limit: Self.datagramLimit) {
            case .datagram(let datagram):
                flow.listener.send(datagram.bytes, to: flow.key.member)
                flow.lastUse = SystemClock.boot()
            case .failed: return false
            case .nothing: return true
            }
        }
        return true
    }

    /// Moves a flow from 127.0.0.1 to ::1 or back. Returns `false` if that address is unavailable.
    @discardableResult
    private func switchFamily(of flow: ExposedFlow) -> Bool {
        let isIPv4 = !flow.program.localAddress.ip.isIPv4
        guard let token = flow.token,
            let socket = loopbackSocket(isIPv4: isIPv4, port: flow.target),
            (try? loop.poller.add(socket.descriptor, .input, token: token)) != nil
        else { return false }
        flow.program = socket
        return true
    }

    func expireIdleFlows(at now: BootInstant) {
        for flow in flows.values where now - flow.lastUse >= Self.flowLifetime { end(flow) }
        flowsDue = flows.isEmpty ? nil : now + Self.flowCheckInterval
    }

    func end(_ flow: ExposedFlow) {
        if let token = flows.removeValue(forKey: flow.key)?.token { loop.remove(token) }
    }
}

/// A UDP flow between a peer's port and the local server.
final class ExposedFlow {
    struct Key: Hashable {
        let binding: ExposedBinding
        let member: SocketAddress
    }

    let key: Key
    let listener: DatagramSocket
    /// Connected to the local server.
    var program: DatagramSocket
    /// The local server's port.
    let target: UInt16
    var lastUse = SystemClock.boot()
    /// `nil` if the socket could not be polled.
    var token: UInt64?

    init(
        _ key: Key, _ listener: DatagramSocket, _ program: DatagramSocket, target: UInt16
    ) {
        self.key = key
        self.listener = listener
        self.program = program
        self.target = target
    }
}
