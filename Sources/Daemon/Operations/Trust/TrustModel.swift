import AdminLog
import ClusterModel
import MeshBase
import MeshNode

/// Which nodes are members and which keys are admins, according to one node. Keys and node IDs have
/// 64 hexadecimal digits.
package struct TrustModel: Codable, Hashable, Sendable {
    package enum Status: String, Codable, Hashable, Sendable, CaseIterable {
        case member, pending, revoked
    }

    package var meshID: String
    /// The responding node's ID.
    package var node: String
    package var status: Status = .member
    /// The key that created the token.
    package var root: String
    package var owner: String
    /// The value of the `owner` option, until the node receives the transfer to that key.
    package var awaitedOwner: String?
    /// The admin keys other than the owner's.
    package var admins: [String] = []
    package var tokenOpen: Bool = true
    /// Whether a credential is closed, but no rotated discovery secret is current.
    package var needsRotation: Bool = false
    /// The responding node and every other member, by ID.
    package var members: [TrustMemberModel] = []
    package var pending: [PendingNodeModel] = []
    package var invitations: [InvitationModel] = []
    package var alarms: [AdminAlarmModel] = []
    /// The names of the datastore's servers and agents, including revoked ones not yet removed.
    package var datastoreServers: [String] = []
    package var datastoreAgents: [String] = []
    /// The secrets that a `server` and an `agent` hold. Empty without a datastore.
    package var datastoreSecrets: [String: [ExposedSecretModel]] = [:]
    /// The hashes of the owner's delegations, ledger entries and cluster resets and choices, which
    /// a transfer of ownership must list.
    package var ownerObjects: [String] = []
    package var revoked: [RevokedNodeModel] = []
    /// The name of the datastore's kind.
    package var datastore: String?
    /// By node ID, the highest role that each machine has ever had in the datastore.
    package var grantedRoles: [String: TrustMemberModel.Role] = [:]
    /// The used part of the admin log, and of each admin key's quota.
    package var logPercent: Int = 0
    package var quotaPercent: [String: Int] = [:]
    /// The invitation that the node was started with, if it had joined before.
    package var unusedInvitation: String?
    /// The mesh's DNS zone.
    package var zone: String?
    /// Always empty.
    package var checkpointBlockers: [String] = []
    /// The IDs of the members whose joins the node is known to have.
    package var synchronizedSponsors: [String] = []
    /// How many revocations the ledger holds.
    package var ledgerRevocations: Int = 0

    /// How current the node's view is.
    package var contact: ContactStage?

    package init(meshID: String, node: String, root: String, owner: String) {
        self.meshID = meshID
        self.node = node
        self.root = root
        self.owner = owner
    }
}

package struct TrustMemberModel: Codable, Hashable, Sendable {
    package enum Role: String, Codable, Hashable, Sendable, CaseIterable {
        case server, agent
    }

    package var id: String
    /// The name in the mesh's DNS zone.
    package var hostname: String?
    /// The name that the machine requested, if another machine has that name too.
    package var requestedHostname: String?
    /// `token`, or the ID of an invitation. Absent for a node that is not a member.
    package var credential: String? = "token"
    /// The role and the name in the datastore.
    package var role: Role?
    package var datastoreName: String?
    package var online: Bool = true
    /// Absent if the machine is online, or has not been seen since the responding node started.
    package var lastSeenSeconds: Int64?
    /// When the responding node first learned of the member.
    package var firstContactUnixSeconds: Int64?
    /// Whether the member runs a release that ignores the admin log.
    package var outdated: Bool = false
    /// Whether the member has reported the same admin log as the responding node.
    package var confirmed: Bool = true
    /// The highest version of the member's ledger entries, which a `forget` entry specifies.
    package var ledgerVersion: UInt64 = 0
    /// The protocol release and the membership certificate.
    package var release: UInt16?
    package var certificateBase64: String?
    package var addresses: [String] = []
    /// The subnets that the member advertises, and the prefixes within which it accepts routes.
    package var routes: [String] = []
    package var acceptedRoutes: [String] = []
    package var offersExit: Bool = false
    /// Whether the member is normally offline.
    package var visitor: Bool = false
    /// Whether the member responds at an address in the token or in `peer`.
    package var configuredPeer: Bool = false

    package init(id: String, hostname: String?) {
        self.id = id
        self.hostname = hostname
    }

    /// The hostname, or else the start of the ID.
    package var label: String { hostname ?? String(id.prefix(8)) }
}

