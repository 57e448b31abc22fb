import LinuxIO
import MeshBase
import NetAddress

/// An additional UDP socket. Each remote address that responds to it gets a flow with a
/// ``LoopbackSocket``.
final class ExtraSocket {
    final class Flow {
        let remote: SocketAddress
        let loopback: LoopbackSocket
        var token: UInt64 = 0
        var lastUse: BootInstant

        init(_ remote: SocketAddress, _ loopback: LoopbackSocket, at now: BootInstant) {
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

    /// Enough for all addresses of the target peer and of the peers that observe this socket's
    /// endpoint.
    private static let hostLimit = 64
    /// A NAT may map a peer to several ports. At the limit, the longest idle flow is evicted.
    private static let flowLimit = 16

    init(_ id: UInt32, firewallMark: UInt32) throws(SystemCallError) {
        self.id = id
        socket = try UDPSocket(port: 0, firewallMark: firewallMark, bufferBytes: 1 << 20)
        // Path MTU discovery requires that oversized datagrams are not fragmented.
        socket.setFragmentation(isAllowed: false)
    }

    func send(_ datagram: [UInt8], to remote: SocketAddress, hops: UInt8?) {
        guard contacted.contains(remote.ip) || contacted.count < Self.hostLimit else { return }
        contacted.insert(remote.ip)
        socket.send(datagram, to: remote, hops: hops)
    }

    /// Whether to accept datagrams from `remote`. Only hosts that were contacted may respond.
    func admits(_ remote: SocketAddress) -> Bool { contacted.contains(remote.ip) }

    /// - Returns: the evicted flow, if any.
    func add(_ flow: Flow) -> Flow? {
        var replaced: Flow?
        if flows.count >= Self.flowLimit {
            replaced = flows.values.min { $0.lastUse < $1.lastUse }
            if let replaced { flows[replaced.remote] = nil }
        }
        flows[flow.remote] = flow
        return replaced
    }

    /// Forwards datagrams from the packet threads to the flow's remote end.
    func forward(from flow: Flow, at now: BootInstant) {
        flow.lastUse = now
        flow.loopback.socket.receiveRuns { run, _ in socket.send(run, to: flow.remote) }
    }
}
