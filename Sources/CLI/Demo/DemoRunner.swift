import ClusterModel
import Glibc
import HTTPAPI
import LinuxIO
import MeshBase
import Operations
import ProcessSupport

/// The demo's results, for JSON output.
package struct DemoReport: Codable {
    struct Node: Codable {
        var hostname: String
        var id: String?
        var ipv4: String?
        var ipv6: String?
        var role: String?
    }

    var success: Bool
    var seconds: Double
    var steps: [DemoStep]
    var nodes: [Node]
}

/// Why a step failed.
struct StepFailure: Error, CustomStringConvertible {
    var description: String

    init(_ description: String) {
        self.description = description
    }

    static func system(_ operation: String) -> StepFailure {
        StepFailure("\(operation): \(String(cString: strerror(errno)))")
    }
}

/// Runs the demo's steps in order. They are implemented in DemoRunner+Mesh.swift and
/// DemoRunner+Cluster.swift.
struct DemoRunner {
    typealias Step = (name: String, run: (inout DemoRunner) async throws -> String)

    let lab: DemoLab
    let cluster: DatastoreKind
    /// How many of the nodes become servers of the datastore.
    let servers: Int
    var screen: DemoScreen
    var children: [ChildProcess] = []
    /// The latest status of each node.
    var statuses: [StatusModel?]
    private(set) var current = 0
    private let began = SystemClock.boot()
    /// When the last node was started.
    var started: BootInstant?
    private var success = false

    init(count: Int, cluster: DatastoreKind, silent: Bool) throws(CommandFailure) {
        lab = try DemoLab(count: count)
        self.cluster = cluster
        servers = count >= 3 ? 3 : 1
        statuses = Array(repeating: nil, count: count)
        screen = DemoScreen(
            DemoRunner.steps(count: count, cluster: cluster).map(\.name), silent: silent)
    }

    private static func steps(count: Int, cluster: DatastoreKind) -> [Step] {
        var steps: [Step] = [
            ("create namespaces and a token", { try await $0.prepare() }),
            ("start the nodes", { try await $0.startNodes() }),
            ("assign addresses", { try await $0.claimAddresses() }),
        ]
        if count > 1 {
            steps += [
                ("discover peers", { try await $0.findPeers() }),
                ("ping through the tunnels", { try await $0.pingAllPairs() }),
            ]
        }
        steps.append(("resolve hostnames", { try await $0.resolveNames() }))
        steps.append(("replicate a ledger entry", { try await $0.shareEntry() }))
        if cluster == .etcd {
            steps += [
                ("elect one founder", { try await $0.watchBootstrap() }),
                ("join the etcd cluster", { try await $0.watchMembers() }),
                ("replicate an etcd key", { try await $0.shareValue() }),
            ]
        }
        if count > 1 { steps.append(("measure throughput", { try await $0.measure() })) }
        return steps
    }

    /// Runs the steps until one fails or a signal arrives. Returns whether all passed.
    mutating func run() async -> Bool {
        let steps = DemoRunner.steps(count: lab.nodes.count, cluster: cluster)
        for (index, step) in steps.enumerated() {
            current = index
            screen.begin(index)
            do {
                let detail = try await step.run(&self)
                screen.end(index, .held, detail, sinceStart: sinceStart)
            } catch {
                screen.end(index, .failed, describe(error), sinceStart: sinceStart)
                for later in steps.indices.dropFirst(index + 1) {
                    screen.end(later, .skipped, "", sinceStart: nil)
                }
                return false
            }
        }
        success = true
        return true
    }

    private func describe(_ error: any Error) -> String {
        if let signal = Interruption.signal { return "stopped by signal \(signal)" }
        return "\(error)"
    }

    private var sinceStart: Double? {
        started.map { (SystemClock.boot() - $0).inSeconds }
    }

