import MeshNode

/// The exit node through which this machine reaches the Internet.
package struct ExitModel: Codable, Hashable, Sendable {
    package enum State: String, Codable, Hashable, Sendable, CaseIterable {
        /// The member carries what no more specific route covers.
        case carrying
        /// No machine of the mesh has the name.
        case unknown
        /// The member does not answer.
        case unreached
        /// It answers and carries nothing; ``ExitModel/reason`` says why.
        case refused
    }

    /// The member, by hostname or as it was named.
    package var node: String
    package var state: State
    /// `IPv4` and `IPv6`, as far as the member carries them. Nothing of the others leaves meanwhile.
    package var families: [String]
    /// `block` or `direct`: what happens to packets while the member is away.
    package var fallback: String
    /// Why nothing is carried.
    package var reason: String?
    /// Present while `exit-node bypass` has lifted the kill switch.
    package var bypassed: Bool?

    /// Whether the kill switch drops Internet traffic now.
    package var isBlocking: Bool { state != .carrying && fallback == "block" && bypassed != true }

    init(_ exit: ExitStatus) {
        node = exit.name
        families = exit.state.families.names
        fallback = exit.fallback.rawValue
        bypassed = exit.isBypassed ? true : nil
        state =
            switch exit.state {
            case .carrying: .carrying
            case .unknown: .unknown
            case .unreached: .unreached
            case .itself, .outdated, .notOffered, .cutOff: .refused
            }
        if state != .carrying { reason = exit.state.text(name: exit.name) }
    }

    /// The member and what it carries, in a few words.
    package var words: String {
        guard let reason else {
            return "through \(node), " + families.joined(separator: " and ")
                + (families.count == 1 ? " only" : "")
        }
        return reason
            + (isBlocking
                ? "; Internet traffic is blocked" : "; Internet traffic bypasses the exit node")
    }
}
