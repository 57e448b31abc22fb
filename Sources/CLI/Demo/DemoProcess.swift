import Glibc
import LinuxIO
import ProcessSupport

/// Starts a process in its own process group, so that Ctrl-C reaches only the demo.
///
/// - Parameter arguments: the command, which is looked up in PATH, and its arguments.
/// - Parameter log: the file for standard output and standard error; `nil` discards them.
func startDemoProcess(_ arguments: [String], log: String?, environment: [String: String])
    throws(CommandFailure) -> ChildProcess
{
    let path = environment["PATH"]?.split(separator: ":").map(String.init)
    do throws(SystemCallError) {
        guard let program = ChildCommand.find(arguments[0], in: path ?? ChildProcess.searchPath)
        else { throw SystemCallError("start \(arguments[0])", code: ENOENT) }
        let file = open(log ?? "/dev/null", O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o600)
        guard file >= 0 else { throw SystemCallError("start \(arguments[0])") }
        defer { close(file) }
        return try ChildProcess(
            [program] + arguments.dropFirst(),
            environment: environment.map { "\($0.key)=\($0.value)" }.sorted(), output: file,
            errors: file, options: .newProcessGroup)
    } catch {
        throw .operating("cannot \(error)", fix: "install it")
    }
}

/// Runs a command to completion and returns its output.
///
/// - Throws: if it cannot be started or exits with a nonzero status.
func output(
    of arguments: [String], log: String, environment: [String: String]
) throws(CommandFailure) -> String {
    unlink(log)
    let child = try startDemoProcess(arguments, log: log, environment: environment)
    let code = child.wait()
    let text = fileText(log, limit: 1 << 20) ?? ""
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
    try await withCheckedThrowingContinuation { continuation in
        do {
            try WorkerThread(name: "demo") {
                continuation.resume(
                    with: Result {
                        if let namespace { try NetworkNamespace(named: namespace).enter() }
                        return try body()
                    })
            }.detach()
        } catch {
            continuation.resume(throwing: error)
        }
    }
}
