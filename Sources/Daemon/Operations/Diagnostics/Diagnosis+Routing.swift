import MeshBase
import MeshNode

/// Subnet routes, the exit node and pod subnets. Problems with what this machine forwards are among
/// the findings about the host.
extension Diagnosis {
    var routeFindings: [Diagnostic] {
        (status.routes ?? []).map { route in
            switch route.state {
            case .ignored:
                Diagnostic(
                    .routeNotAccepted, .note, route.words,
                    fix: "to use this route, "
                        + advice(
                            adding: route.network, to: "accept-routes", details?.acceptedRoutes)
                )
            case .offered where route.acceptedBy == []:
                // Only that node knows which routes its list must keep.
                Diagnostic(
                    .routeUnused, .note, route.words,
                    fix: "on each node that needs this route, `edgevpn-swift doctor` prints the "
                        + "command that accepts it")
            case .refused where details?.deniedRoutes.contains(route.network) == true:
                Diagnostic(
                    .routeRejected, .note, route.words,
                    fix: "list \(route.network) under networks in the policy file, with its router "
                        + "in via, and run `edgevpn-swift access apply FILE`")
            case .refused:
                Diagnostic(
                    .routeRejected, .note, route.words,
                    fix:
                        "if it overlaps a local network, advertise it under another prefix: on its "
                        + "router, run `edgevpn-swift set --route \(route.lan ?? route.network)"
                        + "=PREFIX` with another --route for each of its other subnets")
            case .offered, .accepted: Diagnostic(.routeActive, .good, route.words)
            case .unreached: Diagnostic(.routeUnreachable, .note, route.words)
            case .detached: Diagnostic(.routeDetached, .note, route.words)
            }
        }
    }

    var exitFindings: [Diagnostic] {
        var findings: [Diagnostic] = []
        if let families = status.node.exit, !families.isEmpty {
            findings.append(
                Diagnostic(
                    .exitAdvertised, .good,
                    "this machine is an exit node for " + families.joined(separator: " and ")))
        }
        if let exit = status.exit { findings.append(finding(about: exit)) }
        return findings
    }

    private func finding(about exit: ExitModel) -> Diagnostic {
        guard exit.state != .carrying else { return Diagnostic(.exitActive, .good, exit.words) }
        let remedy = details?.exitRemedy ?? Remedy(.run(.set(.exitNode("off")), on: .thisMachine))
        guard exit.mayBeBehindPortal else {
            return Diagnostic(.exitUnavailable, .problem, exit.words, remedy: remedy)
        }
        let bypass = "run `edgevpn-swift exit-node bypass` and sign in with a browser"
        guard probes.hasCaptivePortal else {
            return Diagnostic(
                .exitUnavailable, .problem, exit.words,
                remedy: remedy.or(.manual(bypass), "if this network has a captive portal"))
        }
        return Diagnostic(
            .captivePortal, .problem,
            "a captive portal on this network blocks the connection to \(exit.node), and the "
                + "kill switch blocks the portal", fix: bypass)
    }

    var podFindings: [Diagnostic] {
        (status.pods ?? []).map { pods in
            pods.state == .unreached
                ? Diagnostic(.podsUnreachable, .problem, pods.words, fix: pods.fix)
                : Diagnostic(.podsReachable, .good, pods.words)
        }
    }
}

extension ExitModel {
    /// Whether a captive portal would explain why the exit node does not respond.
    var mayBeBehindPortal: Bool { isBlocking && state != .refused }
}
