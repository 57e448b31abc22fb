import Glibc
import Synchronization

/// Records SIGINT, SIGTERM and SIGHUP, so that a command can clean up before it exits.
package enum Interruption {
    /// Starts recording the signals instead of terminating. A second call keeps a recorded signal.
    package static func watch() {
        for number in [SIGINT, SIGTERM, SIGHUP] {
            Glibc.signal(number) { caught.store($0, ordering: .relaxed) }
        }
    }

    /// Restores the default handlers and re-raises a recorded signal.
    package static func unwatch() {
        for number in [SIGINT, SIGTERM, SIGHUP] { Glibc.signal(number, SIG_DFL) }
        if let signal { raise(signal) }
    }

    /// The recorded signal, if any.
    package static var signal: Int32? {
        let number = caught.load(ordering: .relaxed)
        return number == 0 ? nil : number
    }
}

private let caught = Atomic<Int32>(0)
