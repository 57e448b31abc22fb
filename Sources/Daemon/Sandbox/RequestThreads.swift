import Dispatch
import LinuxIO
import Synchronization

/// Runs jobs that may block. No job waits for another, and a thread is reused when its job is done.
package final class RequestThreads: Sendable {
    package typealias Job = @Sendable () -> Void

    private struct State {
        var running: Int = 0
        /// The waiting threads for which no job is in `assigned`.
        var idle: Int = 0
        var assigned: [Job] = []
    }

    /// The next request can arrive before the thread that has sent a response is idle.
    private static let idleLimit: Int = 2

    private let limit: Int
    private let state: Mutex<State> = Mutex(State())
    private let assignment: DispatchSemaphore = DispatchSemaphore(value: 0)

    /// - Parameter limit: how many jobs may run at once.
    package init(limit: Int) {
        self.limit = limit
    }

    /// Starts `job`, or returns `false` at the limit. If no thread can start, the caller runs it.
    package func start(_ job: @escaping Job) -> Bool {
        let hasThread: Bool? = state.withLock { state in
            guard state.running < limit else { return nil }
            state.running += 1
            guard state.idle > 0 else { return false }
            state.idle -= 1
            state.assigned.append(job)
            return true
        }
        guard let hasThread else { return false }
        if hasThread { assignment.signal() } else { startThread(with: job) }
        return true
    }

    private func startThread(with job: @escaping Job) {
        do throws(SystemCallError) {
            try WorkerThread(name: "evpn-request") { [self] in
                job()
                while let next = waitForNextJob() { next() }
            }.detach()
        } catch {
            job()
            state.withLock { $0.running -= 1 }
        }
    }

    /// Returns `nil` if enough other threads are waiting.
    private func waitForNextJob() -> Job? {
        let isNeeded = state.withLock { state in
            state.running -= 1
            guard state.idle < Self.idleLimit else { return false }
            state.idle += 1
            return true
        }
        guard isNeeded else { return nil }
        assignment.wait()
        return state.withLock { $0.assigned.popLast() }
    }
}
