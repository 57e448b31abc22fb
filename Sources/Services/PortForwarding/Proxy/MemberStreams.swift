import Proxy
import Synchronization

/// TCP connections to members for code in this process. A call posts a request to the proxy's
/// thread, where a ``MemberStreamTable`` completes it.
package final class MemberStreams: Sendable {
    package enum Operation: Sendable {
        case connect(ProxyTarget)
        /// Returns at most this many bytes, and none after the member's FIN.
        case read(limit: Int)
        case write([UInt8])
        /// Waits until the member has acknowledged all data, then sends a FIN.
        case finishWriting
        /// Finishes writing, waits briefly for the member's FIN and frees the connection.
        case close
    }

    package enum Failure: Error, Hashable, Sendable {
        case notConnected(ProxyOutcome)
        case tooManyConnections(limit: Int)
        /// The member reset the connection or stopped responding.
        case broken
        case closed
        /// Another operation in the same direction is pending.
        case busy
        case cancelled
        case stopped
    }

    typealias Reply = CheckedContinuation<Result<[UInt8], Failure>, Never>

    enum Request: Sendable {
        case perform(Operation, id: UInt64, Reply)
        case reset(id: UInt64)
    }

    private let wakeLoop: @Sendable () -> Void
    /// `nil` once the proxy has stopped.
    private let requests: Mutex<[Request]?> = Mutex([])
    private let nextID: Atomic<UInt64> = Atomic(MemberStreamTable.firstID)

    init(wakeLoop: @escaping @Sendable () -> Void) {
        self.wakeLoop = wakeLoop
    }

    /// Returns the ID for a new connection, whose first operation is `connect`.
    package func makeID() -> UInt64 { nextID.wrappingAdd(1, ordering: .relaxed).oldValue }

    /// Cancelling the task resets the connection.
    ///
    /// - Returns: the bytes of a read; empty for other operations.
    package func perform(_ operation: Operation, on id: UInt64) async throws(Failure) -> [UInt8] {
        let result = await withTaskCancellationHandler {
            await withCheckedContinuation { (reply: Reply) in
                if !post(.perform(operation, id: id, reply)) {
                    reply.resume(returning: .failure(.stopped))
                }
                // The handler of a task that was cancelled earlier ran before the request.
                if Task.isCancelled { reset(id) }
            }
        } onCancel: {
            reset(id)
        }
        guard !Task.isCancelled else { throw .cancelled }
        return try result.get()
    }

    /// Frees a connection, and resets it unless both ends have finished sending.
    package func reset(_ id: UInt64) { _ = post(.reset(id: id)) }

    private func post(_ request: Request) -> Bool {
        defer { wakeLoop() }
        return requests.withLock { $0?.append(request) != nil }
    }

    func takeRequests() -> [Request] {
        requests.withLock { requests in
            defer { requests?.removeAll() }
            return requests ?? []
        }
    }

    /// Fails pending and later requests.
    func stop() {
        for case .perform(_, _, let reply) in requests.withLock({ $0.take() }) ?? [] {
            reply.resume(returning: .failure(.stopped))
        }
    }
}
