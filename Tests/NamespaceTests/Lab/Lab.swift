// A lab is a set of connected network namespaces that run real processes. Each test file that uses
// one starts with a diagram of its topology.
//
// Lab names include the owner's PID and start time. If the owner is killed, a separate process
// removes its labs, or else the next run does. A lab owns every process in its namespaces.

import Prerequisites
import Foundation
import Glibc
import Synchronization
import Testing

/// A missing prerequisite or an unmet condition, with full diagnostics.
struct LabFailure: Error, CustomStringConvertible {
    let description: String

    init(_ description: String) {
        self.description = description
    }
}

/// Namespaces and processes of one test; ``withLab(_:_:)`` makes and removes it.
final class Lab: Sendable {
    /// The directory for the test's files, which is removed with the lab.
    let directory: String
    let logs: LabLogs
    private let prefix: String
    private let serial: Int
    private let generator: Mutex<SplitMixGenerator>

    /// Decides every random choice of the tests. A failure prints it, and LAB_SEED sets it.
    static let seed = UInt64(truncatingIfNeeded: setting("LAB_SEED", default: 1))
    static let namespaceDirectory = "/run/netns"

    fileprivate init(serial: Int, test: String) throws {
        guard geteuid() == 0 else { throw LabFailure("network namespaces need root") }
        try Lab.requireTool("ip", package: "iproute2")
        self.serial = serial
        // Tests make different choices, which do not depend on the order in which the labs start.
        let state = test.utf8.reduce(Lab.seed) { $0 &* 31 &+ UInt64($1) }
        generator = Mutex(SplitMixGenerator(state: state))
        prefix = "\(try Lab.prefix(of: getpid()))-\(serial)"
        directory = "/tmp/\(prefix)"
        logs = LabLogs(directory: directory)
        guard mkdir(directory, 0o700) == 0 else {
            throw LabFailure("cannot make \(directory): \(String(cString: strerror(errno)))")
        }
        if serial == 1 { try Lab.removeLabs(afterExitOf: getpid(), loggingIn: directory) }
    }

    /// Returns the elements in an order that ``seed`` decides.
    func inRandomOrder<Element>(_ elements: [Element]) -> [Element] {
        var random = SplitMixGenerator(state: generator.withLock { $0.next() })
        return elements.shuffled(using: &random)
    }

    /// Returns a number that ``seed`` decides.
    func randomNumber(in range: ClosedRange<Int>) -> Int {
        generator.withLock { Int.random(in: range, using: &$0) }
    }

    /// Creates a machine: a namespace with loopback up.
    func host(_ name: String) async throws -> LabHost {
        let host = LabHost(lab: self, name: name, namespace: "\(prefix)-\(name)")
        try await command(["ip", "netns", "add", host.namespace])
        try await command(["ip", "-n", host.namespace, "link", "set", "lo", "up"])
        return host
    }

    /// Connects two machines with a veth pair. Both ends have the same name.
    func cable(_ name: String, _ first: LabHost, _ second: LabHost) async throws {
        try await first.addVeth(name, peer: name, in: second)
        try await second.ip("link set \(name) up")
    }

    /// Connects machines to a new switch, each through an interface called `name`.
    func lan(_ name: String, _ hosts: [LabHost]) async throws -> LabHost {
        let hub = try await host("switch-\(name)")
        try await hub.ip("link add hub up type bridge")
        for (index, host) in hosts.enumerated() {
            try await host.addVeth(name, peer: "port\(index)", in: hub)
            try await hub.ip("link set port\(index) master hub up")
        }
        return hub
    }

    /// Returns an interface name of at most 15 bytes that is unique across labs, for programs that
    /// use it outside the namespace.
    func unique(_ letter: Character) -> String { "ev\(letter)\(getpid())x\(serial)" }

    /// Writes a file that only root can read, and returns its path.
    func file(_ name: String, _ text: String) throws -> String {
        let path = "\(directory)/\(name)"
        let descriptor = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw LabFailure("cannot write \(path)") }
        defer { close(descriptor) }
        let bytes = Array(text.utf8)
        guard write(descriptor, bytes, bytes.count) == bytes.count else {
            throw LabFailure("cannot write \(path)")
        }
        return path
    }

    @discardableResult
    func command(_ arguments: [String]) async throws -> String {
        try await LabProcess.start(arguments, in: directory).succeed(within: waitLimit)
    }

    /// Returns the binary under test: EDGEVPN_BINARY, or else this package's release build.
    static func binary() throws -> String {
        let chosen = getenv("EDGEVPN_BINARY").map { String(cString: $0) }
        let path = chosen ?? ".build/release/edgevpn-swift"
        guard access(path, X_OK) == 0 else {
            throw LabFailure(
                "\(path) is missing: .scripts/build, or set EDGEVPN_BINARY")
        }
        guard let real = realpath(path, nil) else { throw LabFailure("\(path) has no real path") }
        defer { free(real) }
        return String(cString: real)
    }

    /// Returns the symbol file that `.scripts/dist` writes, or else the binary, which has its symbols.
    static func symbols() throws -> String {
        let binary = try binary()
        return access("\(binary).debug", R_OK) == 0 ? "\(binary).debug" : binary
    }

    /// Returns the binary for a test that uses LD_PRELOAD, which a static binary ignores.
    static func dynamicBinary() throws -> String { try helper("edgevpn-swift") }

    /// Returns the path of a helper that is built next to the test executable.
    static func helper(_ name: String) throws -> String {
        let tests = try FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/exe")
        let path = URL(filePath: tests).deletingLastPathComponent().appending(path: name).path
        guard access(path, X_OK) == 0 else { throw LabFailure("\(path) is missing") }
        return path
    }

    /// Fails the test, rather than skip it, when a program is missing.
    static func requireTool(_ name: String, package: String) throws {
        let path = getenv("PATH").map { String(cString: $0) } ?? LabProcess.path
        let found = path.split(separator: ":").contains { access("\($0)/\(name)", X_OK) == 0 }
        guard found else {
            throw LabFailure("\(name) is missing: apt-get install \(package)")
        }
    }
}

