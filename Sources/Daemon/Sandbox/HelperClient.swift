import ClusterModel
import Dispatch
import FoundationEssentials
import Glibc
import HostNetwork
import LinuxIO
import Logging
import ProcessSupport
import Synchronization

/// Starts the root helper, sends requests to it from any thread, and dispatches what it sends back.
final class HelperClient: Sendable {
    struct Handlers {
        var hostStatus: (@Sendable (HostStatus) -> Void)?
        var datastore: (@Sendable (HostReport) -> Void)?
        var exit: AsyncStream<Void>.Continuation?
    }

    private struct Calls {
        var last: UInt32 = 0
        var waiting: [UInt32: DispatchSemaphore] = [:]
        var responses: [UInt32: HelperChannel.Message] = [:]
        var hasHelperExited = false
    }

    let setup: HelperSetup
    let process: Int32
    let logger: Logger
    /// They run on the thread that reads the channel, so they must not wait for a response.
    let handlers: Mutex<Handlers> = Mutex(Handlers())
    private let channel: HelperChannel
    private let calls: Mutex<Calls> = Mutex(Calls())

    /// Returns when the helper has accepted `setup`.
    init(_ setup: HelperSetup, logger: Logger) throws(SystemCallError) {
        var ends: [Int32] = [-1, -1]
        let type = Int32(SOCK_STREAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue)
        guard socketpair(AF_UNIX, type, 0, &ends) == 0 else { throw SystemCallError("socketpair") }
        channel = HelperChannel(socket: ends[0])
        do {
            defer { close(ends[1]) }
            // The tokens have been removed from this environment. K3s gets its proxy variables.
            process = try ChildProcess(
                ["/proc/self/exe", RootHelper.argument],
                environment: ProcessInfo.processInfo.environment.map { "\($0.key)=\($0.value)" },
                input: ends[1], errors: STDERR_FILENO
            ).pid
        }
        self.setup = setup
        self.logger = logger
        guard channel.send(HelperChannel.Message(call: 0, setup)), channel.receive() != nil else {
            throw SystemCallError("start the root helper", code: EPIPE)
        }
        try WorkerThread(name: "evpn-sandbox") { [self] in receiveUntilExit() }.detach()
    }

    /// Sends a request and waits for its response.
    @discardableResult
    func call(
        _ request: HelperRequest, descriptors: [Int32] = []
    ) throws(HelperFailure) -> HelperChannel.Message {
        try exchange(HelperChannel.Message(call: 0, request, descriptors: descriptors))
    }

    func call(file request: FileRequest) throws(HelperFailure) -> HelperChannel.Message {
        var message = HelperChannel.Message(call: 0, body: Data(request.encoded))
        message.kind = .fileRequest
        return try exchange(message)
    }

    private func exchange(
        _ request: HelperChannel.Message
    ) throws(HelperFailure) -> HelperChannel.Message {
        let arrival = DispatchSemaphore(value: 0)
        let number = calls.withLock { calls -> UInt32? in
            guard !calls.hasHelperExited else { return nil }
            calls.last = calls.last % .max + 1
            calls.waiting[calls.last] = arrival
            return calls.last
        }
        guard let number else { throw .unreachable }
        var request = request
        request.call = number
        if channel.send(request) { arrival.wait() }
        let response = calls.withLock { calls in
            calls.waiting[number] = nil
            return calls.responses.removeValue(forKey: number)
        }
        guard let response else { throw .unreachable }
        guard response.kind != .failure else { throw response.value() ?? HelperFailure.rejected }
        return response
    }

    /// Sends a request without waiting. The helper logs it if it rejects the request.
    func post(_ request: HelperRequest) {
        channel.send(HelperChannel.Message(call: 0, request))
    }

    /// Throws when the helper exits, which stops the node.
    func run() async throws {
        let (exits, continuation) = AsyncStream<Void>.makeStream()
        handlers.withLock { $0.exit = continuation }
        if calls.withLock({ $0.hasHelperExited }) { continuation.yield() }
        for await _ in exits {
            throw CommandFailure.operating(
                HelperFailure.unreachable.message,
                fix: "start the node again, unless a service manager does")
        }
    }

    func stopHelper() {
        channel.finishSending()
        _ = ChildProcess(pid: process).wait()
    }

    private func receiveUntilExit() {
        while let message = channel.receive() {
            guard message.call != 0 else {
                if let event: HelperEvent = message.value() { handle(event) }
                continue
            }
            calls.withLock { calls in
                calls.responses[message.call] = message
                calls.waiting[message.call]?.signal()
            }
        }
        calls.withLock { calls in
            calls.hasHelperExited = true
            for arrival in calls.waiting.values { arrival.signal() }
        }
        handlers.withLock { $0.exit }?.yield()
    }

    private func handle(_ event: HelperEvent) {
        let handlers = handlers.withLock { $0 }
        switch event {
        case .log(let level, let text): logger.log(level: level, "\(text)")
        case .hostStatus(let status): handlers.hostStatus?(status)
        case .datastore(let report): handlers.datastore?(report)
        }
    }
}
