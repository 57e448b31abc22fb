import Glibc
import MeshBase
import NetAddress

/// TCP has no SO_PEERCRED, so the client's owner comes from the socket table (proc_pid_net(5)).
extension StreamSocket {
    /// Whether the client of a connection on IPv4 loopback belongs to this process's user or root.
    package func isFromOwnUserOrRoot(_ peer: SocketAddress) -> Bool {
        guard let local = boundAddress(descriptor) else { return false }
        let ends = [peer, local].map { address in
            let port = withUnsafeBytes(of: address.port.bigEndian) { Array($0) }
            return "\(address.ip.bytes.reversed().hex):\(port.hex)".uppercased()
        }
        let mappedEnds = ends.map { "0000000000000000FFFF0000\($0)" }
        // A read can skip a row while other sockets close.
        for _ in 0..<3 {
            let owner = Self.owner(of: ends, in: "tcp") ?? Self.owner(of: mappedEnds, in: "tcp6")
            if let owner { return owner == geteuid() || owner == 0 }
        }
        return false
    }

    private static func owner(of ends: [String], in table: String) -> uid_t? {
        guard let file = fopen("/proc/thread-self/net/\(table)", "re") else { return nil }
        defer { fclose(file) }
        let pattern = ": " + ends.joined(separator: " ")
        var buffer = [CChar](repeating: 0, count: 256)
        while fgets(&buffer, Int32(clamping: buffer.count), file) != nil {
            guard strstr(buffer, pattern) != nil else { continue }
            let row = String(decoding: buffer.map(UInt8.init(bitPattern:)), as: UTF8.self)
            let columns = row.split(separator: " ")
            // A closed socket has no inode, and is listed as root's.
            if columns.count > 9, columns[9] != "0" { return uid_t(columns[7]) }
        }
        return nil
    }
}
