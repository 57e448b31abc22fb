import AdminLog
import Operations
import ProcessSupport

/// The result of a command that added entries to the admin log.
package struct AdminOutcome: Encodable {
    /// The hostname is only a label, so a plan stays the same when a collision renames the machine.
    package struct Machine: Encodable, Hashable, Sendable {
        package let id: String
        package let hostname: String?

        var label: String { hostname.map { "\($0) (\(shortID(id)))" } ?? shortID(id) }

        package static func == (left: Machine, right: Machine) -> Bool { left.id == right.id }

        package func hash(into hasher: inout Hasher) { hasher.combine(id) }
    }

    package let summary: String
    /// `true` if nothing was submitted.
    package private(set) var dryRun: Bool?
    /// What the command has changed, or would change.
    var plan: AdminPlan?
    var risks: [AdminRisk] = []
    /// The hashes of the new entries.
    let entries: [String]
    /// The members that have not reported the new entries yet.
    private(set) var unconfirmed: [Machine] = []
    /// The members whose release is not supported.
    private(set) var outdated: [Machine] = []
    var revoked: [Machine]?
    /// The revoked machines that the datastore still lists, by their names there.
    var stillInDatastore: [String]?
    /// The datastore secrets that the revoked machines held.
    var secrets: [ExposedSecretModel]?
    /// A new public key, and the file with its private half.
    var key: String?
    var keyFile: String?
    /// What a new access policy removes and adds.
    var changes: [String]?
    /// The warnings that were shown before the policy was applied.
    var warnings: [String]?
    /// The servers' hostnames after `cluster scale`.
    var servers: [String]?
    var notes: [String] = []

    init(_ summary: String, entries: [String] = [], trust: TrustModel? = nil) {
        self.summary = summary
        self.entries = entries
        if let trust { readConfirmations(in: trust) }
    }

    mutating func readConfirmations(in trust: TrustModel) {
        let members = trust.members.sorted { $0.label < $1.label }
        unconfirmed = members.filter { !$0.confirmed }.map(Machine.init)
        outdated = members.filter(\.outdated).map(Machine.init)
    }

    package init(dryRunOf plan: AdminPlan? = nil, risks: [AdminRisk] = [], notes: [String] = []) {
        self.init("dry run: nothing was changed; the command would have these effects")
        dryRun = true
        self.plan = plan
        self.risks = risks
        self.notes = notes
    }

    /// The plan and its risks.
    package var effects: [String] { (plan?.lines ?? []) + risks.map(\.line) }

    package var text: String { describe(with: effects) }

    /// For a command that has shown its plan before its progress.
    package var textAfterProgress: String { describe(with: dryRun == true ? effects : []) }

    private func describe(with effects: [String]) -> String {
        var lines = [summary] + effects
        if unconfirmed.isEmpty, !entries.isEmpty {
            lines.append("every member has confirmed the change")
        }
        if !unconfirmed.isEmpty {
            lines.append(
                "not confirmed yet by \(list(unconfirmed)); a member applies the change when it "
                    + "reaches any member that has it")
        }
        lines += notes
        if let secrets, !secrets.isEmpty {
            lines.append(
                "\nThe machine was given these datastore secrets, which a revocation does not replace:"
            )
            for secret in secrets {
                lines.append("- \(secret.summary): \(secret.risk)")
                lines += secret.steps.map { "  \($0.text)" + ($0.command.map { " `\($0)`" } ?? "") }
            }
        }
        return lines.joined(separator: "\n")
    }
}

func list(_ machines: [AdminOutcome.Machine]) -> String {
    machines.map(\.label).joined(separator: ", ").printable
}

func list(_ members: [TrustMemberModel]) -> String { list(members.map(AdminOutcome.Machine.init)) }

extension AdminOutcome.Machine {
    init(_ member: TrustMemberModel) { self.init(id: member.id, hostname: member.hostname) }
}
