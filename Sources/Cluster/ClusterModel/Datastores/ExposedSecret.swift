/// A datastore secret that a revoked machine knew. Revocation replaces no secret.
package struct ExposedSecret: Hashable, Sendable {
    /// The raw values are stable, for JSON output.
    package enum Kind: String, Hashable, Sendable {
        case caKeys = "ca-keys"
        case clientCertificate = "client-certificate"
        case serverToken = "server-token"
        case agentToken = "agent-token"
        case storedData = "stored-data"
        case driverSecrets = "driver-secrets"
    }

    /// One step of a remedy.
    package struct Step: Hashable, Sendable {
        /// An instruction that starts with a verb.
        package var text: String
        /// The shell command for the step, if there is one.
        package var command: String?
    }

    package var kind: Kind
    /// What the machine knew, as a noun phrase.
    package var summary: String
    /// What an attacker can still do with it.
    package var risk: String
    /// In order. Empty if nothing needs to be done.
    package var steps: [Step]
}

extension DatastoreKind {
    /// Returns the secrets that a machine in `role` knew, in the order in which to replace them.
    package func exposedSecrets(of role: DatastoreRole) -> [ExposedSecret] {
        switch (name, role) {
        case (DatastoreKind.none.name, _): []
        case ("etcd", .server): [.etcdCAKey, .etcdData]
        case ("etcd", .agent): [.etcdCertificate, .etcdData]
        case ("k3s", .server): [.caKeys, .k3sServerToken, .allSecrets]
        case ("k3s", .agent): [.kubeletCertificate, .k3sAgentToken, .podSecrets]
        case ("k0s", .server), ("kubeadm", .server): [.caKeys, .allSecrets]
        case ("k0s", .agent), ("kubeadm", .agent): [.kubeletCertificate, .podSecrets]
        default: [.driverSecrets(of: role)]
        }
    }
}

extension ExposedSecret {
    private static let etcdRisk =
        "etcd's certificates never expire, so its ports must stay closed outside the mesh"

    fileprivate static let etcdCAKey = ExposedSecret(
        kind: .caKeys, summary: "etcd's CA key", risk: etcdRisk, steps: [])

    fileprivate static let etcdCertificate = ExposedSecret(
        kind: .clientCertificate, summary: "an etcd client certificate", risk: etcdRisk, steps: [])

    fileprivate static let etcdData = ExposedSecret(
        kind: .storedData, summary: "everything stored in etcd",
        risk: "passwords and keys that applications stored there remain valid",
        steps: [Step(text: "Replace the passwords and keys that are stored in etcd.")])

    fileprivate static let caKeys = ExposedSecret(
        kind: .caKeys, summary: "the cluster's CA keys and its service account key",
        risk: "Kubernetes cannot revoke certificates, so anyone with these keys who reaches the "
            + "cluster's ports is a cluster administrator",
        steps: [Step(text: "Move the workloads to a new cluster. Only a new CA is a complete fix.")]
    )

    fileprivate static let k3sServerToken = ExposedSecret(
        kind: .serverToken, summary: "the K3s server token and the shared agent token",
        risk: "the server token admits servers and decrypts the CA keys in snapshots; the agent "
            + "token admits agents, and K3s has no command to rotate it",
        steps: [
            Step(
                text: "Rotate the server token on one server. The other servers adopt it.",
                command: "k3s token rotate"),
            Step(
                text: "Wait a minute, then restart K3s on each server in turn. K3s accepts the "
                    + "previous token until then.",
                command: "systemctl restart k3s"),
            Step(
                text: "Take a snapshot, because earlier ones need the previous token.",
                command: "k3s etcd-snapshot save"),
        ])

    fileprivate static let k3sAgentToken = ExposedSecret(
        kind: .agentToken, summary: "its K3s agent token",
        risk: "the token is deleted with the Node, unless K3s lacks `k3s token create` and all "
            + "agents share one token",
        steps: [])

    fileprivate static let kubeletCertificate = ExposedSecret(
        kind: .clientCertificate, summary: "its kubelet certificate",
        risk: "Kubernetes cannot revoke certificates, so anyone with it who reaches the "
            + "cluster's ports can register the Node again and receive pods",
        steps: [])

    fileprivate static let allSecrets = ExposedSecret(
        kind: .storedData, summary: "every Kubernetes Secret",
        risk: "the passwords and keys in them remain valid",
        steps: [
            Step(
                text: "List the Secrets, and replace each one.",
                command: "kubectl get secrets --all-namespaces")
        ])

    fileprivate static let podSecrets = ExposedSecret(
        kind: .storedData, summary: "the Secrets of the pods that ran on it",
        risk: "the passwords and keys in them remain valid",
        steps: [Step(text: "Replace the Secrets that those pods used.")])

    fileprivate static func driverSecrets(of role: DatastoreRole) -> ExposedSecret {
        ExposedSecret(
            kind: .driverSecrets,
            summary: role == .server
                ? "the join secret from the driver, and the datastore's keys and data"
                : "the join secret from the driver, and the data that it could read",
            risk: "they remain valid wherever the datastore listens outside the mesh",
            steps: [Step(text: "Replace them as the datastore's documentation describes.")])
    }
}
