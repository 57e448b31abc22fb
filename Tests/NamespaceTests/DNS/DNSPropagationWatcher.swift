import DNS
import Glibc
import LinuxIO
import MeshBase
import NetAddress
import Testing

/// Polls every machine's DNS server through a socket in its namespace. Polling is cheap enough not
/// to distort the measurement.
struct DNSPropagationWatcher: Sendable {
    private let lab: Lab
    private let servers: [(machine: String, socket: DatagramSocket)]

    init(_ machines: [MeshMachine]) async throws {
        var servers: [(machine: String, socket: DatagramSocket)] = []
        for machine in machines {
            let server = try #require(try await machine.status().node.ipv6)
            let socketAddress = try #require(SocketAddress("[\(server)]:53"))
            let socket = try await machine.host.inside {
                let socket = try DatagramSocket(boundTo: SocketAddress(ip: .v6(0, 0), port: 0))
                try socket.connect(to: socketAddress)
                return socket
            }
            servers.append((machine.name, socket))
        }
        self.servers = servers
        lab = try #require(machines.first).host.lab
    }

    /// Waits until every server resolves `name`.
    func all(answer name: String, within limit: Duration) async throws {
        let id = UInt16(lab.randomNumber(in: 1...65_535))
        var query = DNSMessage(id: id, flags: .recursionDesired)
        query.questions = [DNSQuestion(try #require(DNSName("\(name).lab.internal")), .aaaa)]
        let bytes = query.encoded()
        var open = servers
        try await eventually(
            name, within: limit, every: .milliseconds(20)
        ) {
            open.removeAll { server in
                while case .datagram(let datagram) = server.socket.receive() {
                    guard let reply = try? DNSMessage(decoding: datagram.bytes),
                        reply.id == query.id
                    else { continue }
                    if !reply.answers.isEmpty { return true }
                }
                server.socket.send(bytes, to: nil)
                return false
            }
            return open.isEmpty
        }
    }
}
