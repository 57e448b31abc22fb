import Dispatch
import Glibc
import LinuxIO
import ProcessSupport
import Runtime
import Synchronization

extension NodeLauncher {
    /// Replaces this process with a new run of the same command. The process ID stays, so this
    /// works with any service manager and without one.
    static func restartProcess() throws(CommandFailure) -> Never {
        let input = ProcessInput.current
        // Executing the link itself would rename the process to "exe".
        let program = SystemFile.realPath("/proc/self/exe") ?? "/proc/self/exe"
        let arguments = [CommandLine.arguments.first ?? program] + input.arguments
        let environment = input.environment.map { "\($0.key)=\($0.value)" }
        // Threads of the concurrency pool block signals, and the mask survives execve(2).
        var noSignals = sigset_t()
        sigemptyset(&noSignals)
        pthread_sigmask(SIG_SETMASK, &noSignals, nil)
        for number in [SIGTERM, SIGINT] { signal(number, SIG_DFL) }
        execve(
            program, arguments.map { strdup($0) } + [nil], environment.map { strdup($0) } + [nil])
        throw .operating(
            "cannot restart \(program): \(String(cString: strerror(errno)))",
            fix: "start the node again; it then gets a new identity")
    }
}

/// Receives signals in place of their default action.
package final class SignalListener: Service {
    /// Signals that arrive while one is unread are merged with it.
    package let signals: AsyncStream<Int32>

    private let last: Atomic<Int32> = Atomic(0)

    /// Returns once the handlers are installed.
    ///
    /// - Parameter previous: a listener that has stopped running. Its last signal is delivered again.
    package init(_ numbers: [Int32], after previous: SignalListener? = nil) async {
        let (signals, continuation) = AsyncStream<Int32>.makeStream(
            bufferingPolicy: .bufferingNewest(1))
        self.signals = signals
        for number in numbers {
            let source = DispatchSource.makeSignalSource(signal: number)
            // The handler keeps the source for the life of the process, so that a second signal
            // cannot cut a shutdown short.
            source.setEventHandler { [self] in
                last.store(number, ordering: .relaxed)
                withExtendedLifetime(source) { _ = continuation.yield(number) }
            }
            await withCheckedContinuation { (installed: CheckedContinuation<Void, Never>) in
                source.setRegistrationHandler { installed.resume() }
                source.activate()
            }
        }
        if let missed = previous?.last.load(ordering: .relaxed), missed != 0 {
            continuation.yield(missed)
        }
    }

    /// Returns at the first signal, which stops the other services.
    package func run() async {
        for await _ in signals { return }
    }
}
