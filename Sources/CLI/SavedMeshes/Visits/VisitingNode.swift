import Configuration
import Daemon
import Glibc
import HTTPAPI
import LinuxIO
import Operations
import ProcessSupport

/// One command's share of the node that runs in a saved mesh.
///
/// 1. The command takes the users' lock in shared mode.
/// 2. If the node's lock is free, it starts a node, which inherits that lock.
/// 3. The node waits for the users' lock, and stops when it gets it. So it also stops after a
///    command was killed.
package struct VisitingNode {
    let client: APIClient
    private let mesh: SavedMesh
    private let users: FileLock
    private var process: ChildProcess?

    static let pollInterval: Duration = .milliseconds(50)
    /// For a start or a stop.
    private static let timeLimit: Duration = .seconds(30)

    /// This binary.
    static var program: String { SystemFile.realPath("/proc/self/exe") ?? "/proc/self/exe" }

    /// This process's environment, without what concerns another node.
    static var environment: [String: String] {
        ProcessInput.current.environment.filter {
            !$0.key.hasPrefix("EDGEVPN") && $0.key != "NOTIFY_SOCKET"
        }
    }

    init(_ mesh: SavedMesh) throws(CommandFailure) {
        try mesh.requireIntact()
        self.mesh = mesh
        client = APIClient(.unix(path: mesh.socket), timeout: .seconds(60))
        users = try mesh.usersLock()
    }

    /// Returns when the node's API responds.
    mutating func acquire() async throws {
        let deadline = ContinuousClock.now + Self.timeLimit
        while ContinuousClock.now < deadline {
            if users.tryLock(.shared) {
                try startIfStopped()
                if (try? await client.ask(ListPeers())) != nil { return }
            }
            try await Task.sleep(for: Self.pollInterval)
        }
        throw CommandFailure.operating("its node does not respond", fix: "read \(mesh.logFile)")
    }

    /// Waits for the node to stop, unless another command uses it.
    func release() async {
        users.unlock()
        let deadline = ContinuousClock.now + Self.timeLimit
        while isRunning, !hasOtherUsers, ContinuousClock.now < deadline {
            try? await Task.sleep(for: Self.pollInterval)
        }
        _ = process?.poll()
    }

    private var isRunning: Bool { (try? mesh.nodeLock())?.tryLock(.exclusive) == false }

    private var hasOtherUsers: Bool {
        defer { users.unlock() }
        return !users.tryLock(.exclusive) && users.tryLock(.shared)
    }

    private mutating func startIfStopped() throws {
        let lock = try mesh.nodeLock()
        guard lock.tryLock(.exclusive) else { return }
        guard process == nil else {
            let reason = mesh.startFailure(inLog: fileText(mesh.logFile, limit: 1 << 20) ?? "")
            throw CommandFailure(
                code: .operatingFailure, description: "error: its node cannot start: \(reason)")
        }
        let log = open(mesh.logFile, O_WRONLY | O_CREAT | O_TRUNC | O_APPEND | O_CLOEXEC, 0o600)
        guard log >= 0 else { throw CommandFailure.file("create", mesh.logFile) }
        defer { withExtendedLifetime(lock) { _ = close(log) } }
        // Ctrl-C in this terminal must not stop a node that other commands use.
        process = try ChildProcess(
            [Self.program, "mesh", "node", mesh.name], environment: Self.environment.assignments,
            output: log, errors: log, keeping: lock.descriptor, options: .newSession)
    }

    /// Runs the node in this process until no command uses it.
    package static func run(in mesh: SavedMesh) async throws {
        let users = try mesh.usersLock()
        try WorkerThread(name: "evpn-visit") {
            users.lock()
            kill(getpid(), SIGTERM)
            // New commands wait for the lock until this process has exited.
            withExtendedLifetime(users) { while true { pause() } }
        }.detach()
        let flags: [NodeOption: String] = [
            .tokenFile: mesh.tokenFile, .stateDirectory: mesh.stateDirectory,
            .api: "unix:\(mesh.socket)", .interface: "none", .visitor: "true", .proxy: "private",
            .portMapping: "off", .remoteAccess: "off",
        ]
        let loader = SettingsLoader(
            flags: flags.mapValues { [$0] }, configFile: mesh.configFile, environment: [:])
        try await NodeLauncher.run(loader) { _, _ in (nil, nil) }
    }
}

extension [String: String] {
    var assignments: [String] { map { "\($0)=\($1)" } }
}
