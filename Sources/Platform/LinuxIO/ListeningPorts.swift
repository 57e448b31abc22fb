import MeshBase
import NetAddress

/// Lists the ports that are listening on loopback or on all addresses, from /proc/net
/// (proc_pid_net(5)).
package enum ListeningPorts {
    /// Values of the `st` column: TCP_LISTEN, and TCP_CLOSE for an unconnected UDP socket.
    private static let states = ["tcp": "0A", "udp": "07"]
    /// The IPv4 and IPv6 addresses, as a little-endian kernel prints them.
    private static let wildcards: Set<Substring> = ["00000000", "00000000000000000000000000000000"]
    private static let loopbacks: Set<Substring> = ["0100007F", "00000000000000000000000001000000"]

    /// The TCP ports that no other process can bind at any address.
    package static var atAllAddresses: Set<UInt16> {
        read(table("tcp"), state: states["tcp"] ?? "", at: wildcards)
    }

    /// - Parameter transport: `tcp` or `udp`.
    /// - Parameter own: another IPv4 address whose ports count.
    package static func present(_ transport: String, or own: IPAddress? = nil) -> Set<UInt16> {
        read(table(transport), state: states[transport] ?? "", or: own)
    }

    private static func table(_ transport: String) -> String {
        ["", "6"].map { SystemFile.text("/proc/self/net/\(transport)\($0)") ?? "" }
            .joined(separator: "\n")
    }

    /// Parses the ports from one /proc/net table.
    package static func read(_ table: String, state: String, or own: IPAddress? = nil) -> Set<
        UInt16
    > {
        let others: [Substring] = own.map { [$0.bytes.reversed().hex.uppercased()[...]] } ?? []
        return read(table, state: state, at: wildcards.union(loopbacks).union(others))
    }

    private static func read(_ table: String, state: String, at addresses: Set<Substring>) -> Set<
        UInt16
    > {
        Set(
            table.split(separator: "\n").dropFirst().compactMap { line in
                let columns = line.split(separator: " ", maxSplits: 4)
                guard columns.count > 3, columns[3] == state else { return nil }
                let local = columns[1].split(separator: ":")
                guard local.count == 2, addresses.contains(local[0]) else { return nil }
                return UInt16(local[1], radix: 16)
            })
    }
}
