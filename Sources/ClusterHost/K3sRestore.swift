import ClusterPlan
import Cryptography
import Glibc
import MeshBase
import NetAddress

/// This machine's part of `cluster restore` for K3s. Its calls block, and may be repeated after a
/// crash at any step.
///
///     STATE/cluster.restore     what is remembered; see RestoreNote
///     STATE/cluster/paused      keeps K3s from starting meanwhile
///     STATE/cluster/reset/      K3s' configuration for the reset, and its log
package struct K3sRestore: Sendable {
    private let k3s: K3sSettings
    /// `state-dir/cluster`
    private let directory: String

    /// Milliseconds. K3s waits for a quorum of one; a large database takes a while to be copied.
    private static let resetLimit = 900_000

    package init(k3s: K3sSettings, directory: String) {
        self.k3s = k3s
        self.directory = directory
    }

    private var noteFile: String { directory + ".restore" }
    private var resetDirectory: String { directory + "/reset" }
    private var databases: String { k3s.serverDirectory + "/db" }
    private var database: String { databases + "/etcd" }

    // MARK: - What is on the disk

    package var note: RestoreNote? {
        (try? readText(noteFile)).flatMap { RestoreNote($0) }
    }

    package func remember(_ note: RestoreNote) throws(HostFailure) {
        try writeFile(noteFile, Array(note.text.utf8))
    }

    /// The certified cluster that this machine is a server of; `nil` when it is none.
    package var cluster: ClusterIdentity? {
        guard let record = try? record(), record.phase == .server else { return nil }
        return record.cluster
    }

    /// The addresses of the servers when the datastore was last seen.
    package var servers: [IPAddress] { (try? record())?.endpoints ?? [] }

    private func record() throws(HostFailure) -> HostRecord {
        try HostRecord(parsing: try readText(directory + "/record"))
    }

    /// What shows the other servers that an order comes from one of them.
    package func proof(
        _ cluster: ClusterIdentity, number: UInt32, restorer: NodeID
    ) throws(HostFailure) -> Bytes32 {
        var secret = try serversSecret()
        defer { zeroize(&secret) }
        return RestoreOrder.proof(
            cluster: cluster, number: number, restorer: restorer, secret: secret)
    }

    /// Whether the owner of an order knows the servers' secret; any member can publish one.
    package func isOfServer(_ order: RestoreOrder, owner: NodeID) -> Bool {
        (try? proof(order.cluster, number: order.number, restorer: owner)) == order.proof
    }

    /// The number of the latest restore; 0 before the first.
    ///
    /// A small number counts without a proof, which a rotation of the servers' secret makes void. A
    /// great one would let any member use the numbers up.
    package func lastNumber(among orders: [NodeID: RestoreOrder]) -> UInt32 {
        orders.filter { $1.number <= UInt16.max || isOfServer($1, owner: $0) }
            .map(\.value.number).reduce(note?.number ?? 0, max)
    }

    /// Secret.
    private func serversSecret() throws(HostFailure) -> [UInt8] {
        let text = String(try readText(directory + "/server-token").prefix { !$0.isWhitespace })
        let secret = Array((K3sToken(text)?.secret ?? text).utf8)
        guard !secret.isEmpty else { throw HostFailure("the servers' token is empty") }
        return secret
    }

    // MARK: - Before anything is stopped

    /// - Parameter snapshot: `nil` for the data that is here.
    /// - Throws: why the restore must not begin.
    package func check(snapshot: String?) throws(HostFailure) {
        guard let record = try? record(), record.phase == .server else {
            throw HostFailure("this machine is no server of the certified cluster")
        }
        let kept = resetDirectory + "/authority"
        let authority = try readFile(fileExists(kept) ? kept : k3s.authority)
        guard K3sAuthority(authority).hash(record) == record.cluster.caHash else {
            throw HostFailure("the authority on this machine is not the certified one")
        }
        if let snapshot {
            try SnapshotFile(path: snapshot).check(authority: authority)
        } else if !fileExists(k3s.writeAheadLog) {
            throw HostFailure("this machine has no data of the datastore; name a snapshot")
        }
    }

    /// Whether K3s or its etcd answers there, whatever the mesh thinks of the machine.
    package func serves(_ address: IPAddress) -> Bool {
        answers(address, port: UInt16(K3sPlan.apiPort)) || answers(address, port: 2379)
    }

    /// Whether K3s' API on this machine answers out of its datastore.
    package var isReady: Bool {
        let control = K3sControl(program: k3s.program, kubeconfig: k3s.kubeconfig, interrupt: -1)
        do throws(HostFailure) {
            try control.checkReadiness()
            return true
        } catch {
            return false
        }
    }

    // MARK: - The reset

    /// Makes a cluster of one of the snapshot or of the data that is here. K3s does not run.
    ///
    /// - Parameter number: of this restore.
    /// - Throws: why it failed; the data that was here is in its place again.
    package func reset(to snapshot: String?, number: UInt32) throws(HostFailure) {
        try makeDirectory(resetDirectory)
        let known = resetDirectory + "/known"
        // Of the first try: what comes later may be half a restore.
        if !fileExists(known) {
            let names = directoryEntries(databases).joined(separator: "\n")
            // K3s may rename its certificates, too.
            try writeFile(resetDirectory + "/authority", try readFile(k3s.authority))
            try writeFile(known, Array(names.utf8))
        }
        do throws(HostFailure) {
            if snapshot == nil { try keepCopy(number) }
            try runReset(snapshot)
        } catch {
            try putBack()
            throw error
        }
        remove(resetDirectory)
    }

    private func remove(_ path: String) {
        _ = runCommand(
            [locateProgram("rm") ?? "/bin/rm", "-rf", path], limit: 600_000, interrupt: -1)
    }

    /// A reset of the data that is here changes it in place.
    private func keepCopy(_ number: UInt32) throws(HostFailure) {
        let copy = "\(database)-old-restore\(number)"
        guard !fileExists(copy) else { return }
        let draft = copy + ".new"
        remove(draft)
        let result = runCommand(
            [locateProgram("cp") ?? "/bin/cp", "-a", database, draft], limit: 600_000,
            interrupt: -1)
        guard result.succeeded else { throw HostFailure("copy \(database): \(result.problem)") }
        guard rename(draft, copy) == 0 else {
            throw HostFailure("rename \(draft): \(errnoText(errno))")
        }
    }

    private func runReset(_ snapshot: String?) throws(HostFailure) {
        guard let program = locateProgram(k3s.program) else {
            throw HostFailure("\(k3s.program) is not installed")
        }
        // K3s makes no second reset while it finds the first one's mark.
        removeFile(databases + "/reset-flag")
        let log = resetDirectory + "/log"
        // K3s says the reason last, after more than a pipe's reader keeps.
        var words = [
            locateProgram("sh") ?? "/bin/sh", "-c", "exec \"$@\" >\"$0\" 2>&1", log, program,
            "server", "--config",
            try writeConfiguration(), "--cluster-reset",
        ]
        if let snapshot { words.append("--cluster-reset-restore-path=\(snapshot)") }
        let result = runCommand(words, limit: K3sRestore.resetLimit, interrupt: -1)
        guard !result.succeeded else { return }
        let text = (try? readFile(log, limit: 64 << 20)).map {
            String(decoding: $0.suffix(4_000), as: UTF8.self)
        }
        let last = text?.split(separator: "\n").last.map { String($0.prefix(300)) }
        throw HostFailure("k3s --cluster-reset: \(last ?? result.problem)")
    }

    /// The operator's files and ours as they are, without the server to join: with it K3s refuses to
    /// reset. The files themselves stay untouched.
    private func writeConfiguration() throws(HostFailure) -> String {
        let main = resetDirectory + "/config.yaml"
        let text = fileExists(k3s.mainConfiguration) ? try readText(k3s.mainConfiguration) : ""
        try writeFile(main, Array(K3sPlan.withoutServer(text).utf8))
        try makeDirectory(main + ".d")
        for name in directoryEntries(k3s.dropInDirectory)
        where name.hasSuffix(".yaml") || name.hasSuffix(".yml") {
            let text = try readText(k3s.dropInDirectory + "/" + name)
            try writeFile(main + ".d/" + name, Array(K3sPlan.withoutServer(text).utf8))
        }
        return main
    }

    /// K3s renames what was there to `etcd-old-TIME` before it restores.
    private func putBack() throws(HostFailure) {
        let known = Set(
            ((try? readText(resetDirectory + "/known")) ?? "").split(separator: "\n")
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
        remove(resetDirectory)
    }
}

extension K3sRestore {
    /// - Throws: on an agent, which does not know the servers' secret.
    package func proof(of order: UpgradeOrder, owner: NodeID) throws(HostFailure) -> Bytes32 {
        guard cluster != nil else { throw HostFailure("this machine is no server") }
        var secret = try serversSecret()
        defer { zeroize(&secret) }
        return order.proof(of: owner, secret: secret)
    }
}
