import Foundation

/// Two network namespaces connected by a veth pair:
///
///     [NAME-a 192.168.211.1] ---- veth, MTU 1500 ---- [NAME-b 192.168.211.2]
///
/// Each candidate runs a tunnel over it. The iperf3 server always runs in b.
final class Lab {
    let name: String
    let directory: String
    /// The CPU that everything is pinned to, or `nil` for no pinning. On one CPU, throughput is the
    /// inverse of the total work per bit, which is more repeatable than with free scheduling.
    let processor: Int?
    /// The path of benchmark-tools.
    let tools: String
    private var running: [Process] = []
    private var daemons: [Int32] = []
    private var spaces: [String] = []

    /// An open port in b that is never read.
    static let discardPort = 7302

    /// Creates a lab without namespaces. Labs that exist at the same time need different suffixes.
    init(suffix: String, processor: Int? = nil, tools: String = "") throws {
        name = "bench\(ProcessInfo.processInfo.processIdentifier)\(suffix)"
        self.processor = processor
        self.tools = tools
        directory = NSTemporaryDirectory() + "/" + name
        try FileManager.default.createDirectory(
            atPath: directory, withIntermediateDirectories: true,
            attributes: [.posixPermissions: 0o700])
    }

    convenience init(processor: Int?, tools: String) throws {
        try self.init(suffix: "", processor: processor, tools: tools)
        try addPair()
    }

    /// Adds the namespaces a and b, and their servers.
    func addPair() throws {
        for side in Side.allCases { try addNamespace(side.rawValue) }
        try wire("a", Side.a.outer, "b", Side.b.outer)
        _ = try start(inside(.b, ["iperf3", "-s"]), log: "iperf3")
        _ = try start(inside(.b, [tools, "discard", "\(Lab.discardPort)"]), log: "discard")
    }

    func addNamespace(_ letter: String) throws {
        spaces.append(space(letter))
        try execute(["ip", "netns", "add", space(letter)])
        try execute(["ip", "-n", space(letter), "link", "set", "lo", "up"])
    }

    /// Connects two namespaces by a veth pair, each end named after the namespace at the other.
    func wire(_ first: String, _ firstAddress: String, _ second: String, _ secondAddress: String)
        throws
    {
        try execute([
            "ip", "link", "add", "to-\(second)", "netns", space(first), "type", "veth", "peer",
            "name", "to-\(first)", "netns", space(second),
        ])
        for (own, address, device) in [
            (first, firstAddress, "to-\(second)"), (second, secondAddress, "to-\(first)"),
        ] {
            let prefix = ["ip", "-n", space(own)]
            try execute(prefix + ["address", "add", "\(address)/24", "dev", device])
            try execute(prefix + ["link", "set", device, "up"])
        }
    }

    func space(_ letter: String) -> String { "\(name)-\(letter)" }

    func space(_ side: Side) -> String { space(side.rawValue) }

    /// Returns the command line that runs `words` in a namespace, on the chosen CPU.
    func inside(_ letter: String, _ words: [String], on other: Int? = nil) -> [String] {
        let pinned = (other ?? processor).map { ["taskset", "-c", "\($0)"] } ?? []
        return ["ip", "netns", "exec", space(letter)] + pinned + words
    }

    func inside(_ side: Side, _ words: [String]) -> [String] { inside(side.rawValue, words) }

    func ip(_ letter: String, _ words: String) throws {
        try execute(["ip", "-n", space(letter)] + words.components(separatedBy: " "))
    }

    func ip(_ side: Side, _ words: String) throws { try ip(side.rawValue, words) }

    /// Starts a background process and returns its PID.
    func start(_ words: [String], log: String, environment: [String: String] = [:]) throws -> Int32
    {
        let process = try launch(words, log: "\(directory)/\(log).log", environment: environment)
        running.append(process)
        return process.processIdentifier
    }

    /// Starts a program that daemonizes and writes a PID file. (Foundation loses track of processes
    /// that close their inherited descriptors.)
    func startDaemon(_ words: [String], log: String, file: String) throws -> Int32 {
        try launch(words, log: "\(directory)/\(log).log").waitUntilExit()
        for _ in 0..<50 {
            if let process = Int32(Machine.text(file).firstLine.split(separator: " ").first ?? "") {
                daemons.append(process)
                return process
            }
            Thread.sleep(forTimeInterval: 0.1)
        }
        throw Failure("\(file) does not appear\n" + logs())
    }

    /// Stops one background process and waits until it has exited.
    func stop(_ identifier: Int32) {
        for process in running where process.processIdentifier == identifier && process.isRunning {
            process.terminate()
            process.waitUntilExit()
        }
    }

    /// Stops the lab's processes and deletes its namespaces and files.
    func remove() {
        for process in running.reversed() where process.isRunning { process.terminate() }
        // An etcd member that has lost its peers can ignore the signal.
        let end = Date() + 10
        for process in running {
            while process.isRunning, Date() < end { Thread.sleep(forTimeInterval: 0.05) }
            if process.isRunning { kill(process.processIdentifier, SIGKILL) }
            process.waitUntilExit()
        }
        for process in daemons { kill(process, SIGTERM) }
        // A datastore outlives the node that started it.
        let script = #"ip netns pids "$0" | xargs -r kill -KILL; ip netns delete "$0""#
        for space in spaces { _ = try? execute(["sh", "-c", script, space]) }
        try? FileManager.default.removeItem(atPath: directory)
    }
}

enum Side: String, CaseIterable {
    case a, b

    var number: Int { self == .a ? 1 : 2 }
    var other: Side { self == .a ? .b : .a }
    var outer: String { "192.168.211.\(number)" }
}
