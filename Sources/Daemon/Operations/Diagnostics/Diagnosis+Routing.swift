import MeshBase
import MeshNode

/// Subnet routes, the exit node and pod subnets. Problems with what this machine forwards are among
/// the findings about the host.
extension Diagnosis {
    var routeFindings: [Diagnostic] {
        (status.routes ?? []).compactMap { route in
            switch route.state {
            case .ignored:
                Diagnostic(
                    .routeNotAccepted, route.words,
                    remedy: Remedy(
                        .add(route.network, to: "accept-routes"),
                        "if you need this route"))
            case .offered where route.acceptedBy == []:
                Diagnostic(
                    .routeUnused, route.words,
                    remedy: Remedy(
                        .add(
                            route.network, to: "accept-routes",
                            on: .described("each node that needs this route"))))
            case .refused where details.deniedRoutes.contains(route.network):
                Diagnostic(
                    .routeRejected, route.words,
                    remedy: Remedy(.admin(.showPolicy))
                        .then(
                            .manual(
                                "list \(route.network) under networks in policy.yaml, with its router in via"
                            )
                        )
                        .then(.admin(.applyPolicy)))
            case .refused:
                Diagnostic(
                    .routeRejected, route.words,
                    remedy: Remedy(
                        .set(
                            "route", "\(route.lan ?? route.network)=PREFIX",
                            on: .described(
                                "its router, with another --route for each of its other subnets")),
                        "if it overlaps another network or contains an endpoint"
                    )
                    .then(.add("PREFIX", to: "accept-routes"))
                    .or(
                        .manual("advertise narrower subnets that avoid the conflict"),
                        "if the hosts must keep their addresses"))
            case .offered, .accepted: Diagnostic(.routeActive, route.words)
            // The node reports this itself.
            case .unreached: nil
            case .detached: Diagnostic(.routeDetached, route.words)
            }
        }
    }

    var exitFindings: [Diagnostic] {
        var findings: [Diagnostic] = []
        if let families = status.node.exit, !families.isEmpty {
            findings.append(
                Diagnostic(
                    .exitAdvertised,
                    "this machine is an exit node for " + families.joined(separator: " and ")))
        }
        if let exit = status.exit, exit.state == .carrying {
            findings.append(Diagnostic(.exitActive, exit.words))
        }
        if let exit = status.exit, exit.mayBeBehindPortal, probes.hasCaptivePortal {
            findings.append(
                Diagnostic(
                    .captivePortal,
                    "a captive portal on this network blocks the connection to \(exit.node), and the "
                        + "kill switch blocks the portal", remedy: .passingPortal()))
        }
        return findings
    }

    var podFindings: [Diagnostic] {
        (status.pods ?? []).map { pods in
            pods.state == .unreached
                ? Diagnostic(
                    .podsUnreachable, pods.words,
                    remedy: pods.fix.map { Remedy(.manual($0)) } ?? Remedy())
                : Diagnostic(.podsReachable, pods.words)
        }
    }
}

extension ExitModel {
    /// Whether a captive portal would explain why the exit node does not respond.
    var mayBeBehindPortal: Bool { isBlocking && state != .refused }
}
