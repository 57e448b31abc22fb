import CProcess
import ClusterModel
import Glibc
import LinuxIO
import MeshBase

/// A private directory in which etcd's programs work on data that no client or peer can reach.
struct EtcdWorkspace: Sendable {
    let directory: String
    private let etcd: String
    private let etcdctl: String
    /// `etcdutl` where it is installed: 3.5 introduced it, and 3.6 removed the command from `etcdctl`.
    private let restoreProgram: String

    /// Milliseconds; enough for etcd's largest default database, 2 GiB, on an SD card.
    private static let limit = 900_000
    /// etcd takes the path of a Unix socket in the form `host:port`, relative to its working directory.
    private static let clientURL = "unix://client:0"
    private static let peerURL = "unix://peer:0"

    /// Locates the programs and creates nothing.
    init(directory: String, locate: (String) -> String?) throws(HostFailure) {
        guard let etcd = locate("etcd"), let etcdctl = locate("etcdctl") else {
            throw HostFailure("a restore needs etcd and etcdctl; install them")
        }
        let etcdutl = locate("etcdutl")
        if etcdutl == nil {
            let output = runCommand([etcdctl, "version"], limit: 10_000).output
            if let version = EtcdVersion(output: output), (version.major, version.minor) >= (3, 6) {
                throw HostFailure("etcd \(version.text) needs etcdutl for a restore; install it")
            }
        }
        self.directory = directory
        self.etcd = etcd
        self.etcdctl = etcdctl
        restoreProgram = etcdutl ?? etcdctl
    }

    /// etcd's data directory.
    var data: String { directory + "/data" }

    /// Creates ``data`` from a snapshot, as a new cluster whose only member is `member`. The IDs of
    /// the cluster and the member differ from all earlier ones.
    func restore(_ snapshot: String, as member: HostRecord) throws(HostFailure) {
        let peer = EtcdPlan.peerURL(member.address)
        let command = [
            restoreProgram, "snapshot", "restore", snapshot, "--data-dir=data",
            "--name=\(member.name)", "--initial-cluster=\(member.name)=\(peer)",
            "--initial-advertise-peer-urls=\(peer)",
            "--initial-cluster-token=restore-\(UInt64.random(in: 0...UInt64.max))",
        ]
        try require(
            run(command, log: "restore.log"), log: "restore.log",
            "snapshot restore")
    }

    /// Creates ``data`` from a snapshot, and has etcd count its keys.
    func countKeys(in snapshot: String) throws(HostFailure) -> (revision: Int, keys: Int) {
        let restore = [restoreProgram, "snapshot", "restore", snapshot, "--data-dir=data"]
        try require(run(restore, log: "restore.log"), log: "restore.log", "snapshot restore")
        try query(["get", "", "--prefix", "--keys-only", "--limit=1", "--write-out=fields"])
        let lines = try readText(directory + "/client.log").split(separator: "\n")
        func field(_ name: String) -> Int? {
            let line = lines.first { $0.hasPrefix("\"\(name)\" : ") }
            return line?.split(separator: " ").last.flatMap { Int($0) }
        }
        guard let revision = field("Revision"), let keys = field("Count") else {
            throw HostFailure("etcdctl did not print the number of keys")
        }
        return (revision, keys)
    }

    /// Starts etcd on ``data``, runs one etcdctl command against it, and stops it.
    ///
    /// - Parameter dropsOtherMembers: lets data of a larger cluster reach a quorum alone.
    func query(_ words: [String], dropsOtherMembers: Bool = false) throws(HostFailure) {
        let stop = eventfd(0, Int32(EFD_CLOEXEC))
        let exited = eventfd(0, Int32(EFD_CLOEXEC))
        defer {
            close(stop)
            close(exited)
        }
        guard stop >= 0, exited >= 0 else { throw HostFailure("eventfd: \(errnoText(errno))") }
        // The etcd of an earlier query was killed, and has left its sockets.
        for name in ["client:0", "peer:0"] { removeFile("\(directory)/\(name)") }
        let url = EtcdWorkspace.clientURL
        let server: [String] = [
            etcd, "--data-dir=data", "--logger=zap", "--listen-client-urls=\(url)",
            "--advertise-client-urls=\(url)",
            "--listen-peer-urls=" + EtcdWorkspace.peerURL,
            "--force-new-cluster=\(dropsOtherMembers)",
        ]
        startThread(named: "evpn-etcd") {
            _ = run(server, log: "etcd.log", interrupt: stop)
            eventfd_write(exited, 1)
        }
        defer {
            eventfd_write(stop, 1)
            while !isReadable(exited, within: 1_000) {}
        }
        let client = [etcdctl, "--endpoints=\(url)"]
        let read = client + ["get", "--keys-only", EtcdPlan.agentPrefix]
        while !run(read, log: "client.log", interrupt: exited).succeeded {
            if isReadable(exited, within: 200) {
                throw HostFailure("etcd cannot load the data: \(reason(in: "etcd.log"))")
            }
            // etcd responded, so waiting does not help.
            guard !reason(in: "client.log").contains("user name is empty") else {
                throw HostFailure(
                    "the data has etcd's authentication enabled, which is unsupported")
            }
        }
        let timeout = "--command-timeout=\(EtcdWorkspace.limit)ms"
        let result = run(client + [timeout] + words, log: "client.log", interrupt: exited)
        try require(result, log: "client.log", "etcdctl \(words.first ?? "")")
    }

    /// Output goes to a file, because these programs print the reason for a failure last.
    private func run(_ command: [String], log: String, interrupt: Int32 = -1) -> CommandOutput {
        let script = "cd \"$1\" && shift && exec \"$@\" >\"$0\" 2>&1"
        return runCommand(
            [locateProgram("sh") ?? "/bin/sh", "-c", script, log, directory] + command,
            limit: EtcdWorkspace.limit, interrupt: interrupt)
    }

    private func require(_ result: CommandOutput, log: String, _ step: String) throws(HostFailure) {
        guard !result.succeeded else { return }
        throw HostFailure("\(step) failed: \(result.hasEnded ? reason(in: log) : result.problem)")
    }

    /// The line of a log that explains a failure; a Go stack trace may follow it.
    private func reason(in log: String) -> String {
        let bytes = (try? readFile("\(directory)/\(log)", limit: 8 << 20)) ?? []
        let lines = String(decoding: bytes.suffix(1 << 16), as: UTF8.self).split(separator: "\n")
        let marks = ["Error: ", "panic: ", "fatal error: ", "{\"level\":\"fatal\""]
        let line = lines.first { line in marks.contains { line.hasPrefix($0) } } ?? lines.last
        return line.map { String($0.prefix(300)) } ?? "no output"
    }
}