    /// Retries `check` ten times per second until it succeeds, and displays the nodes meanwhile.
    ///
    /// - Parameter check: returns the result, or throws a ``StepFailure`` that describes what is
    ///   missing.
    mutating func wait(
        upTo limit: Duration, _ check: (inout DemoRunner) async throws -> String
    ) async throws -> String {
        let end = SystemClock.boot() + limit
        while true {
            do {
                return try await check(&self)
            } catch let failure as StepFailure {
                screen.progress(current, failure.description, nodes: nodeLines)
                if SystemClock.boot() >= end {
                    throw StepFailure("after \(rounded(limit.inSeconds, 0)) s: \(failure)")
                }
            }
            try await pause()
        }
    }

    /// Sleeps for 100 ms. Throws if a signal has arrived or a node has exited.
    func pause() async throws {
        if Interruption.signal != nil { throw CancellationError() }
        for (node, child) in zip(lab.nodes, children) {
            guard let code = child.poll() else { continue }
            let last = node.logLines.last ?? "its log is empty"
            throw StepFailure("\(node.hostname) exited with status \(code): \(last)")
        }
        try await Task.sleep(for: .milliseconds(100))
    }

    /// Fetches every node's status, and clears that of an unreachable node.
    mutating func refresh() async {
        for (index, node) in lab.nodes.enumerated() {
            statuses[index] = try? await APIClient(node.api, timeout: .seconds(2)).ask(ShowStatus())
        }
    }

    var nodeLines: [String] {
        let rows = zip(lab.nodes, statuses).map { node, status -> [String] in
            guard let status else { return [node.hostname, "-", "-", "-", "-"] }
            let handshakes = status.peers.count { $0.lastHandshakeSeconds != nil }
            return [
                node.hostname, status.node.ipv4 ?? "-",
                "\(status.peers.count { $0.state == .alive })", "\(handshakes)",
                status.cluster.phase.rawValue
                    + (status.cluster.phase == .none
                        ? "" : status.cluster.role.map { " (\($0))" } ?? ""),
            ]
        }
        return table(["NODE", "IPV4", "ALIVE", "HANDSHAKES", "CLUSTER"], rows)
            .split(separator: "\n").map(String.init)
    }

    // MARK: - Results

    var report: DemoReport {
        DemoReport(
            success: success, seconds: (SystemClock.boot() - began).inSeconds,
            steps: screen.steps,
            nodes: zip(lab.nodes, statuses).map { node, status in
                DemoReport.Node(
                    hostname: node.hostname, id: status?.node.id, ipv4: status?.node.ipv4,
                    ipv6: status?.node.ipv6, role: status?.cluster.role)
            })
    }

    var summary: String {
        let held = screen.steps.count { $0.outcome == .held }
        let total = rounded((SystemClock.boot() - began).inSeconds, 1)
        let count = screen.steps.count
        let verdict =
            success
            ? "Demo passed: \(counted(lab.nodes.count, "node")), \(held) of \(count) steps"
            : "Demo FAILED: \(held) of \(count) steps passed"
        return "\n\(verdict), \(total) s in total."
    }

    /// Instructions for inspecting a demo that was run with `--keep`.
    func directions() async -> String {
        let node = lab.nodes[0]
        let page: String
        do {
            let listen = "\(try lab.connectHost(to: node)):8080"
            let login = try await APIClient(node.api).ask(CreateLogin(listen: listen))
            page = """
                Open the web page of \(node.hostname) within \(login.expiresInSeconds / 60) minutes:
                  \(login.url)
                To get another login URL:
                  edgevpn-swift ui --api \(node.api) --listen \(listen)
                """
        } catch {
            page = "The web page is not available: \(error)"
        }
        return """

            The nodes are still running. \(page)
            To inspect the nodes:
              edgevpn-swift peers --api \(node.api)
              ip netns exec \(node.namespace) ip address
            To remove them:
              edgevpn-swift demo --clean
            """
    }

    /// Returns the last lines of each node's log, for a failed run.
    func logs() -> String {
        lab.nodes.map { node in
            let tail = node.logLines.suffix(15).joined(separator: "\n")
            return "\n--- \(node.hostname), last log lines\n\(tail)"
        }.joined(separator: "\n")
    }
}
