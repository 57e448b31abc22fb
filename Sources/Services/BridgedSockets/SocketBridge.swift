import LinuxIO
import Logging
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
    let commands: Mailbox<Commands>
    private let events = Mutex<[SocketEvent]>([])
    private let failedListeners = Mutex<[ListenerFailure]>([])
    /// Readable when there are events.
    package let eventBell: Doorbell
    package let proxyRoutes: ProxyRoutes
    package let underlay: UnderlayRoutes = UnderlayRoutes()

    struct Commands {
        var sockets: [SocketCommand] = []
        var settings: SocketBridgeSettings?
    }

    /// The maximum number of queued commands. Further commands are dropped, like datagrams.
    private static let commandLimit = 4_096
    /// The queue length at which remote ends may no longer cause events. Other events must not be
    /// lost; there is at most one for each command, stream and flow.
    package static let eventLimit = 4_096

    /// - Parameter proxyVariables: `HTTPS_PROXY` and `NO_PROXY`, unless the environment sets them.
    package init(proxyVariables: [String: String] = [:]) throws(SystemCallError) {
        proxyRoutes = ProxyRoutes(defaults: proxyVariables)
        commands = try Mailbox(empty: Commands())
        eventBell = try Doorbell()
    }

    // MARK: - For the node

    /// Opens the listeners and starts the thread, which runs until ``stop()``.
    package func start(
        _ settings: SocketBridgeSettings, _ logger: Logger
    ) throws(SystemCallError) -> WorkerThread {
        let service = try SocketBridgeLoop(self, settings, logger)
        return try service.loop.start(service, name: "evpn-sockets")
    }

    package func execute(_ command: SocketCommand) {
        commands.post {
            if $0.sockets.count < SocketBridge.commandLimit { $0.sockets.append(command) }
        }
    }

    /// Returns when the loop, which must be running, has applied `settings`. Streams stay open.
    package func configure(_ settings: SocketBridgeSettings) async {
        commands.post { $0.settings = settings }
        await commands.waitUntilApplied()
    }

    package func takeEvents() -> [SocketEvent] {
        eventBell.answer()
        return events.withLock { events in
            defer { events = [] }
            return events
        }
    }

    package internal(set) var listenerFailures: [ListenerFailure] {
        get { failedListeners.withLock { $0 } }
        set { failedListeners.withLock { $0 = newValue } }
    }

    package func stop() {
        commands.stop()
    }

    // MARK: - For the thread

    /// Whether the node keeps up, so that remote ends may open streams and flows.
    var hasRoom: Bool { events.withLock { $0.count < SocketBridge.eventLimit } }

    package func report(_ event: SocketEvent) {
        events.withLock { $0.append(event) }
        eventBell.ring()
    }
}

/// Why the node cannot accept streams on a port.
package struct ListenerFailure: Hashable, Sendable, CustomStringConvertible {
    package let isTLS: Bool
    let error: SystemCallError

    package var description: String {
        "members on networks that block UDP cannot connect to this node: \(error)"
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
