import DNS
import Glibc
import LinuxIO
import NetAddress

/// Sends single queries over UDP, without the system resolver. Calls block.
package enum DNSQuery {
    /// Returns `nil` if the server does not respond to two attempts of one second each.
    package static func send(
        _ question: DNSQuestion, to server: SocketAddress, firewallMark: UInt32 = 0
    ) -> DNSMessage? {
        var query = DNSMessage(id: .random(in: 0...(.max)), flags: .recursionDesired)
        query.questions = [question]
        guard let socket = try? DatagramSocket(connectingTo: server, firewallMark: firewallMark)
        else { return nil }
        for _ in 0..<2 {
            socket.send(query.encoded(), to: nil)
            var entry = pollfd(fd: socket.descriptor, events: Int16(POLLIN), revents: 0)
            if poll(&entry, 1, 1_000) == 1, case .datagram(let datagram) = socket.receive(),
                let reply = try? DNSMessage(decoding: datagram.bytes), reply.isResponse,
                reply.id == query.id
            {
                return reply
            }
        }
        return nil
    }

    static func resolves(zone: String, at server: IPAddress) -> Bool {
        let reply = DNSName(zone).flatMap {
            send(DNSQuestion($0, .soa), to: SocketAddress(ip: server, port: 53))
        }
        return reply?.answers.isEmpty == false
    }
}