/// One machine of a ``Lab``.
struct LabHost: Sendable {
    let lab: Lab
    let name: String
    let namespace: String

    var namespacePath: String { "\(Lab.namespaceDirectory)/\(namespace)" }

    /// Runs a command and returns its output. Fails the test if the command fails.
    @discardableResult
    func run(_ arguments: [String], within limit: Duration = .seconds(30)) async throws -> String {
        try await spawn(arguments).succeed(within: limit)
    }

    /// Runs a command and returns its exit code and output.
    func attempt(_ arguments: [String], within limit: Duration = .seconds(30)) async throws
        -> (status: Int32, output: String)
    {
        let process = try spawn(arguments)
        let status = try await process.end(within: limit)
        return (status, process.output)
    }

    /// Starts a command in the background. It is killed when the lab is removed.
    func start(_ arguments: [String]) throws -> LabProcess {
        let process = try spawn(arguments)
        lab.logs.add(process, arguments: arguments, on: name)
        return process
    }

    private func spawn(_ arguments: [String]) throws -> LabProcess {
        try LabProcess.start(
            ["ip", "netns", "exec", namespace] + arguments, in: lab.directory)
    }

    /// Runs `ip` in this namespace with space-separated arguments.
    @discardableResult
    func ip(_ words: String) async throws -> String {
        let words = words.split(separator: " ").map(String.init)
        return try await lab.command(["ip", "-n", namespace] + words)
    }

    /// Creates a veth pair, and sets only this machine's end up.
    fileprivate func addVeth(_ name: String, peer: String, in other: LabHost) async throws {
        try await ip("link add \(name) up type veth peer name \(peer) netns \(other.namespace)")
    }

    /// Whether one echo request to `address` is answered within `seconds`. The default suits a poll
    /// and a request that must fail. Pass ``replyLimit`` if this one request must succeed.
    func pings(_ address: String, within seconds: Int = 1) async throws -> Bool {
        try await attempt(["ping", "-n", "-c", "1", "-W", "\(seconds)", address]).status == 0
    }
}

/// Waits for capacity, runs `body` with a new lab, and always cleans up afterward. Each failure
/// prints the lab's logs.
func withLab(_ load: LabLoad = .usual, _ body: (Lab) async throws -> Void) async throws {
    let test: [String] = Test.current?.id.nameComponents ?? []
    let suite: String = test.dropLast().joined(separator: "/")
    let requested: ContinuousClock.Instant = .now
    await LabScheduler.shared.begin(load, in: suite)
    let admitted: ContinuousClock.Instant = .now
    var failure: (any Error)?
    do {
        let lab = try Lab(serial: LabNumbers.next(), test: test.joined(separator: "/"))
        let write: @Sendable (String) -> Void = {
            print("Logs of \(test.joined(separator: "/")) with LAB_SEED=\(Lab.seed):\n\($0)")
            fflush(nil)
        }
        do {
            try await lab.logs.reportFailures(to: write) { try await body(lab) }
        } catch {
            failure = error
        }
        await lab.remove()
    } catch {
        failure = error
    }
    await LabTimes.shared.record(
        test.joined(separator: "/"), load, requested: requested, admitted: admitted,
        extra: LabScheduler.shared.extra)
    await LabScheduler.shared.end(load, in: suite)
    if let failure { throw failure }
}

/// The default timeout. It is generous even for a machine running many labs, because these tests
/// check behavior rather than timing.
let waitLimit: Duration = .seconds(60)

/// The seconds that a program waits for a response that must arrive. They fit into the default
/// limit of a command.
let replyLimit: Int = 20

/// Polls until `condition` holds. Fails the test with `what` after `limit`.
///
/// Most polls start a process, so the default pause grows from 100 to 400 ms during a long wait.
/// Pass `pause` to catch a state that lasts only briefly.
func eventually(
    _ what: String, within limit: Duration = waitLimit,
    every pause: Duration? = nil,
    _ condition: () async throws -> Bool
) async throws {
    let start: ContinuousClock.Instant = .now
    while try await !condition() {
        let elapsed: Duration = .now - start
        guard elapsed < limit else { throw LabFailure("not within \(limit): \(what)") }
        try await Task.sleep(
            for: pause ?? min(max(elapsed / 20, .milliseconds(100)), .milliseconds(400)))
    }
}
