import ClusterModel
import MeshBase
import NetAddress

/// The arguments of `cluster restore`.
package struct RestoreCommand: Hashable, Sendable {
    /// An absolute path; `nil` to use the current data.
    package var snapshot: String?
    /// Servers that are stopped or lost, by hostname, datastore name or node ID.
    package var without: [String]
    package var allowsForeign: Bool
    /// Whether to run only the checks.
    package var isDryRun: Bool = false

    package init(snapshot: String?, without: [String], allowsForeign: Bool) {
        self.snapshot = snapshot
        self.without = without
        self.allowsForeign = allowsForeign
    }
}

/// The arguments of `cluster upgrade`.
package struct UpgradeCommand: Hashable, Sendable {
    /// An absolute path, the same on every machine.
    package var file: String
    package var allowsAnyVersion: Bool

    package init(file: String, allowsAnyVersion: Bool) {
        self.file = file
        self.allowsAnyVersion = allowsAnyVersion
    }
}

/// Why a restore or an upgrade did not start. Nothing was stopped or changed.
package struct MaintenanceRejection: Error, Hashable, Sendable {
    package enum Kind: Hashable, Sendable { case invalid, notFound, refused, unavailable }

    package var kind: Kind
    package var text: String
    package var fix: String

    package static let notRestorable = MaintenanceRejection(
        .refused, "this node does not run a datastore that can be restored",
        fix: "run the command on a server of an etcd, K3s or kubeadm cluster")
    package static let notK3s = MaintenanceRejection(
        .refused, "this node does not run K3s", fix: "run the command on a K3s server")

    init(_ kind: Kind, _ text: String, fix: String) {
        self.kind = kind
        self.text = text
        self.fix = fix
    }

    init(_ obstacle: Obstacle) { self.init(.refused, obstacle.text, fix: obstacle.remedy.text) }
}

/// The progress of the last restore or upgrade that this run of the node started.
package struct MaintenanceProgress: Hashable, Sendable {
    package enum State: Hashable, Sendable {
        case running, done
        case failed(String)
    }

    package var state: State
    package var steps: [String]
    package var waitingFor: String?
}

/// An output of ``RestoreCoordinator``, ``UpgradeCoordinator`` or ``UpgradeParticipant``.
package enum MaintenanceAction: Hashable, Sendable {
    /// Each state machine waits for the result before it requests another task.
    case run(MaintenanceTask)
    /// Write this node's entry in the ledger bucket `cluster`, unless it is unchanged.
    case publish(key: String, value: [UInt8])
    /// The operator's command was rejected or, for `nil`, has started.
    case reply(MaintenanceRejection?)
    case notice(String)
    case warning(String)
    case error(String)
}

/// What a restore or an upgrade reads from the rest of the node.
package struct MaintenanceView: Sendable {
    let node: NodeID
    let cluster: ClusterView
    let now: BootInstant
    package var roster: Roster
    /// The change that this machine may make now.
    package var granted: PlannedChange?
    /// These two include this node.
    package var hostnames: [NodeID: String] = [:]
    package var addresses: [NodeID: IPAddress] = [:]
    /// The history of each other server of this bootstrap, unless the owner has discarded it.
    package var histories: [NodeID: RestoreMark] = [:]
    /// Whether such a server has the same mark as this one, but other writes.
    package var hasOtherBranch: Bool = false
    /// Whether the owner has chosen another history of this bootstrap over this data on this server.
    package var isDiscarded: @Sendable (LocalHistory) -> Bool = { _ in false }
    /// The ledger bucket `cluster`, by key and owner.
    package var entries: [String: [NodeID: [UInt8]]] = [:]

    /// How often an operation in progress checks liveness, readiness and its time limits.
    static let checkInterval: Duration = .milliseconds(500)
    /// The pause before a task is repeated. It also bounds the work that a member's requests cause.
    static let retryInterval: Duration = .seconds(2)

    package init(node: NodeID, cluster: ClusterView, at now: BootInstant) {
        self.node = node
        self.cluster = cluster
        roster = Roster(node: node)
        self.now = now
    }

    func name(of node: NodeID) -> String { hostnames[node] ?? node.short }

    /// Returns the well-formed entries with this key.
    func decoded<Value>(_ key: String, _ decode: ([UInt8]) throws -> Value) -> [NodeID: Value] {
        (entries[key] ?? [:]).compactMapValues { try? decode($0) }
    }

    func isReachable(_ machine: NodeID) -> Bool {
        roster.machines[machine]?.state ?? .unreachable != .unreachable
    }
}
