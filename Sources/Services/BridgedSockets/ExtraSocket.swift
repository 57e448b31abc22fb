import LinuxIO
import MeshBase
import NetAddress

/// A UDP socket beside the node's own. Each remote address that answers at it has a flow: a
/// loopback socket whose address is the virtual address of that remote for the packet threads.
final class ExtraSocket {
    final class Flow {
        let remote: SocketAddress
        let loopback: DatagramSocket
        var token: UInt64 = 0
        var lastUse: BootInstant

        init(_ remote: SocketAddress, _ loopback: DatagramSocket, at now: BootInstant) {
            self.remote = remote
            self.loopback = loopback
            lastUse = now
        }
    }

    let id: UInt32
    let socket: UDPSocket
    var token: UInt64 = 0
    private(set) var flows: [SocketAddress: Flow] = [:]
    private var contacted: Set<IPAddress> = []

    /// The member that is sought and those who say how they see this socket, with all addresses.
    private static let hostLimit = 64
    /// A NAT may show a member at several ports; the flow that was idle for longest makes room.
    private static let flowLimit = 16

    init(_ id: UInt32, firewallMark: UInt32) throws(SystemCallError) {
        self.id = id
        socket = try UDPSocket(port: 0, firewallMark: firewallMark, bufferBytes: 1 << 20)
        // What is too large shall not arrive in pieces, so that the path's MTU is found.
        socket.setFragmentation(isAllowed: false)
    }

    func send(_ datagram: [UInt8], to remote: SocketAddress, hops: UInt8?) {
        guard contacted.contains(remote.ip) || contacted.count < Self.hostLimit else { return }
        contacted.insert(remote.ip)
        if let hops {
            socket.send(datagram, to: remote, hops: hops)
        } else {
            socket.send(datagram, to: remote)
        }
    }

    /// Whether datagrams from there are accepted: only hosts that were sent something may answer.
    func admits(_ remote: SocketAddress) -> Bool { contacted.contains(remote.ip) }

    /// - Returns: the flow that had to make room.
    func add(_ flow: Flow) -> Flow? {
        var replaced: Flow?
        if flows.count >= Self.flowLimit {
            replaced = flows.values.min { $0.lastUse < $1.lastUse }
            if let replaced { flows[replaced.remote] = nil }
        }
        flows[flow.remote] = flow
        return replaced
    }

    /// Sends what the packet threads have for the remote end of the flow.
    func forward(from flow: Flow, at now: BootInstant) {
        flow.lastUse = now
        for _ in 0..<64 {
            guard case .datagram(let datagram) = flow.loopback.receive(limit: 9_216) else { return }
            socket.send(datagram.bytes, to: flow.remote)
        }
    }
}
