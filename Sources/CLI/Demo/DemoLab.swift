import Configuration
import Glibc
import LinuxIO
import NetAddress
import ProcessSupport
import Storage

// The bridge and each node have their own network namespace:
//
//      evd<pid>n1          evd<pid>n2          evd<pid>n3
//        eth0                eth0                eth0          172.31.77.<n>/24
//          |                   |                   |
//     +----+-------------------+-------------------+----+
//     | evd<pid>lan            br0                      |
//     +-------------------------------------------------+
//
// None of this is visible on the host, except for a kept demo's link to the first node. Each lab has
// a lock file in /run/edgevpn-demo, held while its demo runs, so that the next demo can clean up
// after a killed one.

/// The namespaces, processes and files of one demo.
struct DemoLab: Sendable {
    /// The prefix of all names.
    let tag: String
    /// Holds the state of the nodes; on a real disk when there is one.
    let directory: String
    let isDurable: Bool
    let nodes: [DemoNode]
    let environment: [String: String]
    /// The descriptor of the lock file.
    private let note: Int32

    static let notes = "/run/edgevpn-demo"
    private var lan: String { "\(tag)lan" }
    private var log: String { "\(directory)/tool.log" }

    /// Chooses the names and creates the directory, but no namespaces yet.
    init(count: Int) throws(CommandFailure) {
        let pid = getpid()
        tag = "evd\(pid)"
        environment = ProcessInput.current.environment.filter { !$0.key.hasPrefix("EDGEVPN") }
        mkdir(DemoLab.notes, 0o700)
        let path = "\(DemoLab.notes)/\(tag)"
        note = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
        guard note >= 0, flock(note, LOCK_EX | LOCK_NB) == 0 else {
            throw .operating("cannot create \(path)", fix: "check that /run is writable")
        }
        (directory, isDurable) = try DemoLab.makeDirectory(environment["TMPDIR"])
        writeLine(directory, to: note)
        let base = directory
        let prefix = tag
        nodes = (1...count).map { DemoNode(number: $0, tag: prefix, base: base) }
    }

