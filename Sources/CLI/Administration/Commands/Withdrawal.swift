import AdminLog
import Cryptography
import HTTPAPI
import Ledger
import Membership
import MeshBase
import Operations
import ProcessSupport

/// The machines, issuers and epochs that one `withdraw` command revokes. It leaves the token open.
package struct Withdrawal: Encodable {
    /// Node IDs.
    private var machines: [String] = []
    private let issuers: [String]
    private let beforeEpoch: UInt32?
    private var list = RevocationList()
    private var dryRun: Bool?
    private var plan: AdminPlan?
    private var risks: [AdminRisk] = []
    package private(set) var text: String = ""

    private enum CodingKeys: CodingKey { case machines, issuers, beforeEpoch, dryRun, plan, risks }

    /// - Parameter names: hostnames, node IDs or node ID prefixes.
    private init(
        machines names: [String], throughSerial serial: UInt64?, issuers: [String],
        beforeEpoch: UInt32?, trust: TrustModel
    ) throws(CommandFailure) {
        self.issuers = issuers
        self.beforeEpoch = beforeEpoch
        for member in try trust.members(names, "withdraw", orNonMembers: true) {
            guard member.id != trust.node || names.contains(where: { $0.lowercased() == member.id })
            else {
                throw .usageError(
                    "withdraw", "\(member.label) is the node that this command is connected to",
                    fix: "connect to another node with --api, or specify the full node ID")
            }
            let id = try nodeID(member.id, "withdraw")
            machines.append("\(id)")
            list.revoke(id, throughSerial: serial ?? .max)
        }
        for text in issuers { list.withdraw(issuer: try nodeID(text, "--issuer")) }
        if let beforeEpoch { list.raiseMinimumEpoch(to: beforeEpoch) }
        guard list.serials.count + list.issuers.count <= RevocationList.limit else {
            throw CommandFailure.usageError(
                "withdraw",
                "cannot revoke more than \(RevocationList.limit) machines and issuers at once",
                fix: "split the list across several commands")
        }
    }

    /// Revokes in the ledger with the root key, and in the admin log with any other admin key or if
    /// the ledger is nearly full.
    ///
    /// - Parameter keyFile: `nil` to look in the key store.
    package static func perform(
        machines: [String], throughSerial serial: UInt64?, issuers: [String], beforeEpoch: UInt32?,
        keyFile: String?, client: APIClient, prompt: Prompt
    ) async throws -> Withdrawal {
        let key = try await AdminKey.find(in: keyFile, for: client) { [$0.owner] + $0.admins }
        let trust = try await client.trust()
        var withdrawal = try Withdrawal(
            machines: machines, throughSerial: serial, issuers: issuers, beforeEpoch: beforeEpoch,
            trust: trust)
        let log = try await client.ask(ShowAdminLog(isBrief: true))
        let session = try AdminSession(client, trust: trust, log: log, key: key, prompt: prompt)
        let outcome = try await session.perform(withdrawal.request(in: session), wait: .zero)
        (withdrawal.dryRun, withdrawal.plan, withdrawal.risks) = (
            outcome.dryRun, outcome.plan, outcome.risks
        )
        withdrawal.text = ([outcome.summary] + outcome.effects).joined(separator: "\n")
        return withdrawal
    }

    private func request(in session: AdminSession) throws -> AdminRequest {
        let lines =
            machines.map { "machine \($0) revoked" } + issuers.map { "issuer \($0) revoked" }
            + (beforeEpoch.map { ["epochs before \($0) revoked"] } ?? [])
        let isBroad = !issuers.isEmpty || beforeEpoch != nil
        let needsLedger = isBroad || list.serials.values.contains { $0 != .max }
        let usesLog =
            session.state.isAdmin(session.key.id)
            && ("\(session.key.id)" != session.trust.root || !needsLedger && session.sparesLedger)
        if usesLog, needsLedger {
            throw CommandFailure.refused(
                "only the key that created the token can revoke a serial number, an issuer or an "
                    + "epoch", fix: "specify only machines, or run `edgevpn-swift token close`")
        }
        // The servers remove every machine that the admin log revokes.
        let listed = session.trust.members.filter { $0.role != nil && machines.contains($0.id) }
        if usesLog, !listed.isEmpty {
            throw CommandFailure.refused(
                "this key cannot revoke \(Administration.list(listed)) without a removal from the datastore",
                fix: "run `edgevpn-swift revoke`, which does both")
        }
        let command =
            usesLog
            ? try session.sign { try $0.withdraw(Set(list.serials.keys), secret: $1) }
            : AdminCommand(entries: [])
        var request = AdminRequest(lines.joined(separator: "\n"), command)
        request.withdrawal = usesLog ? nil : list
        request.excluded = Set(isBroad ? session.trust.members.map(\.id) : machines)
        if isBroad {
            request.otherRisks = [
                AdminRisk(
                    .force,
                    "revoking an issuer or an epoch can lock out every machine, including this one",
                    fix: "check the plan")
            ]
        }
        return request
    }
}

extension AdminSession {
    /// Whether the ledger's remaining revocations are kept for what the admin log cannot express.
    fileprivate var sparesLedger: Bool {
        trust.ledgerRevocations >= LedgerLimits.rootEntries / 2
    }
}

extension RevokeMembership {
    init(_ list: RevocationList, key: AdminKey) {
        let value = list.encode()
        let entry = LedgerEntry.policy(
            key: "withdrawn-\(Array(sha256(value).bytes.prefix(16)).hex)", value: value,
            meshID: key.meshID, rootKey: key.signingKey)
        self.init(signedEntry: entry.encode())
    }
}
