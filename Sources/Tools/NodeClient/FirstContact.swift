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
            if isConnected && areNamed || ContinuousClock.now >= end {
                return status.map(report) ?? [
                    "warning: the node does not respond yet; run `edgevpn-swift doctor` to see the cause"
                ]
            }
            try await Task.sleep(for: .milliseconds(300))
        }
    }

    private static func report(_ status: StatusModel) -> [String] {
        let peers: [Remedy.Machine] = status.peers.filter(\.isReachable)
            .map { Remedy.Machine(nil, name: $0.hostname ?? String($0.id.prefix(8))) }
            .sorted { $0.name < $1.name }
        let address: String = status.node.ipv4.map { ", at \($0)" } ?? ""
        var lines: [String] = ["this machine is \(status.node.hostname)\(address)"]
        if peers.isEmpty {
            lines.append(
                "no other machine found yet; if one is running, run `edgevpn-swift doctor`")
        } else {
            lines.append("connected to \(peers.names(joinedBy: "and"))")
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