    /// Prefers a persistent disk, because a node on tmpfs or overlayfs must not vote.
    private static func makeDirectory(_ preferred: String?) throws(CommandFailure)
        -> (path: String, isDurable: Bool)
    {
        let locations = [preferred, "/var/tmp", "/tmp", "/var/lib", "/root"].compactMap { $0 }
        let durable = locations.first { (try? LinuxFileSystem().isDurable(at: $0)) == true }
        let location = durable ?? "/tmp"
        var template = Array("\(location)/edgevpn-demo-XXXXXX".utf8CString)
        guard mkdtemp(&template) != nil else {
            throw .operating("cannot create a directory in \(location)", fix: "set TMPDIR")
        }
        let bytes = template.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }
        return (String(decoding: bytes, as: UTF8.self), durable != nil)
    }

    /// Creates the namespaces and the links between them.
    func build() throws(CommandFailure) {
        try ip("netns", "add", lan)
        // Snooping would block multicast until the bridge has learned the listeners.
        try ip("-n", lan, "link", "add", "br0", "type", "bridge", "mcast_snooping", "0")
        try ip("-n", lan, "link", "set", "br0", "up")
        for node in nodes {
            try ip("netns", "add", node.namespace)
            let port = "p\(node.number)"
            try ip(
                "-n", node.namespace, "link", "add", "eth0", "type", "veth", "peer", "name", port,
                "netns", lan)
            try ip("-n", lan, "link", "set", port, "master", "br0", "up")
            try ip("-n", node.namespace, "link", "set", "lo", "up")
            try ip("-n", node.namespace, "address", "add", "\(node.underlay)/24", "dev", "eth0")
            try ip("-n", node.namespace, "link", "set", "eth0", "up")
            mkdir(node.directory, 0o700)
        }
    }

    /// Links the host to `node`, for a browser. The link disappears with the node's namespace.
    ///
    /// - Returns: the node's address on the link.
    func connectHost(to node: DemoNode) throws(CommandFailure) -> String {
        // Each demo has its own /30 in the benchmarking range (RFC 2544).
        let subnet = getpid() % 16_384
        let address = { (host: Int32) in "198.19.\(subnet / 64).\(subnet % 64 * 4 + host)" }
        try ip("link", "add", tag, "type", "veth", "peer", "name", "host0", "netns", node.namespace)
        try ip("address", "add", "\(address(1))/30", "dev", tag)
        try ip("link", "set", tag, "up")
        try ip("-n", node.namespace, "address", "add", "\(address(2))/30", "dev", "host0")
        try ip("-n", node.namespace, "link", "set", "host0", "up")
        return address(2)
    }

    private func ip(_ arguments: String...) throws(CommandFailure) {
        _ = try output(of: ["ip"] + arguments, log: log, environment: environment)
    }

    /// Starts a command in the namespace of `node`.
    func start(_ arguments: [String], in node: DemoNode, log: String?) throws(CommandFailure)
        -> ChildProcess
    {
        try startDemoProcess(
            ["ip", "netns", "exec", node.namespace] + arguments, log: log,
            environment: environment)
    }

    /// Runs a command to completion in the namespace of `node`.
    func run(_ arguments: [String], in node: DemoNode, variables: [String: String] = [:])
        throws(CommandFailure) -> String
    {
        try output(
            of: ["ip", "netns", "exec", node.namespace] + arguments,
            log: "\(node.directory)/tool.log",
            environment: environment.merging(variables) { $1 })
    }

    /// Marks the lab to be kept after this process exits.
    func keep() {
        writeLine("kept", to: note)
    }

    /// Stops the lab's processes and removes everything. Safe to call at any point.
    func remove() {
        DemoLab.remove(tag: tag, directory: directory)
    }

    // MARK: - Cleanup

    /// Removes the labs of killed demos and, with `alsoKept`, those of kept demos. Returns their
    /// number.
    @discardableResult
    static func removeLeftovers(alsoKept: Bool) -> Int {
        var count = 0
        for tag in SystemFile.names(in: notes).sorted() where tag.hasPrefix("evd") {
            let path = "\(notes)/\(tag)"
            let descriptor = open(path, O_RDWR | O_CLOEXEC)
            guard descriptor >= 0 else { continue }
            defer { close(descriptor) }
            guard flock(descriptor, LOCK_EX | LOCK_NB) == 0 else { continue }
            let text = fileText(path, limit: 4_096) ?? ""
            let lines = text.split(separator: "\n").map(String.init)
            if lines.contains("kept"), !alsoKept { continue }
            remove(tag: tag, directory: lines.first)
            count += 1
        }
        return count
    }

    private static func remove(tag: String, directory: String?) {
        let namespaces = SystemFile.names(in: "/run/netns").sorted().filter {
            $0 == "\(tag)lan" || $0.hasPrefix("\(tag)n")
        }
        let environment = ProcessInput.current.environment
        let log = "\(notes)/\(tag).log"
        let processes = {
            namespaces.flatMap { namespace -> [pid_t] in
                let text = try? output(
                    of: ["ip", "netns", "pids", namespace], log: log, environment: environment)
                return (text ?? "").split(separator: "\n").compactMap { pid_t($0) }
            }
        }
        for pid in processes() { kill(pid, SIGTERM) }
        for _ in 0..<30 where !processes().isEmpty {
            usleep(100_000)
            while waitpid(-1, nil, WNOHANG) > 0 {}
        }
        for pid in processes() { kill(pid, SIGKILL) }
        for namespace in namespaces {
            _ = try? output(
                of: ["ip", "netns", "delete", namespace], log: log, environment: environment)
        }
        if let directory, directory.contains("/edgevpn-demo-") {
            _ = try? output(of: ["rm", "-rf", directory], log: log, environment: environment)
        }
        unlink("\(notes)/\(tag)")
        unlink(log)
    }
}

/// One node of the lab.
struct DemoNode: Hashable, Sendable {
    let number: Int
    let namespace: String
    let directory: String
    /// The underlay address.
    let underlay: String

    init(number: Int, tag: String, base: String) {
        self.number = number
        namespace = "\(tag)n\(number)"
        directory = "\(base)/n\(number)"
        underlay = "172.31.77.\(number)"
    }

    var hostname: String { "node-\(number)" }
    var state: String { "\(directory)/state" }
    var log: String { "\(directory)/node.log" }
    var logLines: [Substring] { fileText(log, limit: 1 << 20)?.split(separator: "\n") ?? [] }
    var api: APIAddress { .unix(path: "\(directory)/api.sock") }
}
