import AdminLog
import MeshBase
import MeshNode
import Simulator
import Testing

extension Simulation {
    func id(of index: Int) throws -> NodeID {
        try #require(nodeID(of: index))
    }

    /// Runs until `isDone` holds, and fails the test if that takes longer than `seconds`.
    func require(
        _ what: String, within seconds: Int, sourceLocation: SourceLocation = #_sourceLocation,
        _ isDone: (Simulation) -> Bool
    ) throws {
        let hasHappened = run(until: now + .seconds(seconds), isDone: isDone)
        try #require(
            hasHappened, "\(what): \(outstandingProblems)\n\(traceTail(30))",
            sourceLocation: sourceLocation)
    }

    /// Signs a command with the root key and submits it on one machine.
    func administer(on index: Int = 0, _ sign: (AdminSigner) throws -> AdminCommand) throws {
        let first = try #require(node(of: index))
        let command = try sign(
            AdminSigner(
                key: rootKey, meshID: first.configuration.token.meshID,
                state: first.adminLog.state, now: clock(of: index).wall))
        let result = perform(on: index) { $0.trust.submit(command, &$0.context) }
        try #require(result?.rejected.isEmpty == true)
    }
}
