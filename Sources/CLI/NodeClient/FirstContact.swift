import HTTPAPI
import MeshBase
import Operations
import ProcessSupport

/// Reports whether a node that has just started has found its mesh.
package enum FirstContact {
    /// Returns lines for the operator. A timeout is no error, because some machine has to be first.
    package static func wait(for client: APIClient, within limit: Duration) async throws -> [String]
    {
        var end = ContinuousClock.now + limit
        while true {
            let status = try? await client.ask(ShowStatus())
            let peers = status?.peers.filter(\.isReachable) ?? []
            let isConnected = !peers.isEmpty && status?.node.ipv4 != nil
            // Hostnames arrive with the ledger, shortly after the first session.
            if isConnected { end = min(end, ContinuousClock.now + .seconds(5)) }
            let areNamed = peers.allSatisfy { $0.hostname != nil }
            let isComplete = areNamed && status.map(missingMajority)?.isEmpty == true
            if isConnected && isComplete || ContinuousClock.now >= end {
                return status.map(report) ?? [
                    "warning: the node does not respond yet; run `edgevpn-swift doctor` to see the cause"
                ]
            }
            try await Task.sleep(for: .milliseconds(300))
        }
    }

    /// Returns the peers that do not respond, unless most peers do.
    ///
    /// Members ignore a newcomer whose token is closed. A revoked machine does not know that the
    /// token is closed, so it accepts the newcomer and passes on its list of members.
    private static func missingMajority(_ status: StatusModel) -> [PeerModel] {
        let missing = status.peers.filter { !$0.isReachable && !$0.isAway && $0.state != .left }
        return missing.count >= status.peers.count(where: \.isReachable) ? missing : []
    }

    private static func names(_ peers: [PeerModel]) -> String {
        peers.map(\.displayName).sorted().map { Remedy.Machine(nil, name: $0) }
            .names(joinedBy: "and")
    }

    /// Returns the lines for the status at the end of the wait.
    package static func report(_ status: StatusModel) -> [String] {
        let (peers, missing) = (status.peers.filter(\.isReachable), missingMajority(status))
        let address: String = status.node.ipv4.map { ", at \($0)" } ?? ""
        var lines: [String] = ["this machine is \(status.node.hostname)\(address)"]
        if peers.isEmpty {
            lines.append(
                "no other machine found yet; if one is running, run `edgevpn-swift doctor`")
        } else if missing.isEmpty {
            lines.append("connected to \(names(peers))")
        } else {
            lines.append(
                "warning: no response from \(names(missing)), only from \(names(peers))")
            lines.append(
                "if those machines are running, the token may be closed; run "
                    + "`edgevpn-swift admit \(status.node.id)` on a member that has the admin key")
        }
        lines += (status.node.warnings ?? []).map { "warning: \($0)" }
        if status.cluster.works {
            lines.append("the cluster is ready")
        } else if status.cluster.phase != .none {
            let outage = status.cluster.findings?.first { $0.level == .outage }
            let reason: String = outage?.text ?? status.cluster.reason ?? ""
            lines.append("the cluster is not ready yet" + (reason.isEmpty ? "" : ": \(reason)"))
            lines.append("to wait for it, run `edgevpn-swift wait-for cluster`")
        }
        return lines.map(\.printable)
    }
}
