import MeshBase
import NetAddress
import ProcessSupport

/// An SSH connection to the machine that runs the command.
package struct SSHConnection: Hashable, Sendable {
    package let client: IPAddress
    package let server: IPAddress
    package let port: UInt16

    /// The operator's connection. sudo and su remove `SSH_CONNECTION`, and then any connection to
    /// port 22 may be the operator's.
    package static var current: [SSHConnection] {
        if let own = ProcessInput.current.environment["SSH_CONNECTION"].flatMap(Self.init) {
            return [own]
        }
        return ["/proc/net/tcp", "/proc/net/tcp6"].flatMap { path in
            let bytes = (try? readFile(path, limit: 16 << 20)) ?? []
            return established(in: String(decoding: bytes, as: UTF8.self))
        }
    }

    /// Parses `CLIENT PORT SERVER PORT`.
    package init?(variable: String) {
        let fields = variable.split(separator: " ").map(String.init)
        guard fields.count == 4, let client = IPAddress(fields[0]),
            let server = IPAddress(fields[2]), let port = UInt16(fields[3])
        else { return nil }
        self.init(client: client, server: server, port: port)
    }

    private init(client: IPAddress, server: IPAddress, port: UInt16) {
        (self.client, self.server, self.port) = (client.unmapped, server.unmapped, port)
    }

    /// Returns the established connections to port 22 in the kernel's table of TCP sockets.
    package static func established(in table: String) -> [SSHConnection] {
        // The kernel prints each 32-bit word of an address in the host's byte order.
        func address(_ field: Substring) -> IPAddress? {
            guard let bytes = [UInt8](hex: field.prefix { $0 != ":" }.lowercased()) else {
                return nil
            }
            let words = stride(from: 0, to: bytes.count, by: 4).map { bytes[$0...].prefix(4) }
            return IPAddress(bytes: words.flatMap { $0.reversed() })
        }
        return table.split(separator: "\n").compactMap { line in
            let fields = line.split(separator: " ")
            guard fields.count > 3, fields[3] == "01", fields[1].hasSuffix(":0016"),
                let server = address(fields[1]), let client = address(fields[2])
            else { return nil }
            return SSHConnection(client: client, server: server, port: 22)
        }
    }
}
