import ClusterModel
import Testing

@Suite("Secrets that a revoked machine knew") struct ExposedSecretTests {
    @Test(
        "Only servers knew the CA keys, and every role exposed stored data",
        arguments: ["etcd", "k3s", "k0s", "kubeadm"])
    func onlyServersKnewTheCAKeys(name: String) {
        let server = DatastoreKind(name).exposedSecrets(of: .server).map(\.kind)
        let agent = DatastoreKind(name).exposedSecrets(of: .agent).map(\.kind)
        #expect(server.contains(.caKeys) && server.contains(.storedData))
        #expect(!agent.contains(.caKeys) && !agent.contains(.serverToken))
        #expect(agent.contains(.clientCertificate) && agent.contains(.storedData))
    }

    @Test("The K3s server token is rotated before K3s is restarted")
    func k3sTokenIsRotatedFirst() {
        let token = DatastoreKind("k3s").exposedSecrets(of: .server)
            .first { $0.kind == .serverToken }
        #expect(
            token?.steps.map(\.command) == [
                "k3s token rotate", "systemctl restart k3s", "k3s etcd-snapshot save",
            ])
    }

    @Test("An external driver gets general advice, and a mesh without a datastore gets none")
    func otherKinds() {
        #expect(DatastoreKind("program").exposedSecrets(of: .agent).map(\.kind) == [.driverSecrets])
        #expect(DatastoreKind.none.exposedSecrets(of: .server).isEmpty)
    }
}
