import MeshBase
import NetAddress

/// A step of a restore or an upgrade that needs this machine's files or processes. Each may be
/// repeated after a crash. Its result is `done` or `failed`, unless stated otherwise.
package enum MaintenanceTask: Codable, Hashable, Sendable {
    /// Reads the stored state and verifies the proofs of these requests. Results in `inspected`.
    case inspect([NodeID: ClusterRestoreRequest])
    /// Verifies a snapshot or, for `nil`, the current data.
    case checkSnapshot(String?, allowsForeign: Bool)
    /// Fails if a datastore accepts connections at this address.
    case checkStopped(IPAddress)
    /// Results in `proof`.
    case proveRestore(ClusterIdentity, number: UInt32, restorer: NodeID)
    case save(RestoreCheckpoint)
    /// Stops the datastore and keeps it stopped until `resume`.
    case hold(reason: String)
    /// Stops the datastore and marks its data as outdated, so that the machine rejoins.
    case discard(reason: String)
    case resume
    /// Results in `log`.
    case readLog
    /// Turns a snapshot or the current data into a cluster of one server.
    case reset(snapshot: String?, number: UInt32)
    /// Makes a successful reset final, and gives the data the history of the saved restore.
    case commit
    /// Fails unless the server on this machine responds to a read.
    case checkReady

    /// Results in `binary`.
    case checkBinary(path: String, hash: Bytes32?)
    /// Results in `version`.
    case readInstalledVersion
    /// Results in `proof` on a server, and in `servers` on a machine without the servers' secret.
    case proveUpgrade(ClusterUpgradeRequest, owner: NodeID)
    /// Takes the snapshot through which an upgrade can be rolled back. Results in `snapshot`.
    case saveUpgradeSnapshot
    /// Results in `version`.
    case install(path: String, hash: Bytes32)
    /// Undoes `install`, which replaced this version.
    case revert(to: K3sVersion)
    case restart(reason: String)
    /// Reads this machine's Kubernetes Node. Results in `kubelet`.
    case readKubelet
    /// Results in `report`.
    case readReport
}

/// The result of a ``MaintenanceTask``.
package enum MaintenanceResult: Codable, Hashable, Sendable {
    case done
    case failed(String)
    case inspected(RestoreInspection)
    case proof(Bytes32)
    /// `nil` if the log cannot be read.
    case log(LogPosition?)
    /// The servers' addresses when the datastore was last observed.
    case servers([IPAddress])
    case binary(K3sVersion, hash: Bytes32)
    case version(K3sVersion)
    case snapshot(path: String)
    case kubelet(KubeletStatus)
    case report(MaintenanceReport)

    package var problem: String? { if case .failed(let reason) = self { reason } else { nil } }
}

/// The stored state that decides this machine's part in a restore.
package struct RestoreInspection: Codable, Hashable, Sendable {
    /// The certified cluster that this machine is a server of, if any.
    package var cluster: ClusterIdentity?
    /// The servers' addresses when the datastore was last observed.
    package var servers: [IPAddress] = []
    package var checkpoint: RestoreCheckpoint?
    package var history: LocalHistory?
    /// The owners of the requests that have a valid proof. Any member can publish a request.
    package var authentic: Set<NodeID> = []

    package init() {}

    /// The number of the latest restore; 0 before the first.
    ///
    /// A small number counts without a proof, because rotating the servers' secret invalidates proofs.
    /// A large number needs one, or any member could exhaust the numbers.
    package func lastNumber(among requests: [NodeID: ClusterRestoreRequest]) -> UInt32 {
        requests.filter { $1.number <= UInt16.max || authentic.contains($0) }
            .map(\.value.number).reduce(
                max(checkpoint?.number ?? 0, history?.mark.number ?? 0), max)
    }
}

/// What a kubelet last reported in its Node.
package struct KubeletStatus: Codable, Hashable, Sendable {
    /// Such as `v1.32.4+k3s1`.
    package var version: String
    package var isReady: Bool

    package init(version: String, isReady: Bool) {
        self.version = version
        self.isReady = isReady
    }
}
