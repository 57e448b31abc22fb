import CLinux
import Glibc

/// A named POSIX thread. It is joined exactly once, by ``join()``.
package struct WorkerThread: ~Copyable {
    private let thread: pthread_t

    /// Starts `body` on a new thread.
    ///
    /// - Parameters:
    ///   - name: Shown by `top -H`. The kernel keeps 15 bytes.
    ///   - processor: The CPU to pin the thread to, or `nil` for none.
    package init(
        name: String, processor: Int? = nil, _ body: @escaping @Sendable () -> Void
    ) throws(SystemCallError) {
        let start = ThreadStart {
            clinux_thread_configure(name, Int32(clamping: processor ?? -1))
            // Only the main thread handles signals that other processes send.
            var all = sigset_t()
            sigfillset(&all)
            pthread_sigmask(SIG_BLOCK, &all, nil)
            let signalStack = clinux_begin_crash_logging()
            defer { clinux_end_crash_logging(signalStack) }
            body()
        }
        let argument = Unmanaged.passRetained(start)
        var created = pthread_t()
        let status = pthread_create(
            &created, nil,
            { context in
                guard let context else { return nil }
                let start = Unmanaged<ThreadStart>.fromOpaque(context).takeRetainedValue()
                start.run()
                return nil
            }, argument.toOpaque())
        guard status == 0 else {
            argument.release()
            throw SystemCallError("start thread \(name)", code: status)
        }
        thread = created
    }

    /// Waits until the body has returned.
    package consuming func join() {
        pthread_join(thread, nil)
    }

    /// Detaches the thread instead of joining it.
    package consuming func detach() {
        pthread_detach(thread)
    }
}

private final class ThreadStart: Sendable {
    let run: @Sendable () -> Void

    init(_ run: @escaping @Sendable () -> Void) {
        self.run = run
    }
}
