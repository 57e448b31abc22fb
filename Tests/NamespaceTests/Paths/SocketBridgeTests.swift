import BridgedSockets
import Glibc
import LinuxIO
import Logging
import NetAddress
import PathDiscovery
import Prerequisites
import Runtime
import Testing

@Suite("Socket bridge", .needsLab)
struct SocketBridgeTests {
    /// Whether a new connection was closed, and the bridge's events.
    private struct Answer {
        var isClosed = false
        var events: [SocketEvent] = []
    }

    @Test("New connections are closed without events while the event queue is full")
    func eventsAreBounded() throws {
        let (busy, idle) = try inNewNamespace {
            let bridge = try SocketBridge()
            let node = SocketAddress(ip: .v4(0x7F00_0001), port: 7_000)
            let settings = SocketBridgeSettings(
                port: node.port, listens: true, listensTLS: false)
            let thread = try bridge.start(settings, Logger(label: "bridge"))
            for _ in 0..<SocketBridge.eventLimit { bridge.report(.ended(node)) }
            let busy = try Self.connect(to: node, bridge, takesEvents: false)
            let idle = try Self.connect(to: node, bridge, takesEvents: true)
            bridge.stop()
            thread.join()
            return (busy, idle)
        }
        #expect(busy.isClosed && busy.events.count == SocketBridge.eventLimit)
        #expect(!idle.isClosed && idle.events.count == 1)
    }

    /// Connects and waits up to a minute for a close or, if `takesEvents` is set, an event.
    private static func connect(
        to node: SocketAddress, _ bridge: SocketBridge, takesEvents: Bool
    ) throws -> Answer {
        let socket = try StreamSocket(connectingTo: node)
        var answer = Answer()
        var bytes: [UInt8] = []
        for _ in 0..<6_000 where !answer.isClosed && answer.events.isEmpty {
            usleep(10_000)
            switch socket.receive(into: &bytes, limit: 1) {
            case .ended, .failed: answer.isClosed = true
            case .moved, .wouldBlock: break
            }
            if takesEvents { answer.events = bridge.takeEvents() }
        }
        if !takesEvents { answer.events = bridge.takeEvents() }
        return answer
    }
}
