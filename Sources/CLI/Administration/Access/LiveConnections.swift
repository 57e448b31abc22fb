import MeshBase
import NetAddress
import ProcessSupport

/// The TCP connections of the machine that runs the command.
package struct LiveConnections: Sendable {
    let all: [TCPConnection]
    /// Those that may be the operator's.
    let ssh: [TCPConnection]

    package static var current: LiveConnections {
        let tables = ["/proc/net/tcp", "/proc/net/tcp6"].compactMap {
            fileText($0, limit: 16 << 20)
        }
        return LiveConnections(
            table: tables.joined(),
            sshVariable: ProcessInput.current.environment["SSH_CONNECTION"])
    }

    /// - Parameter table: the kernel's list of TCP sockets.
    /// - Parameter sshVariable: sudo and su remove it, and then any connection to port 22 counts.
    package init(table: String, sshVariable: String?) {
        let sockets = table.split(separator: "\n").map { $0.split(separator: " ") }.filter {
            $0.count > 3
        }
        let listening = Set(
            sockets.filter { $0[3] == "0A" }.compactMap { Self.address($0[1])?.port } + [22])
        var (inbound, outbound): ([TCPConnection], [TCPConnection]) = ([], [])
        for fields in sockets where fields[3] == "01" {
            guard let local = Self.address(fields[1]), let remote = Self.address(fields[2]) else {
                continue
            }
            if listening.contains(local.port) {
                inbound.append(TCPConnection(client: remote.ip, server: local.ip, port: local.port))
            } else {
                outbound.append(
                    TCPConnection(client: local.ip, server: remote.ip, port: remote.port))
            }
        }
        all = inbound + outbound
        ssh =
            sshVariable.flatMap(TCPConnection.init).map { [$0] } ?? inbound.filter { $0.port == 22 }
    }

    /// The kernel prints each 32-bit word of an address in the host's byte order.
    private static func address(_ field: Substring) -> (ip: IPAddress, port: UInt16)? {
        let parts = field.lowercased().split(separator: ":")
        guard parts.count == 2, let bytes = [UInt8](hex: parts[0]),
            let port = UInt16(parts[1], radix: 16)
        else { return nil }
        let words = stride(from: 0, to: bytes.count, by: 4).map { bytes[$0...].prefix(4) }
        return IPAddress(bytes: words.flatMap { $0.reversed() }).map { ($0, port) }
    }
}

struct TCPConnection: Hashable, Sendable {
    let client: IPAddress
    let server: IPAddress
    let port: UInt16

    /// Parses `CLIENT PORT SERVER PORT`.
    init?(variable: String) {
        let fields = variable.split(separator: " ").map(String.init)
        guard fields.count == 4, let client = IPAddress(fields[0]),
            let server = IPAddress(fields[2]), let port = UInt16(fields[3])
        else { return nil }
        self.init(client: client, server: server, port: port)
    }

    init(client: IPAddress, server: IPAddress, port: UInt16) {
        (self.client, self.server, self.port) = (client.unmapped, server.unmapped, port)
    }
}
