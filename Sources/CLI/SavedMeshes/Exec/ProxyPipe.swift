import Glibc
import LinuxIO
import MeshBase
import NetAddress
import ProcessSupport

/// Connects standard input and output to a member through HTTP CONNECT, for ssh's `ProxyCommand`.
package enum ProxyPipe {
    private static let headerLimit: Int = 4_096

    package static func run(proxy: String, host: String, port: UInt16) throws {
        guard let address = SocketAddress(proxy),
            let socket = try? StreamSocket(connectingTo: address)
        else {
            throw CommandFailure.operating("the proxy is not running", fix: "use `mesh exec`")
        }
        _ = fcntl(socket.descriptor, F_SETFL, 0)
        let target = host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)"
        write(
            bytes: Array("CONNECT \(target) HTTP/1.1\r\nHost: \(target)\r\n\r\n".utf8),
            to: socket.descriptor)
        let status = readStatus(from: socket.descriptor)
        guard status.hasPrefix("200") else {
            throw CommandFailure.operating(
                "cannot connect to \(target) in the mesh (\(status))",
                fix: "check the hostname, the server and the access policy")
        }
        try WorkerThread(name: "evpn-input") {
            copy(from: STDIN_FILENO, to: socket.descriptor)
            shutdown(socket.descriptor, Int32(clamping: SHUT_WR))
        }.detach()
        withExtendedLifetime(socket) { copy(from: socket.descriptor, to: STDOUT_FILENO) }
    }

    /// Reads one byte at a time, because the server's data follows the header.
    private static func readStatus(from socket: Int32) -> String {
        var header: [UInt8] = []
        var byte: UInt8 = 0
        while !header.suffix(4).elementsEqual("\r\n\r\n".utf8), header.count < headerLimit,
            read(socket, &byte, 1) == 1
        {
            header.append(byte)
        }
        let line = String(decoding: header, as: UTF8.self).prefix { !$0.isNewline }
        return line.split(separator: " ", maxSplits: 1).last.map(String.init) ?? "no response"
    }

    private static func copy(from source: Int32, to destination: Int32) {
        var buffer = [UInt8](repeating: 0, count: 65_536)
        while true {
            let count = read(source, &buffer, buffer.count)
            guard count > 0, write(bytes: Array(buffer[..<count]), to: destination) else { return }
        }
    }
}
