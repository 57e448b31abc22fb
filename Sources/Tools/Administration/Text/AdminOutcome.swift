import Operations
import ProcessSupport

/// The result of a command that added entries to the admin log.
package struct AdminOutcome: Encodable {
    package struct Machine: Encodable {
        package let id: String
        package let hostname: String?

        init(_ member: TrustMemberModel) {
            id = member.id
            hostname = member.hostname
        }

        var label: String { hostname.map { "\($0) (\(shortID(id)))" } ?? shortID(id) }
    }

    let summary: String
    /// The hashes of the new entries.
    let entries: [String]
    /// The members that have not reported the new entries yet.
    let unconfirmed: [Machine]
    /// The members whose release ignores the admin log.
    let outdated: [Machine]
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
    var notes: [String] = []

    init(_ summary: String, entries: [String] = [], trust: TrustModel? = nil) {
        self.summary = summary
        self.entries = entries
        let members = (trust?.members ?? []).sorted { $0.label < $1.label }
        unconfirmed = members.filter { !$0.confirmed && !$0.outdated }.map(Machine.init)
        outdated = members.filter(\.outdated).map(Machine.init)
    }

    package var text: String {
        var lines = [summary]
        if unconfirmed.isEmpty, outdated.isEmpty, !entries.isEmpty {
            lines.append("every member has confirmed the change")
        }
        if !unconfirmed.isEmpty {
            lines.append(
                "not confirmed yet by \(list(unconfirmed)); a member applies the change when it "
                    + "reaches any member that has it")
        }
        if !outdated.isEmpty { lines.append(outdatedWarning(outdated)) }
        lines += notes
        if let secrets, !secrets.isEmpty {
            lines.append("\nThe machine knew these datastore secrets, which are not replaced:")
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

func outdatedWarning(_ machines: [AdminOutcome.Machine]) -> String {
    "warning: upgrade \(list(machines)): earlier releases ignore the admin log, so they accept a "
        + "closed token and reject invited nodes"
}
