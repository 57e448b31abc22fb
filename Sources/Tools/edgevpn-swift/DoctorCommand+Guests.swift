import HTTPAPI
import Operations

/// Checks the guests.
struct GuestsSection: DoctorSection {
    func examine(_ client: APIClient?) async -> [DoctorFinding] {
        guard let client, let status = try? await client.ask(ShowStatus()) else { return [] }
        return (status.guests ?? []).map { guest in
            let member = status.peers.first { $0.hostname == guest.member }
            let isGone = member.map { $0.state == .dead || $0.state == .left } ?? false
            let remove = "`edgevpn-swift guest remove \(guest.name)`"
            var text = guest.words
            var fix: String?
            if isGone {
                text += ", which is offline"
                fix =
                    "run `edgevpn-swift guest show \(guest.name)` for the settings that connect "
                    + "the guest through this machine"
            } else if guest.ipv4 == nil {
                text +=
                    " without IPv4: its address belongs to a node or is outside the mesh's "
                    + "address range"
                fix = "remove the guest with \(remove) and add it again"
            }
            return DoctorFinding(
                section: "guests", level: fix == nil ? .good : .note, text: text, fix: fix)
        }
    }
}
