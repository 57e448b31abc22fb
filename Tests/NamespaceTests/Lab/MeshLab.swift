import Foundation
import Prerequisites
import Testing

/// All tests with full nodes. ``LabScheduler`` limits how many run at a time.
@Suite("Mesh", .needsLab)
enum MeshTests {}

/// A mesh under test: one token, and machines with a node each.
final class MeshLab: Sendable {
    let lab: Lab
    let token: String

    fileprivate init(lab: Lab, policy: [String]) async throws {
        self.lab = lab
        token = try await MeshLab.newToken(lab, policy: policy)
    }

    /// The token of a new mesh called `lab`.
    static func newToken(_ lab: Lab, policy: [String] = ["--no-bootstrap"]) async throws -> String {
        let command =
            [
                try Lab.binary(), "token", "new", "--name", "lab", "--dht", "off", "--cidr",
                "10.1.0.0/16",
            ] + policy
        let output = try await LabProcess.start(command, in: lab.directory).succeed(
            within: .seconds(20))
        let lines = output.split(separator: "\n")
        return String(try #require(lines.first { $0.hasPrefix("evpn1") }))
    }

    /// Creates a machine without a network connection.
    func machine(_ name: String, token other: String? = nil) async throws -> MeshMachine {
        MeshMachine(
            host: try await lab.host(name),
            tokenPath: try lab.file("token-\(name)", "\(other ?? token)\n"))
    }

    /// Creates machines on one switch, with addresses from 192.168.60.1 on `lan0`.
    func lan(_ names: [String]) async throws -> [MeshMachine] {
        var machines: [MeshMachine] = []
        for name in names { machines.append(try await machine(name)) }
        try await connect(machines)
        return machines
    }

    /// - Returns: the switch, whose `port0` leads to the first machine.
    @discardableResult
    func connect(_ machines: [MeshMachine]) async throws -> LabHost {
        let hub = try await lab.lan("lan0", machines.map(\.host))
        for (index, machine) in machines.enumerated() {
            try await machine.host.ip("addr add 192.168.60.\(index + 1)/24 dev lan0")
        }
        return hub
    }
}

/// Runs `body` with a fresh mesh and removes everything afterwards.
func withMesh(
    _ load: LabLoad = .usual, policy: [String] = ["--no-bootstrap"],
    _ body: (MeshLab) async throws -> Void
) async throws {
    try await withLab(load) { lab in
        let mesh = try await MeshLab(lab: lab, policy: policy)
        try await body(mesh)
    }
}

/// One machine of a mesh; its node runs between ``start(_:)`` and a signal.
struct MeshMachine: Sendable {
    let host: LabHost
    let tokenPath: String

    var name: String { host.name }
    var directory: String { host.lab.directory }
    var state: String { "\(directory)/state-\(name)" }
    var socket: String { "\(directory)/\(name).sock" }
    var api: String { "unix:\(socket)" }

    /// The default `up` command. Options that a test appends override it.
    var upCommand: [String] {
        get throws { try plainCommand + ["--dns-integration", "off"] }
    }

    /// The `up` command with the default DNS integration, for machines with a private /etc and
    /// /run.
    var plainCommand: [String] {
        get throws {
            [
                try Lab.binary(), "up", "--token-file", tokenPath, "--state-dir", state,
                "--hostname", name, "--api", api, "--dht", "off",
            ]
        }
    }

    /// Starts the node and does not wait for it.
    func start(_ options: [String] = []) throws -> LabProcess {
        try host.start(try upCommand + options)
    }

    /// Starts the node and waits until its API responds.
    func up(_ options: [String] = []) async throws -> LabProcess {
        let process = try start(options)
        try await answers(process)
        return process
    }

    /// Waits until the node's API responds. Fails immediately if the node exits first.
    func answers(_ process: LabProcess) async throws {
        try await eventually("\(name) answers") {
            if let code = process.exitCode {
                throw LabFailure("\(name) ended with exit code \(code)")
            }
            return try await nodeStatus(at: socket) as MeshStatus? != nil
        }
    }

    /// Runs a command that talks to the node.
    func ask(_ words: [String]) async throws -> (status: Int32, output: String) {
        try await host.attempt([try Lab.binary()] + words + ["--api", api])
    }

    func status() async throws -> MeshStatus {
        if let status: MeshStatus = try await nodeStatus(at: socket, within: waitLimit) {
            return status
        }
        throw LabFailure("no status of \(name): \(try await ask(["status"]).output)")
    }

