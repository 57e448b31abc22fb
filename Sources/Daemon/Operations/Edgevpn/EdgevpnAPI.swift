/// The paths of edgevpn's HTTP API, with its field names, so that existing scripts keep working.
package enum EdgevpnAPI {
    static let operations: [any NodeOperation.Type] = [
        ShowSummary.self, ListMachines.self, ListNodes.self, ListPeerstore.self, ListUsers.self,
        ListServices.self, ListFiles.self, ListDNS.self, AnnounceDNS.self, ShowLedger.self,
        ShowBucket.self, ShowValue.self, PutValue.self, DeleteValues.self,
    ]

    /// The response to a write. edgevpn's client requires this state, although the write is complete.
    package struct Announcement: Codable, Hashable, Sendable {
        var state: String = "Announcing"

        enum CodingKeys: String, CodingKey {
            case state = "State"
        }
    }
}
