import ClusterModel
import Cryptography
import Glibc
import MeshBase
import NetAddress

/// This machine's part of `cluster restore` for K3s.
package struct K3sRestore: DatastoreRestore {
    private let k3s: K3sSettings
    package let directory: String
    /// Stops a running reset when it is readable.
    private let interrupt: Int32

    /// Milliseconds. K3s waits for a quorum of one; a large database takes a while to be copied.
    private static let resetLimit = 900_000

    package init(k3s: K3sSettings, directory: String, interrupt: Int32 = -1) {
        self.k3s = k3s
        self.interrupt = interrupt
        self.directory = directory
    }

    private var databases: String { k3s.serverDirectory + "/db" }
    private var database: String { databases + "/etcd" }

    package func serversSecret() throws(HostFailure) -> [UInt8] {
        let secret = Array(try K3sServerToken.readSecret(in: directory + "/server-token").utf8)
        guard !secret.isEmpty else { throw HostFailure("the server token is empty") }
        return secret
    }

    // MARK: - Preflight checks

    /// A snapshot of another cluster is never accepted: it has another CA and needs another token.
    package func check(snapshot: String?, allowsForeign: Bool) throws(HostFailure) {
        let record = try HostRecord(serverIn: directory)
        _ = try k3s.operatorFiles()
        let kept = resetDirectory + "/authority"
        let authority = try readFile(fileExists(kept) ? kept : k3s.authority)
        try K3sServerCA(authority).check(record)
        if let snapshot {
            try SnapshotFile(path: snapshot).verify(kubernetesCA: authority)
            guard !K3sServerToken(k3s: k3s, directory: directory).isOutdated(snapshot: snapshot)
            else {
                throw HostFailure(
                    "\(snapshot) was taken before the server token was rotated; use a later snapshot"
                )
            }
        } else if !fileExists(k3s.writeAheadLog) {
            throw HostFailure("this machine has no K3s data; specify a snapshot")
        }
    }

    package func serves(_ address: IPAddress) -> Bool {
        answers(address, port: K3sPlan.apiPort) || answers(address, port: 2379)
    }

    package func checkReadiness() throws(HostFailure) {
        try k3s.api(.server, interrupt: -1).checkReadiness()
    }

    // MARK: - Backups

    package var backupFiles: [String: String] {
        Dictionary(
            uniqueKeysWithValues: ["server-token", "agent-token", "settings"].map {
                ($0, "\(directory)/\($0)")
            })
    }

    package func backupFiles(among secrets: String?) throws(HostFailure) -> [String: String] {
        guard let secrets else {
            throw HostFailure(
                "a plain snapshot needs the cluster's server token; pass its file with --secrets")
        }
        return ["server-token": secrets]
    }

    package var version: K3sVersion? { DatastoreMaintenance.version(of: k3s.program) }

    package func check(_ seed: BackupSeed) throws(HostFailure) {
        guard !k3s.isForeign else {
            throw HostFailure(
                "this machine has a K3s that no node manages; move its data elsewhere")
        }
        try seed.checkVersion(version, of: "K3s")
        _ = try SnapshotFile(path: seed.snapshot).verify(searchingFor: [])
        guard K3sServerToken(k3s: k3s, directory: seed.path).opens(snapshot: seed.snapshot) else {
            throw HostFailure("the server token does not belong to the snapshot")
        }
        if seed.has("settings") {
            try K3sSharedSettings(k3s: k3s, directory: seed.path).checkOperatorFiles()
        }
    }

    // MARK: - Reset

    /// Resets the data of a founder, which has no previous data to go back to.
    func resetNewData(to snapshot: String?) throws(HostFailure) {
        try makeDirectory(resetDirectory)
        try runReset(snapshot)
        // The reset may have written another agent token there. K3s exits if the file is newer than
        // the copy in its datastore, and otherwise updates both (pkg/cluster/bootstrap.go).
        removeFile(k3s.serverDirectory + "/cred/passwd")
        commit()
    }

    package func reset(to snapshot: String?, number: UInt32) throws(HostFailure) {
        // The running pods are not in the snapshot.
        if snapshot != nil { stopK3sWorkloads(k3s) }
        try makeDirectory(resetDirectory)
        let known = resetDirectory + "/known"
        // Record this on the first attempt only. A later attempt may see a partial restore.
        if !fileExists(known) {
            let names = directoryEntries(databases).joined(separator: "\n")
            // K3s may rename its certificates, too.
            try writeFile(resetDirectory + "/authority", try readFile(k3s.authority))
            try writeFile(known, Array(names.utf8))
        }
        do throws(HostFailure) {
            if snapshot == nil {
                try keepCopy(number)
                try WriteAheadLog(dataDirectory: database).commitAll()
            }
            try runReset(snapshot)
        } catch {
            try restorePreviousData()
            throw error
        }
    }

    package func commit() {
        removeTree(resetDirectory)
    }

    /// Backs up the current data, because a reset without a snapshot modifies it in place.
    private func keepCopy(_ number: UInt32) throws(HostFailure) {
        let copy = "\(database)-old-restore\(number)"
        guard !fileExists(copy) else { return }
        let draft = copy + ".new"
        removeTree(draft)
        try copyRecursively(database, to: draft)
        guard rename(draft, copy) == 0 else {
            throw HostFailure("rename \(draft): \(errnoText(errno))")
        }
    }

    private func runReset(_ snapshot: String?) throws(HostFailure) {
        guard let program = locateProgram(k3s.program) else {
            throw HostFailure("\(k3s.program) is not installed")
        }
        // K3s rejects another reset while the flag file of the previous one exists.
        removeFile(databases + "/reset-flag")
        let log = resetDirectory + "/log"
        // Log to a file, because K3s prints the error last and captured output is truncated.
        var words = [
            locateProgram("sh") ?? "/bin/sh", "-c", "exec \"$@\" >\"$0\" 2>&1", log, program,
            "server", "--config",
            try writeConfiguration(), "--cluster-reset",
        ]
        if let snapshot {
            // With `etcd-s3: true`, K3s downloads the path from the bucket (`Reset` in pkg/etcd/etcd.go).
            words += ["--cluster-reset-restore-path=\(snapshot)", "--etcd-s3=false"]
        } else {
            try requestRaftSnapshot(from: program)
        }
        // The operator's log file would get the line that confirms the reset.
        try writeFile(
            resetDirectory + "/config.yaml.d/zzz-edgevpn-log.yaml", Array("log: []\n".utf8))
        let result = runCommand(words, limit: K3sRestore.resetLimit, interrupt: interrupt)
        let output = readLogEnd(log)
        // K3s also exits with 0 after SIGTERM. It prints this once etcd has one member and works
        // (`Reset` in pkg/etcd/etcd.go).
        let isDone =
            output.contains("restart without --cluster-reset") && fileExists(k3s.writeAheadLog)
        guard !result.succeeded || !isDone else { return try skipRevisions(of: snapshot) }
        let last = output.split(separator: "\n").last.map { String($0.prefix(300)) }
        let cause = result.succeeded ? "it exited before the reset was complete" : last
        throw HostFailure("k3s --cluster-reset: \(cause ?? result.problem)")
    }

    /// The API server compacts every five minutes, so only the snapshot of a newer cluster keeps its revision.
    private func skipRevisions(of snapshot: String?) throws(HostFailure) {
        guard snapshot != nil else { return }
        try EtcdDatabase(dataDirectory: database).skipRevisions(
            try HostRecord(in: directory), in: directory)
    }

    /// Makes etcd take a Raft snapshot during the reset, so that joining servers receive the database
    /// and do not replay the log.
    ///
    /// After a crash, the database can contain a write that the log does not mark as committed. The
    /// reset drops that write from the log only (etcd pull request 20055), and the servers would then
    /// have different data permanently. By default, K3s' first snapshot comes after 10,000 entries.
    private func requestRaftSnapshot(from program: String) throws(HostFailure) {
        // Releases before November 2021 lack the option. Captured output would be truncated.
        let script = "case $(\"$0\" server --help) in *--etcd-arg*) ;; *) exit 1 ;; esac"
        let words = [locateProgram("sh") ?? "/bin/sh", "-c", script, program]
        guard runCommand(words, limit: 60_000).succeeded else { return }
        // Any cluster of several servers has more entries than this.
        try writeFile(
            resetDirectory + "/config.yaml.d/zzz-edgevpn-reset.yaml",
            Array("etcd-arg+:\n  - snapshot-count=16\n".utf8))
    }

    /// Writes a copy of all configuration files without the `server` key, with which K3s rejects a
    /// reset.
    private func writeConfiguration() throws(HostFailure) -> String {
        let main = resetDirectory + "/config.yaml"
        let text =
            fileExists(k3s.mainConfiguration)
            ? try K3sConfigFile(path: k3s.mainConfiguration).textWithoutServer : ""
        try writeFile(main, Array(text.utf8))
        try makeDirectory(main + ".d")
        for name in k3s.dropInNames {
            let text = try K3sConfigFile(path: k3s.dropInDirectory + "/" + name).textWithoutServer
            try writeFile(main + ".d/" + name, Array(text.utf8))
        }
        return main
    }

    /// Restores the previous data, which K3s renames to `etcd-old-TIME` before a restore.
    private func restorePreviousData() throws(HostFailure) {
        let known = Set(
            try readText(resetDirectory + "/known").split(separator: "\n")
                .map(String.init))
        let kept = directoryEntries(databases).first {
            $0.hasPrefix("etcd-old-") && !known.contains($0) && !$0.hasSuffix(".new")
                && fileExists("\(databases)/\($0)/member/wal")
        }
        if let kept {
            try moveAside(database, suffix: "-failed-restore")
            guard rename("\(databases)/\(kept)", database) == 0 else {
                throw HostFailure("rename \(databases)/\(kept): \(errnoText(errno))")
            }
        }
        removeFile(databases + "/reset-flag")
        removeTree(resetDirectory)
    }
}

extension K3sRestore {
    /// - Throws: on an agent, which does not know the servers' secret.
    package func proof(of order: ClusterUpgradeRequest, owner: NodeID) throws(HostFailure)
        -> Bytes32
    {
        guard cluster != nil else { throw HostFailure("this machine is not a server") }
        var secret = try serversSecret()
        defer { zeroize(&secret) }
        return order.proof(of: owner, secret: secret)
    }
}
