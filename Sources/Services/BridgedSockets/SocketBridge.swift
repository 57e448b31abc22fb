import LinuxIO
import MeshBase
import PathDiscovery
import Synchronization

/// Carries datagrams over TCP, TLS and additional UDP sockets. Each stream or flow appears to the
/// packet threads as a loopback socket, so they need no special handling:
///
///     packet threads --- 127.86.80.1:n --- bridge --- stream --- another node's bridge
///     packet threads --- 127.86.80.2:n --- bridge --- extra UDP socket --- peer
///
/// Commands and events pass through two mailboxes. Only the ``SocketBridgeLoop`` thread uses the
/// sockets.
package final class SocketBridge: Sendable {
    private let commands = Mutex<[SocketCommand]>([])
    private let events = Mutex<[SocketEvent]>([])
    private let isStopping = Mutex(false)
    private let changes = Mutex<[SettingsChange]>([])
    let commandBell: Doorbell
    /// Readable when there are events.
    package let eventBell: Doorbell

    typealias SettingsChange = (
        settings: SocketBridgeSettings, done: CheckedContinuation<Void, Never>
    )

    /// The maximum number of queued commands. Further commands are dropped, like datagrams.
    private static let commandLimit = 4_096
    /// The queue length at which remote ends may no longer cause events. Other events must not be
    /// lost; there is at most one for each command, stream and flow.
    package static let eventLimit = 4_096

    package init() throws(SystemCallError) {
        commandBell = try Doorbell()
        eventBell = try Doorbell()
    }

    // MARK: - For the node

    package func execute(_ command: SocketCommand) {
        commands.withLock { if $0.count < SocketBridge.commandLimit { $0.append(command) } }
        commandBell.ring()
    }

    /// Returns when the loop, which must be running, has applied `settings`. Streams stay open.
    package func configure(_ settings: SocketBridgeSettings) async {
        await withCheckedContinuation { done in
            changes.withLock { $0.append((settings, done)) }
            commandBell.ring()
        }
    }

    package func takeEvents() -> [SocketEvent] {
        eventBell.answer()
        return events.withLock { events in
            defer { events = [] }
            return events
        }
    }

    package func stop() {
        isStopping.withLock { $0 = true }
        commandBell.ring()
    }

    // MARK: - For the thread

    /// Returns `nil` if the thread should exit.
    func takeCommands() -> [SocketCommand]? {
        commandBell.answer()
        if isStopping.withLock({ $0 }) { return nil }
        return commands.withLock { commands in
            defer { commands = [] }
            return commands
        }
    }

    /// Passes each pending change to `apply`, and resumes its caller.
    func takeSettings(_ apply: (SocketBridgeSettings) -> Void) {
        let pending = changes.withLock { changes in
            defer { changes = [] }
            return changes
        }
        for change in pending {
            apply(change.settings)
            change.done.resume()
        }
    }

    /// Whether the node keeps up, so that remote ends may open streams and flows.
    var hasRoom: Bool { events.withLock { $0.count < SocketBridge.eventLimit } }

    package func report(_ event: SocketEvent) {
        events.withLock { $0.append(event) }
        eventBell.ring()
    }
}

/// The configuration of a ``SocketBridgeLoop``.
package struct SocketBridgeSettings: Sendable {
    /// The packet threads' UDP port. Peers connect to the TCP port with the same number.
    var port: UInt16
    /// Whether to accept peers over TCP.
    var listens: Bool
    /// Whether to also accept peers over TLS on port 443.
    var listensTLS: Bool
    /// SO_MARK of all outgoing packets; 0 for none.
    var firewallMark: UInt32

    package init(port: UInt16, listens: Bool, listensTLS: Bool, firewallMark: UInt32 = 0) {
        self.port = port
        self.listens = listens
        self.listensTLS = listensTLS
        self.firewallMark = firewallMark
    }
}
