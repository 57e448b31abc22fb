import HTTPAPI
import MeshNode

/// Lifts the kill switch while the exit node is unreachable, for example to sign in to a captive portal.
package struct BypassExit: NodeOperation, Codable {
    package static let route: Route = "POST /v1/exit/bypass"
    /// In seconds.
    package static let durations: ClosedRange<Int> = 1...3_600

    private let seconds: Int

    package init(seconds: Int) {
        self.seconds = seconds
    }

    package func perform(on node: RunningNode) async throws(APIError) -> ExitModel {
        guard Self.durations.contains(seconds) else {
            throw APIError(
                .invalid, "a bypass cannot last \(seconds) seconds",
                fix: "pass a number from 1 to \(Self.durations.upperBound)")
        }
        let isBypassed = await node.runtime.perform { $0.bypassExit(for: .seconds(seconds)) }
        guard isBypassed, let exit = await node.runtime.status().exit else {
            throw APIError(
                .refused, "the kill switch is not blocking any traffic",
                fix: "run `edgevpn-swift doctor` to see the state of the exit node")
        }
        return ExitModel(exit)
    }
}
