import HTTPAPI
import Operations

/// Checks subnet routes. Problems with this machine's advertised routes are reported as node
/// warnings.
struct RoutesSection: DoctorSection {
    func examine(_ client: APIClient?) async -> [DoctorFinding] {
        guard let client, let status = try? await client.ask(ShowStatus()) else { return [] }
        return (status.routes ?? []).map { route in
            let option = "`edgevpn-swift up --accept-routes \(route.network)`"
            var fix: String?
            if route.state == .ignored {
                fix = "to use this route, restart this node with \(option)"
            } else if route.state == .offered, route.acceptedBy == [] {
                fix = "restart each node that needs this route with \(option)"
            } else if route.state == .refused {
                fix =
                    "if it overlaps a local network, advertise it under another prefix on its "
                    + "router: `--route \(route.lan ?? route.network)=PREFIX`"
            }
            let isGood = fix == nil && [.offered, .accepted].contains(route.state)
            return DoctorFinding(
                section: "routes", level: isGood ? .good : .note, text: route.words, fix: fix)
        }
    }
}
