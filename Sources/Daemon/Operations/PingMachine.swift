import DNS
import HTTPAPI
import MeshBase
import MeshNode
import NetAddress

/// Sends one probe through the tunnel to a node and waits for the reply.
package struct PingMachine: NodeOperation, Codable {
    package static let route: Route = "POST /v1/ping"

    /// A node ID or a unique prefix of one, a hostname, or a mesh address.
    let node: String
    /// 1...60,000; absent means 1,000.
    let timeoutMs: Int?

    package init(node: String, timeoutMs: Int? = nil) {
        self.node = node
        self.timeoutMs = timeoutMs
    }

    package func perform(on asked: RunningNode) async throws(APIError) -> PingModel {
        let timeout = timeoutMs ?? 1_000
        guard (1...60_000).contains(timeout) else {
            throw APIError(
                .invalid, "timeoutMs is out of range: \(timeout)",
                fix: "use 1 to 60000 milliseconds")
        }
        guard let target = await asked.runtime.read({ $0.machines.member(named: node) }) else {
            if let owner = await asked.runtime.read({ $0.names.owner(ofName: node) }) {
                throw APIError(
                    .notFound, "\(node.prefix(80)) is not a node: the name belongs to \(owner)",
                    fix: "connect to one of its ports instead; `edgevpn-swift status` lists the "
                        + "ports and the ready machines, which you can ping")
            }
            throw APIError(
                .notFound, "unknown node \(node.prefix(80))",
                fix: "run `edgevpn-swift peers` to list the nodes")
        }
        let status = await asked.runtime.status()
        if target == status.id {
            return PingModel(id: "\(target)", hostname: status.hostname, rttMs: 0)
        }
        let roundTrip = await asked.runtime.ping(target, timeout: .milliseconds(timeout))
        let peer = await asked.runtime.status().peers.first { $0.id == target }
        return PingModel(
            id: "\(target)", hostname: peer?.hostname, rttMs: roundTrip?.inMilliseconds,
            path: peer?.endpoint.map(PeerModel.Path.init),
            endpoint: peer?.endpoint.flatMap { $0.isRelayed ? nil : "\($0)" },
            denied: await asked.pingDenial(to: target))
    }
}

/// The result of one probe.
package struct PingModel: Codable, Hashable, Sendable {
    /// The node id that was probed.
    package var id: String
    package var hostname: String?
    /// The round-trip time; absent if the probe timed out.
    package var rttMs: Double?
    package var path: PeerModel.Path?
    package var endpoint: String?
    /// Present if the access policy denies ICMP echo to the node. The probe itself is not filtered.
    package var denied: AccessExplanationModel?
}
