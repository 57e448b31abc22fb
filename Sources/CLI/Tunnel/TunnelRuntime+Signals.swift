import Glibc
import LinuxIO
import Synchronization

/// Exposes SIGTERM and SIGINT as a pollable descriptor, whichever thread receives them.
///
/// A signalfd would require every thread to block the signals before it starts, and the caller's
/// runtime already has threads. The previous handlers are restored on deinit.
struct StopSignals: ~Copyable {
    private let doorbell: Doorbell
    private let previous: [(number: Int32, action: sigaction)]

    /// Only one instance may exist at a time.
    init() throws(SystemCallError) {
        doorbell = try Doorbell()
        stopDescriptor.store(doorbell.descriptor, ordering: .sequentiallyConsistent)
        var action = sigaction()
        action.__sigaction_handler.sa_handler = { _ in
            // The handler must be async-signal-safe and must preserve errno.
            let saved = errno
            var one: UInt64 = 1
            _ = write(stopDescriptor.load(ordering: .relaxed), &one, 8)
            errno = saved
        }
        action.sa_flags = SA_RESTART
        previous = [SIGTERM, SIGINT].map { number in
            var old = sigaction()
            sigaction(number, &action, &old)
            return (number, old)
        }
    }

    deinit {
        for entry in previous {
            var action = entry.action
            sigaction(entry.number, &action, nil)
        }
        stopDescriptor.store(-1, ordering: .sequentiallyConsistent)
    }

    /// Readable after a signal has arrived.
    var descriptor: Int32 { doorbell.descriptor }
}

/// The descriptor that the signal handler writes to, or -1.
private let stopDescriptor = Atomic<Int32>(-1)
