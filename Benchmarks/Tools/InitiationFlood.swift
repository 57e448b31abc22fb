import CLinux
import Cryptography
import Glibc
import LinuxIO
import MeshBase
import NetAddress

/// Sends forged handshake initiations, as an attacker who knows the public key would. The type and
/// mac1 are valid, so only the cookie check or decryption rejects them.
enum InitiationFlood {
    static func run(to destination: SocketAddress, perSecond: Int, seconds: Int, key: String) throws
    {
        guard let bytes = [UInt8](base64: key), bytes.count == 32 else {
            throw ToolUsageError(description: "\(key) is not a public key")
        }
        let socket = try UDPSocket(port: 0)
        let mac1Key = BLAKE2s.hash(Array("mac1----".utf8), bytes)
        // Precompute 1,000 initiations: mac1 is too expensive to compute 50,000 times a second.
        var random = SystemRandomNumberGenerator()
        let count = 1000
        let size = 148
        let memory = UnsafeMutablePointer<UInt8>.allocate(capacity: count * size)
        memory.initialize(repeating: 0, count: count * size)
        for index in 0..<count {
            var body: [UInt8] = [1, 0, 0, 0]
            body += (4..<116).map { _ in UInt8.random(in: 0...255, using: &random) }
            let mac1 = BLAKE2s.hash(body, outputCount: 16, key: mac1Key)
            for (offset, byte) in (body + mac1).enumerated() {
                memory[index * size + offset] = byte
            }
        }
        var template = clinux_outgoing()
        template.count = UInt32(size)
        template.to = clinux_address(destination)
        var next = 0
        let sent = DatagramSource.pace(perSecond: perSecond, seconds: seconds) { burst in
            let messages = (0..<burst).map { index in
                var message = template
                message.bytes = UnsafePointer(memory + (next + index) % count * size)
                return message
            }
            next += burst
            return messages.withUnsafeBufferPointer { buffer in
                guard let start = buffer.baseAddress else { return 0 }
                return max(0, socket.endpoint.send(start, count: burst))
            }
        }
        print("{\"sent\": \(sent), \"seconds\": \(seconds)}")
    }
}
