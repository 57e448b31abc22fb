import CPacketCipher
import Cryptography
import DataPlane
import Glibc
import LinuxIO
import MeshBase
import NetAddress
import WireGuard

/// Runs the packet engine between two machines with hard-coded session keys and no control plane.
///
/// The `null` cipher only copies, so it shows the engine's upper limit and, by difference, the cost
/// of a cipher. The real ciphers show the cost of the control plane.
enum EngineTunnel {
    static func run(_ words: [String]) throws {
        guard let port = UInt16(words[3]), let peer = SocketAddress(words[4]),
            let own = IPAddress(words[5]), let other = IPAddress(words[6])
        else {
            throw ToolUsageError(description: "tunnel CIPHER INTERFACE PORT PEER:PORT OWN PEER")
        }
        let isNull = words[1] == "null"
        let suite: PacketSuite = words[1] == "aes-256-gcm" ? .aes256GCM : .chaCha20Poly1305
        let device = try TunDevice(name: words[2])
        let socket = try UDPSocket(port: port)
        // Only BoringSSL honors the CPU feature mask.
        let library: CipherLibrary? = getenv("OPENSSL_ia32cap") == nil ? nil : .boringSSL
        if isNull { useNullCipher() } else { try CipherSelection.make(library) }
        let plane = try PacketPlane(DataPlaneConfiguration(device: device, socket: socket))
        let isFirst = own.number < other.number
        let session = session(suite, isFirst: isFirst)
        let key = StaticPublicKey(Bytes32(word0: isFirst ? 2 : 1, word1: 0, word2: 0, word3: 0))
        let filter = try words.dropFirst(7).first.map {
            BenchmarkPolicy.filter(rules: try Tools.number($0), own: own, other: other)
        }
        plane.publish(
            ForwardingSnapshot(
                peers: [
                    ForwardingPeer(
                        key: key, endpoint: peer, prefixes: [IPPrefix(host: other)],
                        sending: session,
                        receiving: [session])
                ], filter: filter))
        try plane.start()
        withExtendedLifetime(plane) { _ = pause() }
    }

    /// Returns a session that lasts a day, since nothing rekeys it.
    private static func session(_ suite: PacketSuite, isFirst: Bool) -> TransportSession {
        let one = SecretBytes(Bytes32(word0: 1, word1: 1, word2: 1, word3: 1))
        let two = SecretBytes(Bytes32(word0: 2, word1: 2, word2: 2, word3: 2))
        return TransportSession(
            localIndex: isFirst ? 1 : 2, remoteIndex: isFirst ? 2 : 1, suite: suite,
            sendKey: isFirst ? one : two, receiveKey: isFirst ? two : one, isInitiator: isFirst,
            createdAt: SystemClock.boot() + .seconds(86_400))
    }

    /// Installs a cipher that copies packets and appends an unchecked all-zero tag.
    private static func useNullCipher() {
        let functions = UnsafeMutablePointer<packet_cipher>.allocate(capacity: 1)
        functions.initialize(to: packet_cipher())
        functions.pointee.key_bytes = 64
        functions.pointee.expand = { _, _ in }
        functions.pointee.seal = { _, _, input, count, output in
            guard let input, let output else { return }
            memcpy(output, input, count)
            memset(output + count, 0, Int(PACKET_TAG_BYTES))
        }
        functions.pointee.open = { _, _, input, count, output in
            guard let input, let output else { return -1 }
            memmove(output, input, count - Int(PACKET_TAG_BYTES))
            return 0
        }
        PacketCipher.use(PacketCipher(functions), for: .chaCha20Poly1305)
    }
}
