import LinuxIO
import MeshBase
import PathDiscovery
import Synchronization

/// Carries datagrams by other sockets than the node's UDP socket: by TCP and TLS, and from extra
/// UDP sockets. Each stream and flow is a loopback socket to the packet threads, which need not
/// know of it:
///
///     packet threads --- 127.86.80.1:n --- bridge --- stream --- another node's bridge
///     packet threads --- 127.86.80.2:n --- bridge --- extra UDP socket --- member
///
/// Commands and events pass through two mailboxes; the thread of the ``SocketBridgeLoop`` is the
/// only one that touches a socket.
package final class SocketBridge: Sendable {
    private let commands = Mutex<[SocketCommand]>([])
    private let events = Mutex<[SocketEvent]>([])
    private let isStopping = Mutex(false)
    let commandBell: Doorbell
    /// Readable when there are events.
    package let eventBell: Doorbell

    /// Commands that the thread has not seen; what comes on top is lost like a datagram.
    private static let commandLimit = 4_096
    /// Events that the node has not seen, before remote ends may cause no more. Those that go on
    /// must not be lost; there is at most one for each command, stream and flow.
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

    /// `nil` when it shall end.
    func takeCommands() -> [SocketCommand]? {
        commandBell.answer()
        if isStopping.withLock({ $0 }) { return nil }
        return commands.withLock { commands in
            defer { commands = [] }
            return commands
        }
    }

    /// Whether the node keeps up, so that remote ends may open streams and flows.
    var hasRoom: Bool { events.withLock { $0.count < SocketBridge.eventLimit } }

    package func report(_ event: SocketEvent) {
        events.withLock { $0.append(event) }
        eventBell.ring()
    }
}

/// What a ``SocketBridgeLoop`` needs to know.
package struct SocketBridgeSettings: Sendable {
    /// The UDP port of the packet threads; members are admitted on the TCP port of this number.
    var port: UInt16
    /// Whether members may come by TCP.
    var listens: Bool
    /// Whether also by TLS on port 443.
    var listensTLS: Bool
    /// SO_MARK of everything that leaves; 0 for none.
    var firewallMark: UInt32

    package init(port: UInt16, listens: Bool, listensTLS: Bool, firewallMark: UInt32 = 0) {
        self.port = port
        self.listens = listens
        self.listensTLS = listensTLS
        self.firewallMark = firewallMark
    }
}
