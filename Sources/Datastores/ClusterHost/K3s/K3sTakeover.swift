import CProcess
import ClusterModel
import Glibc
import LinuxIO
import MeshBase

/// What `cluster adopt` found on this machine.
package struct AdoptionPlan: Codable, Hashable, Sendable {
    /// `SQLite` or `etcd`.
    package var storage: String
    package var nodeName: String
    /// The cluster's other Nodes; absent if its API does not respond.
    package var otherNodes: [String]?
    /// Where the present data stays.
    package var previousData: String
    /// What the operator must change first.
    package var obstacles: [String]
}

/// Takes over a K3s server or agent that no node manages.
///
///     STATE/cluster.node-name    the name of its Node, which it keeps from now on
///     STATE/cluster.adopting     exists while its data is being moved
struct K3sTakeover {
    let k3s: K3sSettings
    /// `state-dir/cluster`
    let directory: String

    static let suffix: String = ".before-adoption"
    /// Seconds; K3s stops its etcd and its containerd first.
    private static let stopLimit: Int = 60

    static func nameFile(beside directory: String) -> String { directory + ".node-name" }

    var nameFile: String { Self.nameFile(beside: directory) }
    private var marker: String { directory + ".adopting" }

    var isUnderWay: Bool { fileExists(marker) }

    /// K3s renames the SQLite file once it has moved every key (pkg/etcd/etcd.go). After an
    /// interruption it does not try again, and would start with a part of the data.
    var hasUnmigratedData: Bool { fileExists(k3s.sqlite) }

    /// The name of this machine's Node, if that is not its name in the datastore.
    var keptNodeName: String? { try? readWord(nameFile) }

    /// The server's data as it was before the last adoption.
    var previousData: String? { newestCopy(of: "server", with: "token") }
    /// The same for the agent, which every machine has.
    var previousAgentData: String? { newestCopy(of: "agent", with: "client-kubelet.crt") }

    /// A takeover that is repeated after a crash can leave a newer, empty directory.
    private func newestCopy(of name: String, with file: String) -> String? {
        directoryEntries(k3s.dataDirectory).filter { $0.hasPrefix(name + Self.suffix) }
            .map { k3s.dataDirectory + "/" + $0 }.filter { fileExists($0 + "/" + file) }
            .max { ($0.count, $0) < ($1.count, $1) }
    }

    // MARK: - Checks

    func plan() throws(HostFailure) -> AdoptionPlan {
        guard k3s.isForeign, !fileExists(HostPaths(directory: directory).record) else {
            throw HostFailure("this machine has no K3s that was set up without the node")
        }
        let other = k3s.configuredDataDirectory
        if other != k3s.dataDirectory, !fileExists(k3s.serverToken) {
            throw HostFailure(
                "K3s has its data in \(other); start the node with --k3s-data-dir \(other)")
        }
        guard !k3s.foreignFiles.isEmpty else {
            throw HostFailure(
                "K3s is running, but its data is not in \(k3s.dataDirectory); start the node with "
                    + "--k3s-data-dir")
        }
        guard fileExists(k3s.serverToken) else {
            throw HostFailure("this machine is an agent; run the command on a server")
        }
        let name = try nodeName()
        let nodes = try? k3s.api(.server, interrupt: -1).list(.nodes, of: KubernetesNode.self)
        let own = nodes?.first { $0.metadata.name == name }
        var obstacles = try localObstacles(arguments: own?.k3sArguments ?? "")
        if !fileExists(k3s.writeAheadLog), !fileExists(k3s.sqlite) {
            obstacles.append("this server has neither SQLite nor etcd data")
        }
        // What they accepted from now on would be lost.
        obstacles += runningServers(besides: name).map { "stop K3s on the server \($0)" }
        return AdoptionPlan(
            storage: fileExists(k3s.writeAheadLog) ? "etcd" : "SQLite", nodeName: name,
            otherNodes: nodes?.map(\.metadata.name).filter { $0 != name },
            previousData: unusedPath(k3s.serverDirectory + Self.suffix), obstacles: obstacles)
    }

    private func localObstacles(arguments: String) throws(HostFailure) -> [String] {
        let (earlier, later) = try k3s.operatorFiles()
        let config = K3sConfig(files: earlier + later)
        var obstacles = K3sAdoption.obstacles(config: config, arguments: arguments)
        let commands = k3s.services.flatMap(\.arguments).joined(separator: " ")
        if let advice = commandLineAdvice(for: commands, manager: k3s.processManager) {
            obstacles.append(advice)
        }
        do throws(HostFailure) {
            try k3s.checkService("k3s")
        } catch {
            obstacles.append(error.description)
        }
        return obstacles
    }

    /// etcd lists its members also without a quorum.
    private func runningServers(besides name: String) -> [String] {
        let members = (try? k3s.etcd(interrupt: -1).members(at: .v4(0x7F00_0001))) ?? []
        let own = try? readWord(k3s.serverDirectory + "/db/etcd/name")
        return members.filter { member in
            member.name != own && member.ipv4.map { answers($0, port: EtcdPlan.peerPort) } == true
        }.map { printable(String($0.name.dropLast(9))) }
    }

    /// The kubelet's certificate has the name, however it was configured.
    private func nodeName() throws(HostFailure) -> String {
        let (file, prefix) = (k3s.dataDirectory + "/agent/client-kubelet.crt", "system:node:")
        guard let subject = Certificate(der: try certificateDER(try readText(file)))?.commonName,
            subject.hasPrefix(prefix), isSafeName(String(subject.dropFirst(prefix.count)))
        else { throw HostFailure("\(file) does not specify a Node") }
        return String(subject.dropFirst(prefix.count))
    }

    // MARK: - Steps

    /// - Throws: before anything has changed.
    func begin(isFounder: Bool) throws(HostFailure) {
        let obstacles = isFounder ? try plan().obstacles : try localObstacles(arguments: "")
        if let first = obstacles.first { throw HostFailure("cannot take over K3s: \(first)") }
        try writeFile(nameFile, Array((try nodeName() + "\n").utf8))
        try writeFile(marker, [])
    }

    /// The init system has stopped its service.
    ///
    /// - Returns: a message for each pod or mount that remains.
    func finish() throws(HostFailure) -> [String] {
        let problems = try stopK3s()
        try moveData()
        return problems
    }

    /// - Returns: a message for each pod or mount that remains.
    func stopK3s() throws(HostFailure) -> [String] {
        try stopProcesses()
        return stopK3sWorkloads(k3s)
    }

    func moveData() throws(HostFailure) {
        try K3sDataDirectory(path: k3s.dataDirectory)
            .moveClusterDataAside(suffix: Self.suffix, keepsImages: true)
        removeFile(marker)
    }

    /// Stops a K3s that was started from a shell.
    private func stopProcesses() throws(HostFailure) {
        let running = K3sLaunch.processes(of: k3s.program).map(\.id)
        for (id, started) in running.map({ ($0, cprocess_start_time($0)) }) where started != 0 {
            kill(id, SIGTERM)
            for _ in 0..<Self.stopLimit * 10 where cprocess_start_time(id) == started {
                usleep(100_000)
            }
            guard cprocess_start_time(id) != started else {
                throw HostFailure("K3s (process \(id)) does not stop; stop it yourself")
            }
        }
    }
}
