/// The files that a node keeps in its state directory, and how each survives damage.
package enum StateFile: String, CaseIterable, Sendable {
    case identity, membership, defaults, options, exposed, servers
    case bootstrapping = "founding", leases, voters, ledger, revocations
    case peers, dht, contacts, port, timestamp, hardware, quarantine, trap, lock
    case protection
    case adminLog = "admin-log"
    case discoverySecret = "discovery-secret"
    case optionHistory = "option-history"
    case takenHostnames = "taken-hostnames"
    case bootstrapAmnesiac = "founding.amnesiac"
    case leasesAmnesiac = "leases.amnesiac"

    package enum Recovery: Sendable {
        /// The node starts without the content, and creates it again.
        case rebuilt
        /// The node starts without the content, and members send it again.
        case fetched
        /// A second file has the same content.
        case copied
        /// The file has the content twice. A node that loses both stops voting.
        case twoSlots
    }

    package static let copySuffix: String = ".copy"

    package var recovery: Recovery {
        switch self {
        case .identity, .membership, .defaults, .options, .optionHistory, .exposed, .servers,
            .adminLog:
            .copied
        case .bootstrapping, .bootstrapAmnesiac, .leases, .leasesAmnesiac: .twoSlots
        case .voters, .ledger, .discoverySecret: .fetched
        case .peers, .dht, .contacts, .port, .timestamp, .hardware, .quarantine, .trap, .lock,
            .takenHostnames, .protection, .revocations:
            .rebuilt
        }
    }

    /// The names of all files and copies.
    package static var allNames: [String] {
        allCases.flatMap {
            [$0.rawValue] + ($0.recovery == .copied ? [$0.rawValue + copySuffix] : [])
        }
    }

    init?(path: String) { self.init(rawValue: String(path.split(separator: "/").last ?? "")) }
}
