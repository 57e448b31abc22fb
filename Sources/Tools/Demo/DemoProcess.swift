import Glibc
import LinuxIO
import ProcessSupport
import Synchronization

/// A child process of the demo.
struct DemoProcess: Sendable {
    let pid: pid_t

    /// Starts a process in its own process group, so that Ctrl-C reaches only the demo.
    ///
    /// - Parameter arguments: the command, which is looked up in PATH, and its arguments.
    /// - Parameter log: the file for standard output and standard error; `nil` discards them.
    static func start(_ arguments: [String], log: String?, environment: [String: String])
        throws(CommandFailure) -> DemoProcess
    {
        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        let target = log ?? "/dev/null"
        let mode = O_WRONLY | O_CREAT | O_APPEND
        posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0)
        posix_spawn_file_actions_addopen(&actions, STDOUT_FILENO, target, mode, 0o600)
        posix_spawn_file_actions_adddup2(&actions, STDOUT_FILENO, STDERR_FILENO)

        var attributes = posix_spawnattr_t()
        posix_spawnattr_init(&attributes)
        defer { posix_spawnattr_destroy(&attributes) }
        posix_spawnattr_setpgroup(&attributes, 0)
        // Worker threads block every signal, and a child inherits that.
        var none = sigset_t()
        sigemptyset(&none)
        posix_spawnattr_setsigmask(&attributes, &none)
        posix_spawnattr_setflags(
            &attributes, Int16(POSIX_SPAWN_SETPGROUP) | Int16(POSIX_SPAWN_SETSIGMASK))

        var pid: pid_t = 0
        let variables = environment.map { "\($0.key)=\($0.value)" }.sorted()
        let status = withStrings(arguments) { argv in
            withStrings(variables) {
                posix_spawnp(&pid, arguments[0], &actions, &attributes, argv, $0)
            }
        }
        guard status == 0 else {
            throw .operating(
                "cannot start \(arguments[0]): \(String(cString: strerror(status)))",
                fix: "install it")
        }
        return DemoProcess(pid: pid)
    }

    /// Blocks until the process exits. Returns its exit status, or 128 plus the signal number.
    func wait() -> Int32 {
        var status: Int32 = 0
        while waitpid(pid, &status, 0) < 0, errno == EINTR {}
        return DemoProcess.code(status)
    }

    /// Returns the exit status, or `nil` if the process is still running.
    func poll() -> Int32? {
        var status: Int32 = 0
        return waitpid(pid, &status, WNOHANG) == pid ? DemoProcess.code(status) : nil
    }

    private static func code(_ status: Int32) -> Int32 {
        let signal = status & 0x7F
        return signal == 0 ? status >> 8 & 0xFF : 128 + signal
    }
}

/// Calls `body` with `strings` as a null-terminated array of C strings.
private func withStrings<Result>(
    _ strings: [String], _ body: (UnsafePointer<UnsafeMutablePointer<CChar>?>) -> Result
) -> Result {
    var pointers: [UnsafeMutablePointer<CChar>?] = strings.map { strdup($0) }
    pointers.append(nil)
    defer { for pointer in pointers { free(pointer) } }
    return body(pointers)
}

/// Runs a command to completion and returns its output.
///
/// - Throws: if it cannot be started or exits with a nonzero status.
func output(
    of arguments: [String], log: String, environment: [String: String]
) throws(CommandFailure) -> String {
    unlink(log)
    let child = try DemoProcess.start(arguments, log: log, environment: environment)
    let code = child.wait()
    let text = String(decoding: (try? readFile(log, limit: 1 << 20)) ?? [], as: UTF8.self)
    unlink(log)
    guard code == 0 else {
        let last = text.split(separator: "\n").last.map(String.init) ?? "no output"
        throw .operating(
            "`\(arguments.prefix(8).joined(separator: " "))` exited with status \(code): \(last)",
            fix: "run it manually for details")
    }
    return text
}

/// Runs blocking work on a new thread, optionally in a network namespace. Sockets that it opens
/// stay in that namespace.
func onThread<Value: Sendable>(
    in namespace: String? = nil, _ body: @escaping @Sendable () throws -> Value
) async throws -> Value {
    let box = OneResult<Value>()
    let thread = try WorkerThread(name: "demo") {
        box.fulfil(
            Result {
                if let namespace { try NetworkNamespace(named: namespace).enter() }
                return try body()
            })
    }
    let result = await box.wait()
    thread.join()
    return try result.get()
}

/// Passes one result from a thread to a task.
private final class OneResult<Value: Sendable>: Sendable {
    private enum State {
        case empty
        case waiting(CheckedContinuation<Result<Value, any Error>, Never>)
        case full(Result<Value, any Error>)
    }

    private let state = Mutex(State.empty)

    func fulfil(_ result: Result<Value, any Error>) {
        state.withLock { state in
            if case .waiting(let continuation) = state { continuation.resume(returning: result) }
            state = .full(result)
        }
    }

    func wait() async -> Result<Value, any Error> {
        await withCheckedContinuation { continuation in
            state.withLock { state in
                if case .full(let result) = state {
                    continuation.resume(returning: result)
                } else {
                    state = .waiting(continuation)
                }
            }
        }
    }
}
