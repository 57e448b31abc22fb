import LinuxIO
import MeshBase
import MeshNode
import NetAddress
import PathDiscovery

/// The sockets for port mapping requests to the gateway.
final class GatewaySockets {
    private let socket: DatagramSocket
    /// Receives the announcements that gateways send at startup (RFC 6886 section 3.2.1, RFC 6887
    /// section 14.1). `nil` if another process has bound the port exclusively.
    private let announcements: DatagramSocket?
    private var interface: UInt32 = 0

    private static let group = IPAddress.v4(0xE000_0001)
    private static let announcementPort: UInt16 = 5_350

    init() throws(SystemCallError) {
        socket = try DatagramSocket(boundTo: SocketAddress(ip: .v4(0), port: 0))
        announcements = try? DatagramSocket(
            boundTo: SocketAddress(ip: .v4(0), port: Self.announcementPort), sharesPort: true)
    }

    var descriptors: [Int32] {
        [socket.descriptor] + [announcements?.descriptor].compactMap { $0 }
    }

    func use(_ gateway: GatewayLink?) {
        guard let gateway, gateway.interface != interface else { return }
        if interface != 0 { announcements?.leave(Self.group, on: interface) }
        interface = gateway.interface
        try? announcements?.join(Self.group, on: interface)
    }

    func send(_ datagram: [UInt8], to target: SocketAddress) {
        socket.send(datagram, to: target, interface: target.ip.isMulticast ? interface : 0)
    }

    /// Returns a bounded batch of datagrams, so that a flood cannot stall the control thread.
    func receive() -> [(bytes: [UInt8], source: SocketAddress)] {
        var found: [(bytes: [UInt8], source: SocketAddress)] = []
        for socket in [socket, announcements].compactMap({ $0 }) {
            for _ in 0..<32 {
                guard case .datagram(let datagram) = socket.receive() else { break }
                found.append((datagram.bytes, datagram.source))
            }
        }
        return found
    }

    /// Sends `request` over a new TCP connection and reads until EOF. Returns `nil` if nothing was
    /// received. It blocks, so call it on a separate thread.
    static func exchange(_ request: [UInt8], with address: SocketAddress) -> [UInt8]? {
        guard let stream = try? StreamSocket(connectingTo: address),
            let poller = try? ReadinessPoller(),
            (try? poller.add(stream.descriptor, [.input, .output], token: 0)) != nil
        else { return nil }
        let end = SystemClock.boot() + .seconds(8)
        var rest = request[...]
        var answer: [UInt8] = []
        while SystemClock.boot() < end, answer.count < exchangeLimit {
            guard let event = poller.wait(milliseconds: 1_000).first else { continue }
            if event.canWrite, !rest.isEmpty {
                guard case .moved(let count) = stream.send(rest) else { return nil }
                rest = rest.dropFirst(count)
                if rest.isEmpty {
                    guard (try? poller.change(stream.descriptor, to: .input, token: 0)) != nil
                    else { return nil }
                }
            }
            guard event.canRead || event.hasFailed else { continue }
            switch stream.receive(into: &answer, limit: 16_384) {
            case .moved, .wouldBlock: continue
            case .ended: return answer
            case .failed: return answer.isEmpty ? nil : answer
            }
        }
        return answer.isEmpty ? nil : answer
    }

    /// Larger than any gateway's response.
    private static let exchangeLimit = 65_536
}
