/// Subnet routes, the exit node and pod subnets. Problems with what this machine forwards are among
/// the findings about the host.
extension Diagnosis {
    var routeFindings: [DoctorFinding] {
        (status.routes ?? []).map { route in
            switch route.state {
            case .ignored:
                DoctorFinding(
                    .routeNotAccepted, .note, route.words,
                    fix: "to use this route, "
                        + advice(
                            adding: route.network, to: "accept-routes", details?.acceptedRoutes)
                )
            case .offered where route.acceptedBy == []:
                // Only that node knows which routes its list must keep.
                DoctorFinding(
                    .routeUnused, .note, route.words,
                    fix: "on each node that needs this route, `edgevpn-swift doctor` prints the "
                        + "command that accepts it")
            case .refused where route.reason == RouteModel.deniedReason:
                DoctorFinding(
                    .routeRejected, .note, route.words,
                    fix: "list \(route.network) under networks in the policy file, with its router "
                        + "in via, and run `edgevpn-swift access apply FILE`")
            case .refused:
                DoctorFinding(
                    .routeRejected, .note, route.words,
                    fix:
                        "if it overlaps a local network, advertise it under another prefix: on its "
                        + "router, run `edgevpn-swift set --route \(route.lan ?? route.network)"
                        + "=PREFIX` with another --route for each of its other subnets")
            case .offered, .accepted: DoctorFinding(.routeActive, .good, route.words)
            case .unreached: DoctorFinding(.routeUnreachable, .note, route.words)
            case .detached: DoctorFinding(.routeDetached, .note, route.words)
            }
        }
    }

    var exitFindings: [DoctorFinding] {
        var findings: [DoctorFinding] = []
        if let families = status.node.exit, !families.isEmpty {
            findings.append(
                DoctorFinding(
                    .exitAdvertised, .good,
                    "this machine is an exit node for " + families.joined(separator: " and ")))
        }
        if let exit = status.exit { findings.append(finding(about: exit)) }
        return findings
    }

    private func finding(about exit: ExitModel) -> DoctorFinding {
        guard exit.state != .carrying else { return DoctorFinding(.exitActive, .good, exit.words) }
        guard exit.mayBeBehindPortal else {
            return DoctorFinding(
                .exitUnavailable, .problem, exit.words,
                fix: "select another member with `edgevpn-swift set --exit-node NAME`, or run "
                    + "`edgevpn-swift set --exit-node off`")
        }
        let bypass = "run `edgevpn-swift exit-node bypass` and sign in with a browser"
        guard probes.hasCaptivePortal else {
            return DoctorFinding(
                .exitUnavailable, .problem, exit.words,
                fix: "check that \(exit.node) is running; if this network has a captive portal, "
                    + bypass)
        }
        return DoctorFinding(
            .captivePortal, .problem,
            "a captive portal on this network blocks the connection to \(exit.node), and the "
                + "kill switch blocks the portal", fix: bypass)
    }

    var podFindings: [DoctorFinding] {
        (status.pods ?? []).map { pods in
            pods.state == .unreached
                ? DoctorFinding(.podsUnreachable, .problem, pods.words, fix: pods.fix)
                : DoctorFinding(.podsReachable, .good, pods.words)
        }
    }
}

extension ExitModel {
    /// Whether a captive portal would explain why the exit node does not respond.
    var mayBeBehindPortal: Bool { isBlocking && state != .refused }
}
