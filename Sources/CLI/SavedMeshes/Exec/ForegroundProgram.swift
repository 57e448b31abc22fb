import ClusterHost
import Glibc
import LinuxIO
import MeshBase
import ProcessSupport
import Synchronization

/// Runs a program as a shell would. Unlike a ``ChildProcess``, it inherits all descriptors, such as
/// that of `<(command)`.
enum ForegroundProgram {
    /// - Parameter arguments: the program's path and its arguments.
    static func run(_ arguments: [String], environment: [String: String]) async throws
        -> ProgramExit
    {
        hideEventLoops()
        let pid = try start(arguments, environment)
        foregroundProcess.store(pid, ordering: .relaxed)
        // The terminal sends these to the program too, which may need the node to finish.
        for number in [SIGINT, SIGQUIT] { signal(number, SIG_IGN) }
        for number in [SIGTERM, SIGHUP] {
            signal(number) { kill(foregroundProcess.load(ordering: .relaxed), $0) }
        }
        defer { for number in [SIGINT, SIGQUIT, SIGTERM, SIGHUP] { signal(number, SIG_DFL) } }
        return try await runBlocking { wait(for: pid) }
    }

    private static func wait(for pid: pid_t) -> ProgramExit {
        var status: Int32 = 0
        while waitpid(pid, &status, 0) < 0 {
            guard errno == EINTR else { return .status(126) }
        }
        return ProgramExit(waitStatus: status)
    }

    /// NIO opens its epoll descriptors without close-on-exec.
    private static func hideEventLoops() {
        let expected = "anon_inode:[eventpoll]".utf8.map { CChar(truncatingIfNeeded: $0) }
        var target = [CChar](repeating: 0, count: 64)
        for descriptor in directoryEntries("/proc/self/fd").compactMap({ Int32($0) }) {
            let count = readlink("/proc/self/fd/\(descriptor)", &target, target.count)
            guard target.prefix(max(count, 0)).elementsEqual(expected) else { continue }
            _ = fcntl(descriptor, F_SETFD, FD_CLOEXEC)
        }
    }

    private static func start(_ arguments: [String], _ environment: [String: String])
        throws(CommandFailure) -> pid_t
    {
        var attributes = posix_spawnattr_t()
        posix_spawnattr_init(&attributes)
        defer { posix_spawnattr_destroy(&attributes) }
        // This thread blocks all signals, and NIO ignores SIGPIPE.
        var signals = sigset_t()
        posix_spawnattr_setsigmask(&attributes, &signals)
        sigaddset(&signals, SIGPIPE)
        posix_spawnattr_setsigdefault(&attributes, &signals)
        posix_spawnattr_setflags(
            &attributes, Int16(clamping: POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF))
        var pid: pid_t = 0
        let code = withCStrings(arguments, environment.assignments) {
            posix_spawn(&pid, arguments[0], nil, &attributes, $0, $1)
        }
        guard code == 0 else {
            throw .operating(
                "cannot run \(arguments[0]): \(String(cString: strerror(code)))",
                fix: "specify a binary, or a script that starts with #!")
        }
        return pid
    }
}

private let foregroundProcess: Atomic<pid_t> = Atomic(0)
