import ClusterPlan
import Configuration
import NetAddress

/// A datastore that `--cluster` can name. The file of its driver defines it, and ``all`` lists it: nothing
/// else in the program knows one datastore from another.
package struct Datastore: Sendable {
    package let kind: DatastoreKind
    /// Why this machine could not run it: such a node must not win the claim to found it.
    package let check: @Sendable (DatastoreSetup) throws(DatastoreObstacle) -> Void
    package let runner: @Sendable (DatastoreSetup) -> DatastoreRunner
    /// Whether the node has to take its snapshots.
    package var needsSnapshots = false
    /// Implements `cluster restore`, given `state-dir/cluster`.
    package var restore: (@Sendable (DatastoreSetup, String) -> any DatastoreRestore)?
    /// The admin kubeconfig that a server writes, for `cluster kubeconfig`.
    package var adminKubeconfig: (@Sendable (DatastoreSetup) -> String)?
    /// Whether the node issues etcd's certificates, which `cluster env` gives to clients.
    package var servesEtcdClients = false
    /// For what only K3s offers.
    package var k3s: (@Sendable (DatastoreSetup) -> K3sSettings)?

    /// In the order in which they are named to people.
    package static let all = [etcd, k3s, kubeadm, k0s, program]

    package static var kinds: [DatastoreKind] { all.map(\.kind) }

    /// What `--cluster` takes: `none, etcd or exec:PATH`.
    package static var choices: String {
        let choices = ([.none] + kinds).map {
            $0.takesPath ? "\($0.choice):PATH" : $0.choice + $0.remark
        }
        return choices.dropLast().joined(separator: ", ") + " or " + (choices.last ?? "")
    }

    /// `nil` for none.
    package static func of(_ kind: DatastoreKind) -> Datastore? {
        all.first { $0.kind.name == kind.name }
    }
}

/// What drivers are made from.
package struct DatastoreSetup: Sendable {
    /// What `up` was told.
    package var config: NodeConfig
    /// Where the node's state is or will be.
    package var stateDirectory: String?
    /// Names and addresses under which the Kubernetes API is reached besides those of the server at an
    /// address.
    package var apiNames: @Sendable (IPAddress) -> [String]
    /// The command that units ask before they start; see ``UnitGate``.
    package var gate: [String]
    /// The DNS zone of the mesh.
    package var zone: String = ""
    /// The shared API address of the mesh that a server's address belongs to.
    package var apiAddress: @Sendable (IPAddress) -> IPAddress? = { _ in nil }

    package init(
        config: NodeConfig, stateDirectory: String?,
        apiNames: @escaping @Sendable (IPAddress) -> [String], gate: [String]
    ) {
        self.config = config
        self.stateDirectory = stateDirectory
        self.apiNames = apiNames
        self.gate = gate
    }
}

/// Why a machine cannot run a datastore.
package struct DatastoreObstacle: Error, Hashable, Sendable {
    package var message: String
    /// What to do about it.
    package var fix: String

    /// - Throws: when a program is missing, or may not be executed.
    static func check(_ program: String, for kind: DatastoreKind) throws(DatastoreObstacle) {
        guard locateProgram(program) == nil else { return }
        try checkMode(of: [program], for: kind)
        throw DatastoreObstacle(
            message: "--cluster \(kind.choice): \(program) not found",
            fix: "install it, specify its path (--k3s-binary, exec:PATH), or pass --role none")
    }

    /// Names a program that is there and may not be executed.
    static func checkMode(
        of programs: [String], for kind: DatastoreKind
    ) throws(DatastoreObstacle) {
        guard let file = programs.lazy.compactMap(locateUnexecutable).first else { return }
        throw DatastoreObstacle(
            message: "--cluster \(kind.choice): \(file) is not executable",
            fix: "run `chmod +x \(file)`")
    }
}

/// Makes what runs a datastore, on the executor's thread.
package struct DatastoreRunner: Sendable {
    typealias Make =
        @Sendable (
            ClusterExecutor.Settings, CommandMailbox, @escaping @Sendable (HostReport) -> Void
        ) -> any DatastoreHost

    let make: Make

    /// Runs a datastore through a driver.
    ///
    /// - Parameter driver: made from the executor's directory and a descriptor that interrupts commands
    ///   when it is readable.
    static func driven(
        _ driver:
            @escaping @Sendable (_ directory: String, _ interrupt: Int32) ->
            any DatastoreDriver
    ) -> DatastoreRunner {
        DatastoreRunner { settings, mailbox, report in
            DrivenHost(
                settings: settings, driver: driver(settings.directory, mailbox.interrupt),
                mailbox: mailbox, report: report)
        }
    }
}
