import ClusterControl
import ClusterModel
import MeshBase
import Testing

@Suite("Spreading a rotated server secret") struct SecretRotationTests {
    private let secret = Array("rotated-secret".utf8)

    private func cluster() throws -> SimulatedMesh {
        var kind = DatastoreKind("k3s")
        kind.rotatesSecret = true
        return try SimulatedMesh.withAgents(listsClients: true, kind: kind)
    }

    @Test("The secret reaches servers that cannot start without it, and no agent")
    func secretNeedsNoDatastore() throws {
        var mesh = try cluster()
        for index in 0...2 { mesh.crash(index, withProcess: true) }
        for index in 0...2 { mesh.hosts[index].damage = .transient }
        mesh.hosts[1].rotatedSecret = secret
        mesh.lossPercent = 30
        for index in 0...2 { mesh.restart(index) }
        mesh.wait(60)
        #expect(mesh.hosts.map(\.rotatedSecret) == [secret, secret, secret, nil, nil])
    }

    @Test("The secret is sealed to neither a revoked server nor an impostor")
    func onlyMembersReceiveTheSecret() throws {
        var mesh = try cluster()
        mesh.crash(2, withProcess: true)
        mesh.addImpostor(of: 2, at: mesh.address(2))
        mesh.revoke([mesh.node(1)])
        mesh.history = []
        mesh.wait(30)
        let recipients = mesh.history.filter { $0.node == 0 }.compactMap {
            if case .shareSecret(let recipients) = $0.command { recipients } else { nil }
        }
        #expect(!recipients.isEmpty && recipients.allSatisfy(\.isEmpty))
    }

    @Test("A secret from an agent or an impostor never reaches the host")
    func onlyServersSendTheSecret() throws {
        var mesh = try cluster()
        for sender in [mesh.node(4), mesh.addImpostor(of: 2, at: mesh.address(2))] {
            mesh.deliver(.secret(secret), from: sender, to: 0)
        }
        mesh.wait(10)
        #expect(mesh.hosts[0].rotatedSecret == nil)
    }

    @Test("The bootstrap log gets zeros in place of the secret")
    func secretIsRedacted() {
        let (node, zeros) = (NodeID(.zero), secret.map { _ in UInt8(0) })
        let message = ClusterInput.message(JoinMessage.secret(secret).encoded, from: node)
        #expect(message.withoutSecrets == .message(JoinMessage.secret(zeros).encoded, from: node))
        let report = ClusterInput.report(.secretSealed(secret, for: node))
        #expect(report.withoutSecrets == .report(.secretSealed(zeros, for: node)))
    }
}
