import JSONCoding
import AccessPolicy
import ClusterHost
import ClusterModel
import HTTPAPI
import LinuxIO
import MeshBase
import MeshNode
import Runtime

/// Returns this machine's client certificate for the Kubernetes API. Its key never leaves the machine.
package struct GetKubectlCredential: NodeOperation {
    package static let route: Route = "POST /v1/cluster/credential"
    package static let returnsData: Bool = true

    package init(_ arguments: Arguments = Arguments()) {}

    package func perform(on node: RunningNode) async throws(APIError) -> KubectlCredentialModel {
        // The servers would reject the caller for its missing grant first, which cannot help.
        guard
            await node.runtime.read({ $0.cluster.datastoreName($0.records) })
                != DatastoreKind.etcd.name
        else { throw .notKubernetes }
        let (user, servers, address) = await node.runtime.read {
            (
                KubernetesUser($0.configuration.identity.node, in: $0),
                $0.cluster.coordinator.readyServers,
                $0.cluster.routedServiceAddress($0.machines)
            )
        }
        if let cached = await node.kubectlCredentials.credential(of: user) { return cached }
        var failure = APIError(
            .unavailable, "no Kubernetes server is ready", fix: "run `edgevpn-swift doctor`")
        guard let address, let (key, csr) = try? user.makeRequest(),
            let request = try? APIRequest(SignKubectlRequest(csrBase64: csr.base64))
        else { throw failure }
        for server in servers {
            do throws(APIError) {
                let requested = SystemClock.boot()
                let response = try await node.call(server, request)
                guard let issued = try? decodeJSON(KubernetesCertificate.self, from: response)
                else { throw .malformedResponse }
                let credential = KubectlCredentialModel(
                    server: K3sPlan.serverURL(address), user: user.name,
                    authority: issued.authority, certificate: issued.certificate, key: key,
                    renewInSeconds: ExecCredential.usableSeconds(ofCertificate: issued.certificate))
                return await node.kubectlCredentials.store(credential, of: user, issued: requested)
            } catch {
                failure = error
            }
        }
        throw failure
    }
}

package struct KubectlCredentialModel: Codable, Hashable, Sendable {
    package let server: String
    package let user: String
    /// In PEM.
    package let authority: String
    package let certificate: String
    package let key: String
    /// When to request the next certificate. It is relative, because clocks may differ.
    package var renewInSeconds: Int
}

/// kubectl asks for a credential each time that it runs.
actor KubectlCredentialCache {
    private var entry:
        (user: KubernetesUser, credential: KubectlCredentialModel, issued: BootInstant)?

    private static let lifetime: Duration = .seconds(300)

    func credential(of user: KubernetesUser) -> KubectlCredentialModel? {
        guard let entry, entry.user == user, SystemClock.boot() < entry.issued + Self.lifetime
        else { return nil }
        let credential = entry.credential.aged(since: entry.issued)
        return credential.renewInSeconds == 0 ? nil : credential
    }

    /// - Returns: the credential with its remaining time.
    func store(_ credential: KubectlCredentialModel, of user: KubernetesUser, issued: BootInstant)
        -> KubectlCredentialModel
    {
        entry = (user, credential, issued)
        return credential.aged(since: issued)
    }
}

extension KubectlCredentialModel {
    fileprivate func aged(since issued: BootInstant) -> KubectlCredentialModel {
        let age = Int(clamping: (SystemClock.boot() - issued).components.seconds)
        var credential = self
        credential.renewInSeconds = max(renewInSeconds - age, 0)
        return credential
    }
}

/// Certifies the calling machine under the name and the groups that this server knows it by.
struct SignKubectlRequest: NodeOperation, Codable {
    static let route: Route = "POST /v1/cluster/certificates"
    static let returnsData: Bool = true

    let csrBase64: String

    func perform(on node: RunningNode) async throws(APIError) -> KubernetesCertificate {
        guard let caller = node.caller, let access = node.serviceController?.access,
            let csr = [UInt8](base64: csrBase64)
        else { throw .notKubernetes }
        let user = await node.runtime.read { KubernetesUser(caller, in: $0) }
        do throws(HostFailure) {
            return try await runBlocking { () throws(HostFailure) in
                try access.issueCertificate(csr, for: user)
            }
        } catch {
            throw APIError(
                .unavailable, error.description, fix: "try again, or run `edgevpn-swift doctor`")
        }
    }
}

extension APIError {
    fileprivate static var notKubernetes: APIError {
        APIError(
            .refused, "the cluster is not Kubernetes",
            fix: "for etcd, run `edgevpn-swift cluster env` on a server or an agent")
    }
}

extension KubernetesUser {
    fileprivate init(_ id: NodeID, in node: Node) {
        self = .machine(
            id, hostname: node.hostnames[id] ?? id.short,
            groups: node.machines.endpoint(of: id).groups)
    }
}
