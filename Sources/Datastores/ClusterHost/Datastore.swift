import ClusterModel
import Configuration
import MeshBase
import NetAddress

/// A datastore that `--cluster` can select. Each is defined next to its driver and listed in
/// ``all``; no other code distinguishes between datastores.
package struct Datastore: Sendable {
    package let kind: DatastoreKind
    /// Throws if this machine cannot run the datastore. Such a node must not be elected founder.
    package let check: @Sendable (DatastoreSetup) throws(DatastorePreflightError) -> Void
    package let runner: @Sendable (DatastoreSetup) -> DatastoreRunner
    /// Whether the node must take the datastore's snapshots.
    package var needsSnapshots = false
    /// Implements `cluster restore`, given `state-dir/cluster`.
    package var restore: (@Sendable (DatastoreSetup, String) -> any DatastoreRestore)?
    /// The admin kubeconfig that a server writes, for `cluster kubeconfig`.
    package var adminKubeconfig: (@Sendable (DatastoreSetup) -> String)?
    /// A server's etcd member, given `state-dir/cluster`.
    package var etcd: (@Sendable (DatastoreSetup, String) -> LocalEtcd)?
    /// Whether the node issues etcd's certificates.
    package var issuesCertificates: Bool = false
    /// Whether the operator added names to the API's certificate, for clients outside the mesh.
    package var servesLAN: @Sendable (DatastoreSetup) -> Bool = { _ in false }
    /// The directories outside the state directory in which ``PreviousData`` can be.
    package var dataDirectories: @Sendable (DatastoreSetup) -> [String] = { _ in [] }
    /// The settings for K3s-only features.
    package var k3s: (@Sendable (DatastoreSetup) -> K3sSettings)?

    /// In the order used in help and error messages.
    package static let all = [etcd, k3s, kubeadm, k0s, program]

    package static var kinds: [DatastoreKind] { all.map(\.kind) }

    /// The values of `--cluster`, in the form `none, etcd or exec:PATH`.
    package static var choices: String {
        let choices = ([.none] + kinds).map {
            $0.takesPath ? "\($0.choice):PATH" : $0.choice + $0.remark
        }
        return choices.dropLast().joined(separator: ", ") + " or " + (choices.last ?? "")
    }

    /// Returns `nil` for the kind `none`.
    package static func of(_ kind: DatastoreKind) -> Datastore? {
        all.first { $0.kind.name == kind.name }
    }
}

/// The inputs for creating a driver.
package struct DatastoreSetup: Sendable {
    /// The options of `up`.
    package var config: DaemonOptions
    /// The state directory, which may not exist yet.
    package var stateDirectory: String?
    /// Returns the additional names and addresses of the Kubernetes API, given a server's address.
    package var apiNames: @Sendable (IPAddress) -> [String]
    /// The command that units run before they start; see ``UnitGate``.
    package var gate: [String]
    /// The DNS zone of the mesh.
    package var zone: String = ""
    /// Returns the mesh's shared API address, given a server's address.
    package var apiAddress: @Sendable (IPAddress) -> IPAddress? = { _ in nil }
    private let sharedK3s: SharedK3sSettings = SharedK3sSettings()

    var k3s: K3sSettings { sharedK3s.value(for: self) }

    package init(
        config: DaemonOptions, stateDirectory: String?,
        apiNames: @escaping @Sendable (IPAddress) -> [String], gate: [String]
    ) {
        self.config = config
        self.stateDirectory = stateDirectory
        self.apiNames = apiNames
        self.gate = gate
    }

    /// The zone that pods resolve through the mesh; `nil` if the operator has turned that off.
    var podZone: String? { config.dns == .overlay && config.dnsIntegration != .off ? zone : nil }
}

/// Why a machine cannot run a datastore.
package struct DatastorePreflightError: Error, Codable, Hashable, Sendable {
    package var message: String
    /// The suggested fix.
    package var fix: String
    /// A command line that carries out the fix, if there is one.
    package var command: String?

    package init(message: String, fix: String, command: String? = nil) {
        self.message = message
        self.fix = fix
        self.command = command
    }

    /// - Throws: if `program` is missing or not executable.
    static func check(_ program: String, for kind: DatastoreKind) throws(DatastorePreflightError) {
        guard locateProgram(program) == nil else { return }
        try checkMode(of: [program], for: kind)
        throw DatastorePreflightError(
            message: "--cluster \(kind.choice): \(program) not found",
            fix: "install it, specify its path (--k3s-binary, exec:PATH), or pass --role none")
    }

    /// - Throws: if one of `programs` exists but is not executable.
    static func checkMode(
        of programs: [String], for kind: DatastoreKind
    ) throws(DatastorePreflightError) {
        guard let file = programs.lazy.compactMap(locateUnexecutable).first else { return }
        throw DatastorePreflightError(
            message: "--cluster \(kind.choice): \(file) is not executable",
            fix: "run `chmod +x \(file)`", command: "chmod +x \(file.shellWord)")
    }
}

/// A factory for a ``DatastoreDriver``, called on the executor's thread.
package struct DatastoreRunner: Sendable {
    /// `interrupt` is a descriptor that aborts the driver's commands when it is readable.
    let makeDriver: @Sendable (ClusterExecutor.Settings, _ interrupt: Int32) -> any DatastoreDriver
}
