import FoundationEssentials
import Operations
import ProcessSupport

func memberTable(_ members: [TrustMemberModel]) -> String {
    let sorted = members.sorted {
        ($0.firstContactUnixSeconds ?? 0, $0.label) < ($1.firstContactUnixSeconds ?? 0, $1.label)
    }
    return table(
        ["NAME", "ID", "ROLE", "LAST SEEN", "FIRST CONTACT"],
        sorted.map {
            [
                $0.hostname ?? "-", String($0.id.prefix(16)), $0.role?.rawValue ?? "-",
                $0.online ? "online" : $0.lastSeenSeconds.map(age) ?? "unknown",
                $0.firstContactUnixSeconds.map(date) ?? "unknown",
            ]
        })
}

/// Shows full IDs, because `admit` requires them.
package func pendingTable(_ nodes: [PendingNodeModel]) -> String {
    table(
        ["ID", "CREDENTIAL", "ENDPOINT", "FIRST SEEN", "LAST SEEN"],
        nodes.map {
            [
                $0.id, $0.credential.map(shortID) ?? "unknown", $0.endpoint ?? "-",
                age($0.firstSeenSeconds), age($0.lastSeenSeconds),
            ]
        })
}

package func invitationTable(_ trust: TrustModel) -> String {
    let names = Dictionary(trust.members.map { ($0.id, $0.label) }) { first, _ in first }
    return table(
        ["ID", "STATE", "USES LEFT", "EXPIRES", "SPONSORS", "GROUPS"],
        trust.invitations.map {
            [
                shortID($0.id), $0.state.rawValue, "\($0.remainingUses) of \($0.uses)",
                $0.expiresUnixSeconds.map(date) ?? "never",
                $0.sponsors.map { names[$0] ?? shortID($0) }.joined(separator: ", "),
                $0.groups?.joined(separator: ", ") ?? "-",
            ]
        })
}

func entryTable(_ entries: [AdminEntryModel]) -> String {
    table(
        ["DATE", "ENTRY", "SIGNER", "ACTION"],
        entries.map { [date($0.dateUnixSeconds), shortID($0.hash), shortID($0.signer), $0.text] })
}

/// A signer chooses the date of its entry, so any value must be printable.
package func date(_ unixSeconds: Int64) -> String {
    guard (0..<253_402_300_800).contains(unixSeconds) else { return "invalid" }
    return Date(timeIntervalSince1970: Double(unixSeconds)).formatted(.iso8601)
}

func age(_ seconds: Int64) -> String {
    switch seconds {
    case ..<120: "\(seconds) s ago"
    case ..<7_200: "\(seconds / 60) min ago"
    case ..<172_800: "\(seconds / 3_600) h ago"
    default: "\(seconds / 86_400) days ago"
    }
}
