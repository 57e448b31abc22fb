import BridgedSockets
import Glibc
import LinuxIO
import Logging
import NetAddress
import PathDiscovery
import Runtime
import Testing

@Suite("Streams of members on networks without UDP")
struct SocketBridgeTests {
    /// What a new stream brought: whether it was closed, and the events of the bridge.
    private struct Answer {
        var isClosed = false
        var events: [SocketEvent] = []
    }

    @Test("While a node does not keep up, connections are closed and make no events")
    func eventsAreBounded() throws {
        let (busy, idle) = try inNewNamespace {
            let bridge = try SocketBridge()
            let node = SocketAddress(ip: .v4(0x7F00_0001), port: 7_000)
            let settings = SocketBridgeSettings(
                port: node.port, listens: true, listensTLS: false)
            let loop = try SocketBridgeLoop(bridge, settings, Logger(label: "bridge"))
            let thread = try WorkerThread(name: "bridge") { loop.run() }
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

    /// Connects, and waits at most 3 s for an end or, if they are taken, an event.
    private static func connect(
        to node: SocketAddress, _ bridge: SocketBridge, takesEvents: Bool
    ) throws -> Answer {
        let socket = try StreamSocket(connectingTo: node)
        var answer = Answer()
        var bytes: [UInt8] = []
        for _ in 0..<300 where !answer.isClosed && answer.events.isEmpty {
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
