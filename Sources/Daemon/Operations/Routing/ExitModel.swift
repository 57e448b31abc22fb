import MeshBase
import MeshNode

/// The exit node through which this machine reaches the Internet.
package struct ExitModel: Codable, Hashable, Sendable {
    package enum State: String, Codable, Hashable, Sendable, CaseIterable {
        /// The exit node forwards all traffic that has no more specific route.
        case carrying
        /// No node has this name.
        case unknown
        /// The exit node is unreachable.
        case unreached
        /// The node is reachable but does not forward traffic; see ``ExitModel/reason``.
        case refused
    }

    /// The exit node's hostname, or the configured name.
    package var node: String
    package var state: State
    /// The families that the exit node forwards: `IPv4` and `IPv6`. Traffic of any other family is
    /// blocked meanwhile.
    package var families: [String]
    /// `block` or `direct`: what happens to traffic while the exit node is unreachable.
    package var fallback: String
    /// Why no traffic is forwarded.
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
            case .itself, .notOffered, .denied, .cutOff: .refused
            }
        guard state != .carrying else { return }
        let finding = exit.state.diagnostic(Remedy.Machine(exit.machine, name: exit.name))
        reason = state == .refused ? finding.message : finding.text
    }

    /// A one-line summary.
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
