import MeshNode
import RecoveryPlanning
import Simulator
import Testing

extension Simulation {
    /// Signs the orders of a recovery with the root key, and submits them on a machine.
    func recover(_ intent: RecoveryIntent, on index: Int) throws {
        let node = try #require(self.node(of: index))
        let plan = try RecoveryPlan(intent, RecoveryState(node, at: clock(of: index).boot))
        for order in plan.orders(signedWith: rootKey, meshID: node.configuration.token.meshID) {
            try perform(on: index) { try $0.cluster.execute(.order(order), &$0.context) }
        }
    }
}
