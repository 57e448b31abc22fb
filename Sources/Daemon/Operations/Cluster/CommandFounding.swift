import Consensus
import HTTPAPI
import MeshBase
import MeshNode

/// Has the founding do what an operator decides where no quorum can; answers with what came of it at
/// once.
package struct CommandFounding: NodeOperation, Codable {
    package static let route: Route = "POST /v1/cluster"

    package enum Order: String, Codable, Hashable, Sendable, CaseIterable {
        /// Found on this machine.
        case found = "init"
        /// Give up on the founder that has the claim.
        case takeover
        /// Void everything that was founded, or choose between two clusters; needs `resetBase64`.
        case reset
    }

    let order: Order
    /// A reset or a choice that the mesh's root key signed, standard base64.
    let resetBase64: String?

    package init(_ order: Order) {
        self.order = order
        resetBase64 = nil
    }

    package init(signedReset: [UInt8]) {
        order = .reset
        resetBase64 = signedReset.base64
    }

    package func perform(on node: RunningNode) async throws(ControlFailure) -> ClusterStatusModel {
        let command = try operatorCommand()
        do throws(FoundingRefusal) {
            try await node.runtime.perform { state, now, actions throws(FoundingRefusal) in
                try state.execute(command, at: now, into: &actions)
            }
        } catch {
            throw ControlFailure(
                .refused, "\(error)", fix: "run `edgevpn-swift cluster explain` for the next steps")
        }
        return await ShowCluster().perform(on: node)
    }

    private func operatorCommand() throws(ControlFailure) -> OperatorCommand {
        switch order {
        case .found: return .found
        case .takeover: return .takeOver
        case .reset:
            guard let bytes = resetBase64.flatMap(decodeBase64) else {
                throw ControlFailure(
                    .invalid, "resetBase64 is missing or invalid",
                    fix: "send the signed reset in resetBase64")
            }
            return .reset(bytes)
        }
    }
}
