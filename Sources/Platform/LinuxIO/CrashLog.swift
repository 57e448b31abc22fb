import CLinux

/// Logs the signal, the build ID and the backtrace to standard error when the process crashes.
package enum CrashLog {
    /// Replaces Swift's backtracer, which prints registers and memory that can hold keys.
    package static func install() {
        clinux_log_crashes()
    }

    /// Sets what the message calls this process, such as "the node".
    package static func setSubject(_ subject: StaticString) {
        clinux_set_crash_subject(
            UnsafeRawPointer(subject.utf8Start).assumingMemoryBound(to: CChar.self))
    }

    /// Matches the format of the process's other messages.
    package static func setFormat(isJSON: Bool, isJournal: Bool) {
        clinux_set_crash_format(isJSON, isJournal)
    }
}
