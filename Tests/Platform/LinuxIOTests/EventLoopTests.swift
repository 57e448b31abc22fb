import LinuxIO
import MeshBase
import NetAddress
import Synchronization
import Testing

@Suite("Event loop") struct EventLoopTests {
    /// Records its calls, and removes every endpoint at the first event.
    private final class Recorder: EventLoopService, @unchecked Sendable {
        let mailbox: Mailbox<[String]>
        let loop: EventLoop<Recorder>
        let calls = Mutex<[String]>([])
        var deadline: BootInstant?

        init() throws {
            mailbox = try Mailbox(empty: [])
            loop = try EventLoop(mailbox)
        }

        func advance(to now: BootInstant) -> BootInstant? {
            if let due = deadline, due <= now {
                deadline = nil
                apply(["timeout"])
                mailbox.stop()
            }
            return deadline
        }

        func apply(_ commands: [String]) { calls.withLock { $0 += commands } }

        func handle(_ event: ReadinessPoller.Event, at endpoint: Doorbell) {
            apply(["event"])
            for token in loop.endpoints.keys { loop.remove(token) }
        }

        func accept(_ socket: StreamSocket, from peer: SocketAddress, for purpose: String) {
            apply([purpose])
            deadline = SystemClock.boot() + .milliseconds(20)
        }

        func willStop() { apply(["stop"]) }
    }

    @Test("Commands are applied once and in order, and not after a stop")
    func commands() async throws {
        let service = try Recorder()
        let thread = try service.loop.start(service, name: "test")
        for command in ["a", "b"] {
            service.mailbox.post { $0.append(command) }
            await service.mailbox.waitUntilApplied()
            #expect(service.calls.withLock { $0.last } == command)
        }
        service.mailbox.stop()
        service.mailbox.post { $0.append("late") }
        await service.mailbox.waitUntilApplied()
        thread.join()
        #expect(service.calls.withLock { $0 } == ["a", "b", "stop"])
    }

    @Test(
        "A removed endpoint gets no event, a deadline wakes the loop, and a stop closes listeners")
    func dispatch() throws {
        let service = try Recorder()
        let bells = [try Doorbell(), try Doorbell()]
        for bell in bells {
            bell.ring()
            _ = try service.loop.watch(bell.descriptor, bell)
        }
        weak var listener: StreamListener?
        func connect() throws -> StreamSocket {
            let opened = try StreamListener(boundTo: SocketAddress(ip: .v4(0x7F00_0001), port: 0))
            listener = opened
            _ = try service.loop.listen(on: opened, for: "accept")
            return try StreamSocket(connectingTo: opened.localAddress)
        }
        let client = try connect()
        try service.loop.start(service, name: "test").join()
        #expect(service.calls.withLock { $0 } == ["event", "accept", "timeout", "stop"])
        #expect(listener == nil)
        withExtendedLifetime((client, bells)) {}
    }
}
