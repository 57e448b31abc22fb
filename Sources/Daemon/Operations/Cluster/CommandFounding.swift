import Consensus
import HTTPAPI
import MeshBase
import MeshNode

/// Applies an operator's decision to the cluster bootstrap, for cases that no quorum can decide.
/// Responds with the immediate result.
package struct CommandFounding: NodeOperation, Codable {
    package static let route: Route = "POST /v1/cluster"

    package enum Order: String, Codable, Hashable, Sendable, CaseIterable {
        /// Bootstrap the cluster on this machine.
        case found = "init"
        /// Replace the founder that holds the claim.
        case takeover
        /// Discard the cluster, choose between two clusters, or appoint a machine; requires `resetBase64`.
        case reset
    }

    let order: Order
    /// A reset, choice or appointment signed with the admin key, in standard base64.
    let resetBase64: String?

    package init(_ order: Order) {
        self.order = order
        resetBase64 = nil
    }

    package init(signedReset: [UInt8]) {
        order = .reset
        resetBase64 = signedReset.base64
    }

    package func perform(on node: RunningNode) async throws(APIError) -> ClusterStatusModel {
        let command = try operatorCommand()
        if case .reset(let bytes) = command, bytes.count == FoundingReset.encodedCount {
            try await ShowDuties().perform(on: node).requirePossibleFounder()
        }
        do throws(FoundingCommandError) {
            try await node.runtime.perform { state throws(FoundingCommandError) in
                try state.cluster.execute(command, &state.context)
            }
        } catch {
            throw APIError(
                .refused, "\(error)", fix: "run `edgevpn-swift cluster explain` for the next steps")
        }
        return await ShowCluster().perform(on: node)
    }

    private func operatorCommand() throws(APIError) -> OperatorCommand {
        switch order {
        case .found: return .found
        case .takeover: return .takeOver
        case .reset:
            guard let bytes = resetBase64.flatMap(decodeBase64) else {
                throw APIError(
                    .invalid, "resetBase64 is missing or invalid",
                    fix: "send the signed reset in resetBase64")
            }
            return .reset(bytes)
        }
    }
}
