import DNS
import Glibc
import LinuxIO
import MeshBase
import NetAddress

/// Queries the machine's DNS servers directly, bypassing the exit node. Used only to resolve peers
/// and DHT nodes.
package enum DirectDNSLookup {
    /// In milliseconds, per query.
    private static let answerTimeout: Int32 = 2_000

    /// Resolves `host`. Can block for seconds.
    ///
    /// - Parameter firewallMark: the mark that bypasses the exit node.
    /// - Returns: an empty array if no server responds.
    package static func addresses(of host: String, firewallMark: UInt32) -> [IPAddress] {
        guard let name = DNSName(host) else { return [] }
        var file = UpstreamFile(UpstreamFile.defaultPaths)
        let servers = file.look(at: SystemClock.boot()) { $0.ip.isLoopback } ?? []
        for server in servers {
            let found = [RecordType.a, .aaaa].flatMap { type in
                ask(server, DNSQuestion(name, type), firewallMark)
            }
            if !found.isEmpty { return found }
        }
        return []
    }

    private static func ask(
        _ server: SocketAddress, _ question: DNSQuestion, _ firewallMark: UInt32
    ) -> [IPAddress] {
        var query = DNSMessage(id: .random(in: 0...(.max)), flags: .recursionDesired)
        query.questions = [question]
        let any: IPAddress = server.ip.isIPv4 ? .v4(0) : .v6(0, 0)
        guard
            let socket = try? DatagramSocket(
                boundTo: SocketAddress(ip: any, port: 0), firewallMark: firewallMark),
            (try? socket.connect(to: server)) != nil
        else { return [] }
        socket.send(query.encoded(), to: nil)
        var entry = pollfd(fd: socket.descriptor, events: Int16(POLLIN), revents: 0)
        guard poll(&entry, 1, answerTimeout) == 1, case .datagram(let datagram) = socket.receive(),
            let reply = try? DNSMessage(decoding: datagram.bytes), reply.isResponse,
            reply.id == query.id, reply.questions == query.questions
        else { return [] }
        return reply.answers.compactMap { record in
            if case .address(let ip) = record.data { ip } else { nil }
        }
    }
}
