import ClusterModel
import Cryptography
import MeshBase
import NetAddress

/// The part of `cluster restore` that differs between datastores. Calls block, and may be repeated
/// after a crash at any step.
///
///     STATE/cluster.restore     the progress of the last restore; see RestoreCheckpoint
///     STATE/cluster/paused      keeps the datastore from starting meanwhile
///     STATE/cluster/reset/      what is needed to undo a reset that is not committed
package protocol DatastoreRestore: Sendable {
    /// `state-dir/cluster`
    var directory: String { get }

    /// Returns a secret that all servers have and no agent has. It authenticates restore orders.
    func serversSecret() throws(HostFailure) -> [UInt8]

    /// Verifies a restore before anything is stopped.
    ///
    /// - Parameters:
    ///   - snapshot: `nil` for this server's current data.
    ///   - allowsForeign: accepts a snapshot of another cluster, if the datastore can load one.
    /// - Throws: why the restore must not begin.
    func check(snapshot: String?, allowsForeign: Bool) throws(HostFailure)

    /// Whether the datastore accepts connections at `address`, regardless of that machine's mesh
    /// status.
    func serves(_ address: IPAddress) -> Bool

    /// - Throws: why the datastore on this machine does not respond to a read.
    func checkReadiness() throws(HostFailure)

    /// Turns `snapshot`, or the current data, into a cluster of one server. The datastore is stopped.
    ///
    /// - Parameter number: identifies this restore; it is larger than that of any earlier one.
    /// - Throws: why it failed; the previous data is then back in place.
    func reset(to snapshot: String?, number: UInt32) throws(HostFailure)

    /// Makes a successful reset final. Until then, a repeated reset that fails returns to the data
    /// that was here before the first attempt.
    func commit() throws(HostFailure)

    /// The secrets and settings that a rebuild needs, by the names of their entries in a backup.
    var backupFiles: [String: String] { get }

    /// The same for a plain snapshot, given the path at which the operator has saved its secrets.
    func backupFiles(among secrets: String?) throws(HostFailure) -> [String: String]

    /// The installed version of Kubernetes, if the datastore is that.
    var version: K3sVersion? { get }

    /// - Throws: why this machine cannot start a cluster from `seed`.
    func check(_ seed: BackupSeed) throws(HostFailure)
}

extension DatastoreRestore {
    private var noteFile: String { directory + ".restore" }
    var resetDirectory: String { directory + "/reset" }

    package var note: RestoreCheckpoint? {
        (try? readText(noteFile)).flatMap { RestoreCheckpoint($0) }
    }

    package func remember(_ note: RestoreCheckpoint) throws(HostFailure) {
        try writeFile(noteFile, Array(note.text.utf8))
    }

    /// Gives the data of an uncommitted reset the history of the saved restore.
    func beginHistory() throws(HostFailure) {
        guard fileExists(resetDirectory), let note, note.stage == .restored else { return }
        let mark = RestoreMark(number: note.number, restorer: note.restorer)
        try HistoryFile(history: LocalHistory(mark: mark)).store(in: directory)
    }

    /// The certified cluster that this machine is a server of; `nil` when it is not a server.
    package var cluster: ClusterIdentity? { (try? HostRecord(serverIn: directory))?.cluster }

    /// The addresses of the servers when the datastore was last observed.
    package var servers: [IPAddress] { (try? HostRecord(in: directory))?.endpoints ?? [] }

    /// Reads the stored state, and verifies the proofs of other servers' requests.
    func inspect(_ requests: [NodeID: ClusterRestoreRequest]) -> RestoreInspection {
        var found = RestoreInspection()
        found.cluster = cluster
        found.servers = servers
        found.checkpoint = note
        found.history = HistoryFile(in: directory)?.history
        for (owner, request) in requests
        where (try? proof(request.cluster, number: request.number, restorer: owner))
            == request.proof
        {
            found.authentic.insert(owner)
        }
        return found
    }

    /// Proves to the other servers that an order comes from a server.
    package func proof(
        _ cluster: ClusterIdentity, number: UInt32, restorer: NodeID
    ) throws(HostFailure) -> Bytes32 {
        var secret = try serversSecret()
        defer { zeroize(&secret) }
        return ClusterRestoreRequest.proof(
            cluster: cluster, number: number, restorer: restorer, secret: secret)
    }
}
