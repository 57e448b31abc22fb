import AdminLog
import Administration
import Cryptography
import MeshBase
import Operations
import Testing

func node(_ id: String) throws -> NodeID {
    NodeID(try #require([UInt8](hex: id).flatMap { Bytes32($0) }))
}

/// Members and an admin log, without a node.
struct TestMesh {
    private static let owner = SigningKey(seed: SecretBytes(.zero))
    private static let meshID = [UInt8](repeating: 1, count: 16)
    private static let now = WallTime(seconds: 0)

    var trust: TrustModel
    private var log = AdminLogInstance(AdminLogConfiguration(meshID: meshID, root: owner.publicKey))

    init(_ trust: TrustModel) { self.trust = trust }

    var signer: AdminSigner {
        AdminSigner(key: Self.owner, meshID: Self.meshID, state: log.state, now: Self.now)
    }

    func state() throws -> MeshState { try MeshState(trust, .init(log, names: [:])) }

    mutating func submit(_ command: AdminCommand) {
        var actions: [AdminLogAction] = []
        #expect(log.submit(command, at: .zero, into: &actions).rejected == [:])
    }

    func review(_ request: AdminRequest) throws -> (AdminPlan, [AdminRisk]) {
        let before = try state()
        let after = before.applying(request.command.entries)
        let plan = AdminPlan(from: before, to: after, at: Self.now)
        return (plan, request.risks(of: plan, from: before, to: after))
    }
}
