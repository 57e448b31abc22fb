import Bootstrap
import HTTPAPI
import LinuxIO
import MeshBase
import MeshNode
import RecoveryPlanning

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
    /// A reset, choice, appointment or supersession signed with the admin key, in standard base64.
    let resetBase64: String?

    package init(_ order: Order) {
        self.order = order
        resetBase64 = nil
    }

    package init(_ signed: BootstrapOrder) {
        order = .reset
        resetBase64 = signed.encoded.base64
    }

    package func perform(on node: RunningNode) async throws(APIError) -> ClusterStatusModel {
        let command = try operatorCommand()
        if case .order(.reset) = command {
            let now = SystemClock.boot()
            let duties = await node.runtime.read { $0.appointmentReport(at: now) }
            do throws(RecoveryRefusal) {
                try RecoveryPlan.requirePossibleFounder(duties)
            } catch {
                throw APIError(.refused, error.text, fix: error.fix)
            }
        }
        do throws(BootstrapCommandError) {
            try await node.runtime.perform { state throws(BootstrapCommandError) in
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
            guard let bytes = resetBase64.flatMap([UInt8].init(base64:)) else {
                throw APIError(
                    .invalid, "resetBase64 is missing or invalid",
                    fix: "send the signed reset in resetBase64")
            }
            guard let signed = try? BootstrapOrder(decoding: bytes) else {
                throw APIError(
                    .refused, "the request is not a valid reset",
                    fix: "use `edgevpn-swift cluster reset`")
            }
            return .order(signed)
        }
    }
}
