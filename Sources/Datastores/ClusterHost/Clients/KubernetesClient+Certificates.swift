import JSONCoding
import Cryptography
import Glibc
import LinuxIO
import MeshBase

extension KubernetesClient {
    private struct SigningRequest: Decodable {
        struct Spec: Decodable { let expirationSeconds: Int? }
        struct Status: Decodable { let certificate: String? }

        let spec: Spec
        let status: Status?
    }

    /// Has the cluster sign a CSR, which works the same way for every cluster type.
    func issue(_ request: [UInt8], for user: KubernetesUser) throws(HostFailure)
        -> KubernetesCertificate
    {
        guard user.template.isSubject(of: request) else {
            throw HostFailure(
                "the certificate request does not have the machine's current name and groups")
        }
        if user == .serviceWatcher { try createWatcherRole(for: user.name) }
        let name = "edgevpn-swift-\(SystemRandom.bytes(8).hex)"
        try create(
            .certificateRequests,
            [
                "metadata": ["name": .string(name)],
                "spec": [
                    "request": .string(
                        PEM.encode(request, label: "CERTIFICATE REQUEST").utf8.base64),
                    "signerName": "kubernetes.io/kube-apiserver-client",
                    "expirationSeconds": .integer(KubernetesCertificate.lifetimeSeconds),
                    "usages": ["digital signature", "client auth"],
                ],
            ])
        defer { try? delete(.certificateRequests, name) }
        guard
            try get(.certificateRequests, name, as: SigningRequest.self)?.spec.expirationSeconds
                != nil
        else {
            throw HostFailure("certificates with a short lifetime require Kubernetes 1.22 or later")
        }
        let approval: JSONValue = [
            "status": [
                "conditions": [["type": "Approved", "status": "True", "reason": "MeshIdentity"]]
            ]
        ]
        try perform(
            HTTPSClient.Request(
                method: "PATCH", path: Resource.certificateRequests.path(name) + "/approval",
                body: ("application/merge-patch+json", approval.text)), tolerating: nil)
        let end = SystemClock.boot() + .seconds(5)
        while SystemClock.boot() < end {
            if let bytes = try get(.certificateRequests, name, as: SigningRequest.self)?.status?
                .certificate.flatMap({ [UInt8](base64: $0) })
            {
                let server = try HTTPSServer(kubeconfig: kubeconfig, address: nil)
                return KubernetesCertificate(
                    certificate: String(decoding: bytes, as: UTF8.self),
                    authority: server.credentials.authority ?? "")
            }
            usleep(100_000)
        }
        throw HostFailure("kube-controller-manager has not signed the certificate")
    }

    private func createWatcherRole(for user: String) throws(HostFailure) {
        let group: JSONValue = "rbac.authorization.k8s.io"
        let name = "edgevpn-swift:service-watcher"
        func rule(
            _ group: JSONValue, _ resource: JSONValue, _ verbs: JSONValue = ["list", "watch"]
        ) -> JSONValue {
            ["apiGroups": [group], "resources": [resource], "verbs": verbs]
        }
        let role: JSONValue = [
            "metadata": ["name": .string(name)],
            "rules": [
                rule("", "services", ["list", "watch", "create", "patch", "delete"]),
                rule("", "services/status", ["patch"]), rule("", "events", ["create", "patch"]),
                rule("discovery.k8s.io", "endpointslices"), rule("networking.k8s.io", "ingresses"),
                rule("gateway.networking.k8s.io", "gateways"),
                rule("gateway.networking.k8s.io", "httproutes"),
            ],
        ]
        // The role of an earlier release has fewer rules.
        if try !create(.clusterRoles, role) { try patch(.clusterRoles, name, role) }
        try create(
            .clusterRoleBindings,
            [
                "metadata": ["name": .string(name)],
                "roleRef": ["apiGroup": group, "kind": "ClusterRole", "name": .string(name)],
                "subjects": [["apiGroup": group, "kind": "User", "name": .string(user)]],
            ])
    }
}
