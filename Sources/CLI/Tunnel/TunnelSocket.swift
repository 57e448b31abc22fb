import Cryptography
import Glibc
import LinuxIO
import Synchronization

/// The socket through which `wg show` finds a userspace tunnel: WireGuard's cross-platform
/// interface (<https://www.wireguard.com/xplatform/>).
///
/// Only root is served, because the response contains the private key. Only keys can be set; all
/// other settings come from the tunnel's file.
final class TunnelSocket: Sendable {
    static let directory = "/var/run/wireguard"
    /// The maximum number of concurrent clients, each served by a thread.
    private static let connectionLimit = 8

    /// Signaled when key changes are pending.
    let bell: Doorbell
    private let listener: UnixListener
    private let connections = Mutex(0)
    private let changes = Mutex<[TunnelKeyChange]>([])

    init(interface: String) throws(SystemCallError) {
        bell = try Doorbell()
        try SystemFile.makeDirectory(TunnelSocket.directory)
        listener = try UnixListener(path: "\(TunnelSocket.directory)/\(interface).sock")
    }

    /// Readable when a client connects.
    var descriptor: Int32 { listener.descriptor }

    func remove() { listener.remove() }

    /// Accepts one client and serves it on a separate thread.
    func answer(_ describe: () -> TunnelDescription) {
        guard let connection = listener.accept() else { return }
        let isFree = connections.withLock { count in
            guard count < TunnelSocket.connectionLimit else { return false }
            count += 1
            return true
        }
        guard isFree else { return }
        let description = describe()
        do throws(SystemCallError) {
            try WorkerThread(name: "evpn-wg-show") { [self] in
                serve(connection, description)
                connections.withLock { $0 -= 1 }
            }.detach()
        } catch {
            connections.withLock { $0 -= 1 }
        }
    }

    func takeChanges() -> [TunnelKeyChange] {
        bell.answer()
        return changes.withLock { changes in
            defer { changes = [] }
            return changes
        }
    }

    private func serve(_ connection: UnixConnection, _ description: TunnelDescription) {
        guard let request = connection.readUntilBlankLine(limit: 4096) else { return }
        guard request == "get=1\n\n" else {
            let peers = description.peers.map(\.settings.publicKey)
            let change =
                request.hasPrefix("set=1\n")
                ? TunnelKeyChange(parsing: request, peers: peers) : nil
            if let change {
                changes.withLock { $0.append(change) }
                bell.ring()
            }
            return connection.write(
                Array("errno=\(change == nil ? -EOPNOTSUPP : 0)\n\n".utf8))
        }
        var answer = description.encoded()
        connection.write(answer)
        zeroize(&answer)
    }
}
