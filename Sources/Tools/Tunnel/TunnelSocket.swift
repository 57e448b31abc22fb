import Cryptography
import Glibc
import LinuxIO
import Synchronization

/// Where `wg show` finds a tunnel that no kernel module makes: WireGuard's cross-platform interface
/// (<https://www.wireguard.com/xplatform/>).
///
/// Only root gets an answer, since it holds the private key. Keys can be set, and nothing else: a
/// tunnel is what its file says.
final class TunnelSocket: Sendable {
    static let directory = "/var/run/wireguard"
    /// Programs that are answered at a time, each by a thread. More than a person opens.
    private static let connectionLimit = 8

    /// Rings when there are changes to take.
    let bell: Doorbell
    private let listener: LocalListener
    private let connections = Mutex(0)
    private let changes = Mutex<[TunnelKeyChange]>([])

    init(interface: String) throws(SystemCallError) {
        bell = try Doorbell()
        try SystemFile.makeDirectory(TunnelSocket.directory)
        listener = try LocalListener(path: "\(TunnelSocket.directory)/\(interface).sock")
    }

    /// Readable when a program asks.
    var descriptor: Int32 { listener.descriptor }

    func remove() { listener.remove() }

    /// Answers one program, without waiting for it here.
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

    private func serve(_ connection: LocalConnection, _ description: TunnelDescription) {
        guard let request = connection.readParagraph(limit: 4096) else { return }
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
