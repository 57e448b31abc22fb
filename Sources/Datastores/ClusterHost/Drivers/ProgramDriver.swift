import ClusterModel
import Configuration
import LinuxIO
import MeshBase
import NetAddress

extension Datastore {
    package static let program: Datastore = {
        var kind = DatastoreKind("program", choice: "exec")
        kind.takesPath = true
        return Datastore(kind: kind) { [kind] setup throws(DatastorePreflightError) in
            try DatastorePreflightError.check(setup.config.clusterKind.path ?? "", for: kind)
        } runner: { setup in
            .program(
                path: setup.config.clusterKind.path ?? "",
                interface: setup.config.interfaceName ?? "")
        }
    }()
}

extension DatastoreRunner {
    package static func program(path: String, interface: String) -> DatastoreRunner {
        DatastoreRunner {
            ProgramDriver(
                path: path, interface: interface, directory: $0.directory + "/data", interrupt: $1)
        }
    }
}

/// Runs an operator's program as the datastore (`--cluster exec:PATH`).
///
/// The program is called as `PATH VERB NAME=VALUE ...` with empty stdin, no secrets in its
/// arguments and only PATH in its environment. Every verb except `run` times out after a minute.
/// The result is the exit code, stdout and, on failure, the last line of stderr.
/// docs/development/datastore-drivers.md lists the verbs.
package final class ProgramDriver: TokenDriver {
    private let path: String
    private let interface: String
    /// The program's data directory, with mode 0700.
    private let directory: String
    private let interrupt: Int32

    /// Milliseconds.
    private static let limit = 60_000
    /// EX_TEMPFAIL from sysexits.h: try again later.
    private static let temporaryFailure = 75

    init(path: String, interface: String, directory: String, interrupt: Int32) {
        self.path = path
        self.interface = interface
        self.directory = directory
        self.interrupt = interrupt
    }

    var name: String { String(path.split(separator: "/").last ?? "datastore") }
    let kind = "exec/1"
    let joinLock: any ServerJoinLock = LocalJoinLock()

    func holdsData() throws(HostFailure) -> Bool {
        guard fileExists(directory) else { return false }
        switch try answer("state", nil) {
        case "none": return false
        case "data": return true
        default: throw HostFailure("\(name) state: expected `none` or `data`")
        }
    }

    func authority(_ record: HostRecord?) throws(HostFailure) -> [UInt8] {
        Array(try answer("authority", record).utf8)
    }

    func prepareBootstrap(_ record: HostRecord, _ identity: HostIdentity) throws(HostFailure) {
        try makeDirectory(directory)
        try answer("found", record)
    }

    func settle(_ record: HostRecord) throws(HostFailure) {
        try answer("settle", record)
    }

    func command(_ record: HostRecord) throws(HostFailure) -> [String] {
        [path, "run"] + words(record)
    }

    func checkReadiness(_ record: HostRecord) throws(HostFailure) {
        try answer("ready", record)
    }

    func nodes(_ record: HostRecord) throws(HostFailure) -> [DatastoreNode] {
        guard let nodes = ProgramDriver.nodes(inList: try answer("nodes", record)) else {
            throw HostFailure("\(name) nodes: malformed line in the output")
        }
        return nodes
    }

    func grant(
        _ record: HostRecord, to joiner: HostIdentity, role: DatastoreRole
    ) throws(HostFailure) -> [UInt8]? {
        let result = call(
            "grant", record,
            [
                "joiner=\(joiner.name)", "joiner_ipv4=\(joiner.ipv4)",
                "joiner_role=\(role == .server ? "server" : "agent")",
            ])
        if result.status == ProgramDriver.temporaryFailure { return nil }
        let secret = Array(try output(of: result, "grant").utf8)
        guard (1...DatastoreGrant.secretLimit).contains(secret.count) else {
            throw HostFailure("\(name) grant: the output is empty or too long")
        }
        return secret
    }

    func prepareJoin(_ record: HostRecord, secret: [UInt8]) throws(HostFailure) {
        try makeDirectory(directory)
        let file = directory + ".grant"
        try writeFile(file, secret)
        defer { removeFile(file) }
        try answer("join", record, ["grant=\(file)"])
    }

    func remove(_ node: DatastoreNode, _ record: HostRecord) throws(HostFailure) {
        try answer(
            "remove", record,
            ["id=\(String(node.id, radix: 16))", "node=\(node.name)"]
                + (node.ipv4.map { ["node_ipv4=\($0)"] } ?? []))
    }

    func setDataAside(_ record: HostRecord?, generation: UInt32) throws(HostFailure) {
        guard fileExists(directory) else { return }
        try answer("aside", record, ["generation=\(generation)"])
    }

    /// Parses one line per machine, `ID NAME IPV4 server|agent voter|learner|- ready|down`, with
    /// the ID in hex. Returns `nil` if any line is malformed.
    package static func nodes(inList text: String) -> [DatastoreNode]? {
        var nodes: [DatastoreNode] = []
        for line in text.split(separator: "\n") {
            let words = line.split(separator: " ")
            guard words.count == 6, nodes.count < MembershipPlan.nodeLimit,
                let id = UInt64(words[0], radix: 16), let address = IPAddress(String(words[2])),
                ["server", "agent"].contains(words[3]),
                ["voter", "learner", "-"].contains(words[4]), ["ready", "down"].contains(words[5])
            else { return nil }
            let isServer = words[3] == "server"
            nodes.append(
                DatastoreNode(
                    id: id, name: String(words[1].prefix(253)),
                    ipv4: address.isIPv4 ? address : nil, isServer: isServer,
                    isVoter: isServer && words[4] == "voter", isReady: words[5] == "ready"))
        }
        return nodes
    }

    // MARK: - Calls

    @discardableResult
    private func answer(_ verb: String, _ record: HostRecord?, _ more: [String] = [])
        throws(HostFailure) -> String
    {
        try output(of: call(verb, record, more), verb)
    }

    /// Returns the command's stdout without the trailing newline.
    private func output(of result: CommandOutput, _ verb: String) throws(HostFailure) -> String {
        let output = try result.require("\(name) \(verb)")
        return output.hasSuffix("\n") ? String(output.dropLast()) : output
    }

    private func call(_ verb: String, _ record: HostRecord?, _ more: [String]) -> CommandOutput {
        let own = record.map { words($0) } ?? ["directory=\(directory)"]
        return runCommand(
            [path, verb] + own + more, limit: ProgramDriver.limit, interrupt: interrupt)
    }

    private func words(_ record: HostRecord) -> [String] {
        [
            "directory=\(directory)", "role=\(record.role == .server ? "server" : "agent")",
            "name=\(record.name)", "ipv4=\(record.address)", "ipv6=\(record.ipv6)",
            "dns=\(record.dnsName)", "interface=\(interface)",
            "servers=\(record.endpoints.map { "\($0)" }.joined(separator: ","))",
        ]
    }
}
