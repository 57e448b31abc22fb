import AccessPolicy
import AdminLog
import HTTPAPI
import Membership
import MeshBase
import MeshNode
import Operations

/// What a machine is allowed to do in the mesh.
package struct MachineRights: Encodable, Hashable, Sendable {
    package enum Status: String, Encodable, Sendable {
        case member, pending, revoked, forgotten
    }

    package var status: Status
    /// Both are sorted, and empty unless the machine is a member.
    package var groups: [String] = []
    package var roles: [String] = []
    /// What its grants allow on any machine. ``roles`` lists it too.
    var access: MachineAccess = []

    private enum CodingKeys: CodingKey { case status, groups, roles }
}

extension MachineRights {
    fileprivate init(_ member: AccessEndpoint, grant: MachineAccess, _ policy: ResolvedPolicy) {
        let roles = [
            "agent": policy.agents, "exit node": policy.exits, "server": policy.servers,
            "subnet router": policy.networks.values.flatMap(\.via),
        ]
        let access = grant.union(
            MachineAccess(policy.grants.filter { member.matches($0.from) }.map(\.access)))
        self.init(
            status: .member, groups: member.groups,
            roles: (roles.filter { member.matches($1) }.keys + access.names.map { "\($0) access" })
                .sorted(), access: access)
    }
}

/// A node's members and admin log, as they are or as a command would leave them.
package struct MeshState {
    let trust: TrustModel
    private(set) var log: AdminState
    /// The log under which the members have reported their routes.
    let reportedLog: AdminState
    private var suspendedJoins: [AdminEntry] = []
    /// The nodes that the ledger revokes.
    private(set) var withdrawn: Set<NodeID> = []
    private var credentials: [NodeID: Credential] = [:]
    private(set) var members: [NodeID: TrustMemberModel] = [:]
    /// The pending and revoked nodes.
    private var others: Set<NodeID> = []

    /// - Parameter answer: `nil` for a release without the admin log.
    package init(_ trust: TrustModel, _ answer: ShowAdminLog.Answer?) throws {
        self.trust = trust
        log = try answer?.state() ?? AdminState(owner: NodeID(.zero))
        reportedLog = log
        suspendedJoins = try answer?.suspendedBase64.map(decodeEntries) ?? []
        for member in trust.members {
            members[try add(member.id, credential: member.credential)] = member
        }
        for node in trust.pending { others.insert(try add(node.id, credential: node.credential)) }
        for node in trust.revoked {
            // If the credential is unknown, assume that voiding the revocation readmits the node.
            let id = try add(node.id, credential: node.credential ?? "token")
            others.insert(id)
            if node.inLedger { withdrawn.insert(id) }
        }
    }

    private mutating func add(_ text: String, credential: String?) throws -> NodeID {
        let id = try nodeID(text, "member")
        credentials[id] = try credential.map(Credential.init)
        return id
    }

    /// Returns the state after a command.
    package func applying(_ entries: [AdminEntry], withdrawing list: RevocationList? = nil)
        -> MeshState
    {
        let owner = entries.last { if case .transfer = $0.body { true } else { false } }?.signer
        var next = with(
            AdminState(
                entries: log.entries.values + suspendedJoins + entries, owner: owner ?? log.owner))
        guard let list else { return next }
        next.withdrawn.formUnion(list.serials.keys.filter { members[$0]?.certificate == nil })
        next.withdrawn.formUnion(members.filter { $1.certificate.map(list.covers) == true }.keys)
        return next
    }

    /// Returns the same machines under another log.
    func with(_ log: AdminState) -> MeshState {
        var next = self
        next.log = log
        return next
    }

    var machines: Set<NodeID> {
        others.union(members.keys).union(withdrawn).union(log.revoked).union(log.admitted)
    }

    var keys: Set<NodeID> { trust.owner.isEmpty ? [] : log.admins.union([log.owner]) }

    /// `nil` if all traffic is allowed.
    var policy: SignedPolicy? { log.policy.flatMap { $0.content.isEmpty ? nil : $0 } }

    func credential(of node: NodeID) -> Credential? { credentials[node] }

    func status(of node: NodeID) -> MachineRights.Status {
        let status =
            withdrawn.contains(node)
            ? .revoked : log.status(of: node, credential: credentials[node])
        guard status == .member else { return status == .revoked ? .revoked : .pending }
        return log.isForgotten(node, version: members[node]?.ledgerVersion ?? 0)
            ? .forgotten : .member
    }

    /// Decodes the policy.
    func makeEvaluator() -> AccessEvaluator {
        policy.map { AccessEvaluator(content: $0.content) } ?? Self.unrestricted
    }

    func endpoint(of node: NodeID, _ evaluator: AccessEvaluator) -> AccessEndpoint {
        evaluator.machine(node, invitedGroups: log.groups(of: node, credential: credentials[node]))
    }

    /// What `access grant` has given a machine.
    func grant(of node: NodeID) -> MachineAccess {
        MachineAccess(rawValue: log.grants[node]?.access ?? 0)
    }

    func rights(of nodes: [NodeID]) -> [MachineRights] {
        let evaluator = makeEvaluator()
        return nodes.map { node in
            guard status(of: node) == .member else {
                return MachineRights(status: status(of: node))
            }
            return MachineRights(
                endpoint(of: node, evaluator), grant: grant(of: node), evaluator.policy)
        }
    }

    /// The rights of a machine that would join now, by its credential.
    func rightsOfNewMachines(at now: WallTime) -> [String: MachineRights] {
        let evaluator = makeEvaluator()
        var rights: [String: MachineRights] = [:]
        for credential in log.openCredentials(at: now) {
            var groups: Set<String> = []
            if case .invitation(let issuer) = credential {
                groups = log.invitation(issuer: issuer)?.terms.groups ?? []
            }
            rights[credential.text] = MachineRights(
                evaluator.machine(NodeID(.zero), invitedGroups: groups), grant: [], evaluator.policy
            )
        }
        return rights
    }

    /// Without a policy, every machine may have every role.
    private static let unrestricted = AccessEvaluator(
        ResolvedPolicy(
            networks: ["all": PolicyNetwork(ranges: [], via: [.everyone])], servers: [.everyone],
            agents: [.everyone], exits: [.everyone]))
}

extension TrustMemberModel {
    fileprivate var certificate: MembershipCertificate? {
        certificateBase64.flatMap { [UInt8](base64: $0) }.flatMap {
            try? MembershipCertificate(decoding: $0)
        }
    }
}

extension ShowAdminLog.Answer {
    func decoded() throws -> [AdminEntry] { try decodeEntries(entriesBase64) }

    func state() throws -> AdminState {
        AdminState(entries: try decoded(), owner: try nodeID(owner, "owner"))
    }
}

private func decodeEntries(_ text: String) throws -> [AdminEntry] {
    guard let entries = try? AdminEntry.decode(batch: [UInt8](base64: text) ?? []) else {
        throw APIClientError.invalidResponse("the admin log cannot be decoded")
    }
    return entries
}
