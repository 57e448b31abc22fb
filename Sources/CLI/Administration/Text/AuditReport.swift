import HTTPAPI
import Operations

/// The output of `audit`.
package struct AuditReport: Encodable {
    private let owner: String
    private let admins: [String]
    private let tokenOpen: Bool
    private let unconfirmed: [AdminOutcome.Machine]
    private let outdated: [AdminOutcome.Machine]
    private let entries: [AdminEntryModel]

    package init(from client: APIClient) async throws {
        let trust = try await client.trust()
        let members = AdminOutcome("", trust: trust)
        owner = trust.owner
        admins = trust.admins
        tokenOpen = trust.tokenOpen
        unconfirmed = members.unconfirmed
        outdated = members.outdated
        entries = try await client.ask(ShowAdminLog()).entries
    }

    package var text: String {
        var lines = ["owner  \(owner)"] + admins.map { "admin  \($0)" }
        lines.append("token  \(tokenOpen ? "open" : "closed")\n")
        lines.append(entries.isEmpty ? "the admin log is empty" : entryTable(entries))
        if !entries.isEmpty, !unconfirmed.isEmpty {
            lines.append("\nnot confirmed yet by \(list(unconfirmed))")
        }
        return lines.joined(separator: "\n")
    }
}