    /// The state of the peer called `peer` as this node sees it.
    func state(of peer: String) async throws -> String? {
        try await status().peers.first { $0.hostname == peer }?.state
    }

    /// Waits until this node sees `peer` in `state`.
    func waitForPeer(
        _ peer: MeshMachine, _ state: String, within limit: Duration = waitLimit
    ) async throws {
        try await eventually("\(name) sees \(peer.name) as \(state)", within: limit) {
            try await self.state(of: peer.name) == state
        }
    }

    /// Queries the DNS server at the mesh address `server`. Returns the response code and the
    /// record data. Lower `tries`, which take two seconds each, if no response is expected.
    func resolve(_ name: String, _ type: String, at server: String, tries: Int = 10) async throws
        -> (code: String, data: [String])
    {
        let answer = try await host.attempt([
            "dig", "+time=2", "+tries=\(tries)", "+noall", "+comments", "+answer", "@\(server)",
            name,
            type,
        ])
        let words = answer.output.split(whereSeparator: { " ,\n".contains($0) }).map(String.init)
        let code = words.firstIndex(of: "status:").map { words[$0 + 1] } ?? "none"
        let data = answer.output.split(separator: "\n").filter { !$0.hasPrefix(";") }
            .compactMap { $0.split(whereSeparator: \.isWhitespace).last.map(String.init) }
        return (code, data)
    }

    /// Waits until each mesh address of `peer` responds to ping through the interface.
    func reaches(_ peer: MeshMachine, within limit: Duration = waitLimit) async throws {
        let node = try await peer.status().node
        for address in [node.ipv4, node.ipv6].compactMap({ $0 }) {
            try await eventually("\(name) reaches \(peer.name) at \(address)", within: limit) {
                try await host.pings(address)
            }
        }
    }

    /// Returns the content and mode of every file in the state directory, or `nil` if it does not
    /// exist.
    ///
    /// The lock file is excluded, since any process that tries the lock writes its PID there.
    func snapshot() throws -> [String: StateFile]? {
        let files = FileManager.default
        guard files.fileExists(atPath: state) else { return nil }
        var result: [String: StateFile] = [:]
        for name in try files.subpathsOfDirectory(atPath: state) where name != "lock" {
            let path = "\(state)/\(name)"
            let attributes = try files.attributesOfItem(atPath: path)
            result[name] = StateFile(
                content: files.contents(atPath: path),
                mode: attributes[.posixPermissions] as? Int ?? -1)
        }
        return result
    }
}

struct StateFile: Equatable {
    var content: Data?
    var mode: Int
}

/// The parts of `status --json` that tests read.
struct MeshStatus: Decodable, Sendable {
    struct Node: Decodable, Equatable, Sendable {
        var id: String
        var hostname: String
        var ipv4: String?
        var ipv6: String?
        var port: Int?
        var mapped: String?
        var mappedBy: String?
        var nat: String?
        var observed: [String]?

        /// A copy without the fields that depend on peers' observations.
        var own: Node {
            var own = self
            own.nat = nil
            own.observed = nil
            return own
        }
    }

    struct Peer: Decodable, Sendable {
        var id: String
        var hostname: String?
        var ipv4: String?
        var ipv6: String?
        var state: String
        var endpoint: String?
        var path: String?
        var pathReason: String?
        var suite: String?
        var refusesJoined: Bool?
        var via: String?
        var relay: String?
        var candidates: [String]?
        var rxBytes: Int?
    }

    struct DHT: Decodable, Sendable {
        var mode: String
        var nodesIPv4: Int
        var nodesIPv6: Int
        var reachable: Bool
        var observedIPv4: String?
        var observedIPv6: String?
        var storedItems: Int
        var storedPeers: Int
    }

    var node: Node
    var peers: [Peer]
    var dht: DHT?
    var drops: [String: Int]?
}

// MARK: - Measuring

/// Prints the median and range of `durations`. The figures are informational and never asserted.
func report(_ what: String, _ durations: [Duration]) {
    let sorted = durations.sorted()
    guard let least = sorted.first, let most = sorted.last else { return }
    let median = sorted[sorted.count / 2]
    let figures = [median, least, most].map { "\($0 / .milliseconds(1))".prefix { $0 != "." } }
    print(
        "measured: \(what): median \(figures[0]) ms, \(figures[1]) to \(figures[2]) ms, "
            + "\(sorted.count) runs")
}
