import MeshBase
import MeshNode

/// A subnet route.
package struct RouteModel: Codable, Hashable, Sendable {
    package enum State: String, Codable, Hashable, Sendable, CaseIterable {
        /// This machine advertises the subnet.
        case offered
        /// This machine is configured to advertise the subnet, but has lost its own route to it.
        case detached
        /// The subnet is routed through ``RouteModel/carrier``.
        case accepted
        /// The route is accepted, but no node forwards it yet.
        case unreached
        /// The route is accepted, but cannot be used; see ``RouteModel/reason``.
        case refused
        /// Peers advertise the subnet, but this machine does not accept it.
        case ignored
    }

    /// Such as `192.168.7.0/24`.
    package var network: String
    /// The real LAN, if ``network`` is another prefix that it is advertised under (1:1 NAT).
    package var lan: String?
    package var state: State
    /// The hostnames or IDs of the nodes that advertise the subnet.
    package var offeredBy: [String]
    /// The nodes that accept the route, if this machine advertises it.
    package var acceptedBy: [String]?
    /// The hostname or ID of the active subnet router.
    package var carrier: String?
    package var reason: String?
    /// DNS servers in the subnet, as `SUFFIX=ADDRESS:PORT`.
    package var resolvers: [String]?

    /// - Parameter names: hostnames by node ID.
    init(_ route: RouteStatus, names: [NodeID: String]) {
        let name = { (machine: NodeID) in names[machine] ?? machine.short }
        network = "\(route.network)"
        lan = route.lan?.description
        offeredBy = route.offeredBy.map(name)
        if !route.resolvers.isEmpty {
            resolvers = route.resolvers.map { "\($0.suffix)=\($0.server)" }
        }
        switch route.state {
        case .offeredHere: (state, acceptedBy) = (.offered, route.acceptedBy.map(name))
        case .detached: state = .detached
        case .carried(let machine): (state, carrier) = (.accepted, name(machine))
        case .unreached: state = .unreached
        case .notForwarded: (state, reason) = (.unreached, "its router cannot forward to it")
        case .refused(let text): (state, reason) = (.refused, text)
        case .denied:
            state = .refused
            reason = "the access policy does not allow its router to advertise it"
        case .notAccepted: state = .ignored
        }
    }

    /// A one-line summary.
    package var words: String {
        let network = lan.map { "\(self.network) (mapped to LAN \($0))" } ?? self.network
        let machines = offeredBy.joined(separator: ", ")
        switch state {
        case .offered:
            let others = (acceptedBy ?? []).joined(separator: ", ")
            return "\(network) is advertised by this machine and "
                + (others.isEmpty ? "no peer accepts it" : "accepted by \(others)")
        case .detached:
            return "\(network) is not advertised because this machine cannot forward to it"
        case .accepted:
            let others = offeredBy.filter { $0 != carrier }.joined(separator: ", ")
            return "\(network) through \(carrier ?? machines)"
                + (others.isEmpty ? "" : ", standby \(others)")
                + (resolvers.map { ", DNS \($0.joined(separator: ", "))" } ?? "")
        case .unreached:
            return "\(network) from \(machines) is unreachable: \(reason ?? "no response")"
        case .refused: return "\(network) from \(machines) is rejected: \(reason ?? "")"
        case .ignored: return "\(network) from \(machines) is not accepted on this machine"
        }
    }
}
