import Glibc
import Synchronization

/// A process in a lab. Its output goes to a file, so it can be read at any time and never blocks
/// the process.
final class LabProcess: Sendable {
    let identifier: Int32
    private let command: String
    private let outputPath: String
    private let status = Mutex<Int32?>(nil)
    private let core = Atomic<Bool>(false)

    /// The PATH of lab processes.
    static let path = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
    private static let counter = Atomic<Int>(0)

    private init(identifier: Int32, command: String, outputPath: String) {
        self.identifier = identifier
        self.command = command
        self.outputPath = outputPath
    }

    /// Starts a process with a minimal environment and no standard input.
    static func start(_ arguments: [String], in directory: String) throws -> LabProcess {
        let command = arguments.joined(separator: " ")
        let number = counter.add(1, ordering: .relaxed).newValue
        let outputPath = "\(directory)/output-\(number)"
        var actions = posix_spawn_file_actions_t()
        var attributes = posix_spawnattr_t()
        posix_spawn_file_actions_init(&actions)
        posix_spawnattr_init(&attributes)
        defer {
            posix_spawn_file_actions_destroy(&actions)
            posix_spawnattr_destroy(&attributes)
        }
        posix_spawn_file_actions_addopen(&actions, 0, "/dev/null", O_RDONLY, 0)
        posix_spawn_file_actions_addopen(
            &actions, 1, outputPath, O_WRONLY | O_CREAT | O_APPEND, 0o600)
        posix_spawn_file_actions_adddup2(&actions, 1, 2)
        closeOtherDescriptors(&actions)
        // The child must not inherit blocked or ignored signals.
        var signals = sigset_t()
        sigemptyset(&signals)
        posix_spawnattr_setsigmask(&attributes, &signals)
        sigfillset(&signals)
        posix_spawnattr_setsigdefault(&attributes, &signals)
        posix_spawnattr_setflags(
            &attributes, Int16(POSIX_SPAWN_SETSIGMASK) | Int16(POSIX_SPAWN_SETSIGDEF))
        // XDG_CONFIG_HOME keeps `token new` from leaving admin keys in root's home directory.
        var environment = ["PATH=\(path)", "HOME=/root", "LC_ALL=C", "XDG_CONFIG_HOME=/dev/null"]
        environment.append("LAB_SEED=\(Lab.seed)")
        if let libraries = getenv("LD_LIBRARY_PATH") {
            environment.append("LD_LIBRARY_PATH=\(String(cString: libraries))")
        }
        var identifier: pid_t = 0
        let program = arguments[0]
        let result = withCStrings(arguments) { arguments in
            withCStrings(environment) { environment in
                posix_spawnp(
                    &identifier, program, &actions, &attributes, arguments, environment)
            }
        }
        guard result == 0 else {
            throw LabFailure("cannot start \(command): \(String(cString: strerror(result)))")
        }
        return LabProcess(identifier: identifier, command: command, outputPath: outputPath)
    }

    /// Everything printed so far, to either stream.
    var output: String { Lab.contents(of: outputPath) ?? "" }

    /// The exit code, or 128 plus the signal that killed the process. `nil` while it runs.
    var exitCode: Int32? {
        status.withLock { known in
            if known == nil {
                var raw: Int32 = 0
                if waitpid(identifier, &raw, WNOHANG) == identifier {
                    let signal = raw & 0x7F
                    core.store(signal != 0 && raw & 0x80 != 0, ordering: .relaxed)
                    known = signal == 0 ? raw >> 8 & 0xFF : 128 + signal
                }
            }
            return known
        }
    }

    /// Whether the process dumped core (wait(2)).
    var dumpedCore: Bool { core.load(ordering: .relaxed) }

    func send(_ signal: Int32) {
        // The PID of a reaped child may have been reused.
        if exitCode == nil { kill(identifier, signal) }
    }

    /// Waits for the process to exit. On timeout, kills it and fails the test.
    @discardableResult
    func end(within limit: Duration) async throws -> Int32 {
        let end = ContinuousClock.now + limit
        // A lab's setup runs hundreds of commands that take a few milliseconds each.
        var pause: Duration = .milliseconds(4)
        while true {
            if let code = exitCode { return code }
            guard ContinuousClock.now < end else {
                kill(identifier, SIGKILL)
                throw LabFailure("still running after \(limit): \(command)\n\(output)")
            }
            try await Task.sleep(for: pause)
            pause = min(pause * 2, .milliseconds(20))
        }
    }

    /// Waits for a successful exit and returns the output.
    func succeed(within limit: Duration) async throws -> String {
        let code = try await end(within: limit)
        guard code == 0 else { throw LabFailure("exit code \(code): \(command)\n\(output)") }
        return output
    }

    /// Waits until the process prints `text`. Fails immediately if it exits first.
    func waitForOutput(_ text: String, within limit: Duration = waitLimit) async throws {
        try await eventually("\(command) prints \"\(text)\"", within: limit) {
            if output.contains(text) { return true }
            if let code = exitCode {
                throw LabFailure("exit code \(code) before \"\(text)\": \(command)\n\(output)")
            }
            return false
        }
    }
}

/// Calls `body` with the strings as a null-terminated array of C strings.
private func withCStrings<Result>(
    _ strings: [String], _ body: ([UnsafeMutablePointer<CChar>?]) -> Result
) -> Result {
    let copies = strings.map { strdup($0) }
    defer { for copy in copies { free(copy) } }
    return body(copies + [nil])
}

/// Keeps a child from inheriting a pipe that another test in this process waits to see closed.
func closeOtherDescriptors(_ actions: inout posix_spawn_file_actions_t) {
    typealias CloseFrom =
        @convention(c) (UnsafeMutablePointer<posix_spawn_file_actions_t>, Int32) -> Int32
    // Swift does not import GNU extensions, and glibc has this one from 2.34.
    guard let symbol = dlsym(nil, "posix_spawn_file_actions_addclosefrom_np") else { return }
    _ = unsafeBitCast(symbol, to: CloseFrom.self)(&actions, 3)
}