package struct RevokedNodeModel: Codable, Hashable, Sendable {
    package var id: String
    /// `token`, or the ID of an invitation. Absent if the responding node does not know it.
    package var credential: String?
    /// Whether the ledger revokes the node, which no change of the admin log undoes.
    package var inLedger: Bool
    /// The datastore secrets that the machine was given, until the operator acknowledges them.
    package var secrets: [ExposedSecretModel]?
}

/// A datastore secret that a revocation does not invalidate.
package struct ExposedSecretModel: Codable, Hashable, Sendable {
    package struct RemedyStep: Codable, Hashable, Sendable {
        package var text: String
        package var command: String?
    }

    /// A stable code, such as `ca-keys` or `server-token`.
    package var kind: String
    package var summary: String
    /// What an attacker can still do with the secret.
    package var risk: String
    /// How to replace it. Empty if nothing needs to be done.
    package var steps: [RemedyStep]

    init(_ secret: ExposedSecret) {
        kind = secret.kind.rawValue
        summary = secret.summary
        risk = secret.risk
        steps = secret.steps.map { RemedyStep(text: $0.text, command: $0.command) }
    }
}

/// A node with a certificate that is neither a member nor revoked.
package struct PendingNodeModel: Codable, Hashable, Sendable {
    package var id: String
    /// `token`, or the ID of an invitation. Absent if the invitation is unknown.
    package var credential: String?
    /// The source of its last hello, as `address:port`.
    package var endpoint: String?
    package var firstSeenSeconds: Int64
    package var lastSeenSeconds: Int64
}

package struct InvitationModel: Codable, Hashable, Sendable {
    package enum State: String, Codable, Hashable, Sendable, CaseIterable {
        case open, used, expired, closed
    }

    /// The public key of the invitation's issuer.
    package var id: String
    package var state: State
    package var uses: Int
    package var remainingUses: Int
    /// Absent if the invitation never expires.
    package var expiresUnixSeconds: Int64?
    package var sponsors: [String]
    /// The access policy groups of the machines that join with it. Absent if there are none.
    package var groups: [String]?
    /// The key that signed the invitation.
    package var admin: String

    init(_ invitation: Invitation, in log: AdminState, at now: WallTime) {
        let terms = invitation.terms
        let end = terms.validity.upperBound
        id = "\(terms.issuer)"
        uses = terms.uses
        remainingUses = log.remainingUses(of: invitation)
        state =
            if !invitation.isOpen { .closed } else if remainingUses == 0 {
                .used
            } else if now.seconds > end { .expired } else { .open }
        expiresUnixSeconds = end == .max ? nil : end
        sponsors = log.sponsors(of: invitation).map { "\($0)" }
        groups = terms.groups.isEmpty ? nil : terms.groups.sorted()
        admin = "\(invitation.admin)"
    }
}

/// A condition of the admin log that needs an operator.
package struct AdminAlarmModel: Codable, Hashable, Sendable {
    /// The code of the matching `doctor` finding.
    package var code: String
    package var text: String
    package var fix: String

    package init(_ alarm: AdminAlarm) {
        let finding = alarm.diagnostic
        (code, text, fix) = (finding.code, finding.text, finding.remedy.text)
    }
}

extension Credential {
    /// The form in API responses.
    package var text: String {
        switch self {
        case .token: "token"
        case .invitation(let issuer): "\(issuer)"
        }
    }
}

extension Exposure {
    package var secrets: [ExposedSecretModel] {
        DatastoreKind(datastore).exposedSecrets(of: wasServer ? .server : .agent).map(
            ExposedSecretModel.init)
    }
}
