import Cryptography
import DataPlane
import Glibc
import LinuxIO
import MeshBase
import NetAddress
import WireGuard

/// A data plane at 10.0.0.1 with a member at .2 and a guest at .3, both on low-MTU paths. A socket
/// pair replaces the TUN interface, and one loopback socket represents all remote hosts.
final class FuzzedTunnel {
    private let plane: PacketPlane
    private var worker: PacketWorker
    private let kernel: Int32
    private let network: DatagramSocket
    private var remoteSessions: [TransportSession] = []
    private var lastIndex: UInt32 = 0
    private var buffer = [UInt8](repeating: 0, count: 70_000)

    /// Not thread-safe.
    nonisolated(unsafe) static let shared: FuzzedTunnel = {
        do { return try FuzzedTunnel() } catch { preconditionFailure("\(error)") }
    }()

    private init() throws {
        var pair: [Int32] = [-1, -1]
        socketpair(AF_UNIX, Int32(SOCK_DGRAM.rawValue | SOCK_NONBLOCK.rawValue), 0, &pair)
        kernel = pair[1]
        let socket = try UDPSocket(port: 0)
        let plane = try PacketPlane(
            DataPlaneConfiguration(
                device: TunDevice(adopting: pair[0], name: "pair", offloadsUDP: true),
                socket: socket, mtu: 1_420, ringCapacity: 256, peerCapacity: 8))
        network = try DatagramSocket(boundTo: SocketAddress(ip: .v4(0x7F00_0001), port: 0))
        try network.connect(to: SocketAddress(ip: .v4(0x7F00_0001), port: socket.port))
        self.plane = plane
        worker = plane.makeWorker()
    }

    /// Creates new sessions. They expire after three minutes, and inputs must not share counters.
    func renewSessions() {
        remoteSessions = []
        let address = network.localAddress
        let peers = [2, 3].map { host in
            lastIndex += 1
            let key = Bytes32(word0: UInt64(host), word1: 0, word2: 0, word3: 0)
            remoteSessions.append(session(key: key))
            let local = session(key: key)
            var peer = ForwardingPeer(
                key: StaticPublicKey(key),
                endpoint: address,
                prefixes: ["10.0.0.\(host)/32", "fd00::\(host)/128"].compactMap { IPPrefix($0) },
                sending: local, receiving: [local], isGuest: host == 3,
                guestDestinations: ["10.0.0.0/8", "fd00::/16"].compactMap { IPPrefix($0) })
            peer.pathLimit = 1_200
            peer.reassemblesFragments = host == 2
            return peer
        }
        let channels = ForwardingChannels(
            carried: [.init(channel: 1, first: address, second: address)],
            ended: [.init(channel: 2, relay: address, address: address)])
        plane.publish(ForwardingSnapshot(peers: peers, channels: channels))
    }

    /// Each peer needs its own key, or a mutated index would turn a packet into another peer's.
    private func session(key: Bytes32) -> TransportSession {
        TransportSession(
            localIndex: lastIndex, remoteIndex: lastIndex, suite: .chaCha20Poly1305,
            sendKey: SecretBytes(key), receiveKey: SecretBytes(key), isInitiator: true,
            createdAt: SystemClock.boot())
    }

    func seal(_ payload: [UInt8], as peer: Int) -> [UInt8] {
        remoteSessions[peer].seal(payload, at: SystemClock.boot()) ?? []
    }

    func send(_ datagram: [UInt8]) { network.send(datagram, to: nil) }

    /// Writes a packet with its virtio header to the interface.
    func submit(_ packet: [UInt8]) { _ = Glibc.send(kernel, packet, packet.count, 0) }

    /// Runs the worker until it is idle.
    ///
    /// - Returns: the packets delivered to the kernel.
    func run() -> [[UInt8]] {
        while worker.round() {}
        plane.drainEvents { _ in }
        var packets: [[UInt8]] = []
        while case let count = recv(kernel, &buffer, buffer.count, 0), count > 0 {
            packets.append(Array(buffer[10..<count]))
        }
        return packets
    }

    /// Waits up to 5 s for `packet`, since loopback delivery can be asynchronous.
    func delivers(_ packet: [UInt8]) -> Bool {
        for _ in 0..<20_000 {
            if run().contains(packet) { return true }
            usleep(1_000)
        }
        return false
    }
}
