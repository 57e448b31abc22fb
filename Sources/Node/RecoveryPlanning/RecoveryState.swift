import AdminLog
import Bootstrap
import ClusterModel
import MeshBase
import MeshNode

/// What the node on which a recovery runs knows of the mesh and the cluster.
package struct RecoveryState: Sendable {
    package struct Member: Sendable {
        package let id: NodeID
        package let hostname: String?
        package let isOnline: Bool
        /// The role in the datastore now, and the highest that the machine has ever had.
        package var role: DatastoreRole?
        package var highestRole: DatastoreRole?
        package var credential: Credential?

        package init(id: NodeID, hostname: String?, isOnline: Bool) {
            self.id = id
            self.hostname = hostname
            self.isOnline = isOnline
        }
    }

    package let node: NodeID
    package let duties: AppointmentReport
    /// This node and every other member.
    package let members: [Member]
    package let log: AdminLogInstance
    /// The nodes that the admin log or the ledger revokes.
    package let revoked: Set<NodeID>

    package init(
        node: NodeID, duties: AppointmentReport, members: [Member], log: AdminLogInstance,
        revoked: Set<NodeID>
    ) {
        self.node = node
        self.duties = duties
        self.members = members
        self.log = log
        self.revoked = revoked
    }

    /// Reads a node in this process. The command line builds the same from the API.
    package init(_ node: Node, at now: BootInstant) {
        let (report, names) = (node.trustReport, node.hostnames)
        let (roles, view) = (node.cluster.grantedRoles(node.records), node.cluster.coordinator.view)
        let members = report.members.map { found in
            var member = Member(
                id: found.id, hostname: names[found.id],
                isOnline: node.isOnline(found.id))
            if view.agents.contains(where: { $0.node == found.id }) { member.role = .agent }
            if view.members.contains(where: { $0.node == found.id }) { member.role = .server }
            member.highestRole = roles[found.id]
            member.credential = found.credential
            return member
        }
        self.init(
            node: node.configuration.identity.node, duties: node.appointmentReport(at: now),
            members: members, log: node.adminLog, revoked: Set(report.revoked.map(\.id)))
    }

    func member(_ id: NodeID) -> Member? { members.first { $0.id == id } }

    func label(_ id: NodeID) -> String { Self.label(id, hostname: member(id)?.hostname) }

    /// The names by which an operator can specify a member.
    func names(of id: NodeID) -> [String] {
        [member(id)?.hostname, id.description].compactMap(\.self)
    }

    func labels(_ ids: [NodeID]) -> String { ids.map(label).joined(separator: ", ") }

    static func label(_ id: NodeID, hostname: String?) -> String {
        hostname.map { "\($0.printable) (\(id.short))" } ?? id.short
    }
}

/// A backup that has been decrypted and verified.
package struct RecoveryBackup: Sendable {
    /// The node that wrote it.
    package let origin: NodeID
    /// When it was written, as text for the operator.
    package let created: String
    package let manifest: BackupManifest
    package let mesh: MeshBackup

    package init(origin: NodeID, created: String, manifest: BackupManifest, mesh: MeshBackup) {
        self.origin = origin
        self.created = created
        self.manifest = manifest
        self.mesh = mesh
    }
}

/// What the operator has asked for.
package enum RecoveryIntent: Sendable {
    /// `cluster restore BACKUP`.
    case rebuild(RecoveryBackup)
    /// The same from a snapshot that is not encrypted, whose origin cannot be verified.
    case rebuildFromSnapshot(path: String)
    /// `cluster adopt`, with the description of what happens to the K3s.
    case adopt(steps: [String])
    /// `cluster reset`. Without a founder, the voters elect one.
    case reset(founder: NodeID?, evenIfReady: Bool)
    /// `cluster keep`.
    case keep(HistorySelection)
    /// `cluster restore` on a server, with a snapshot or with its present data.
    case restoreInPlace(snapshot: String?, without: [String])
    /// `cluster appoint`.
    case appoint
}

/// How the operator has named a history.
package enum HistorySelection: Sendable {
    /// See ``KnownCluster/name``.
    case id(String)
    case founder(NodeID)
}

/// Why a command cannot work. Nothing has changed.
package struct RecoveryRefusal: Error, Codable, Hashable, Sendable {
    package let text: String
    package let fix: String

    init(_ text: String, fix: String) {
        self.text = text
        self.fix = fix
    }

    static let outdated: RecoveryRefusal = RecoveryRefusal(
        "the cluster has changed since the plan was shown, and nothing was changed",
        fix: "run the command again")
}
