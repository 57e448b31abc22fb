import JSONCoding
import ClusterModel
import FoundationEssentials
import MeshBase
import NetAddress

/// Calls the Kubernetes API with the credentials in a kubeconfig, which it reads for each request.
package struct KubernetesClient: Sendable {
    /// The path of a collection of objects.
    enum Resource: String {
        case nodes = "/api/v1/nodes"
        /// Of all namespaces, and only for listing.
        case pods = "/api/v1/pods"
        case volumes = "/api/v1/persistentvolumes"
        case secrets = "/api/v1/namespaces/kube-system/secrets"
        case configMaps = "/api/v1/namespaces/kube-system/configmaps"
        case nodeLeases = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
        case clusterRoles = "/apis/rbac.authorization.k8s.io/v1/clusterroles"
        case clusterRoleBindings = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings"

        case certificateRequests = "/apis/certificates.k8s.io/v1/certificatesigningrequests"

        func path(_ name: String) -> String { rawValue + "/" + percentEncode(name) }
    }

    /// K3s' etcd elects a leader within ten seconds.
    static let writeLimit: Duration = .seconds(15)
    private static let readLimit: Duration = .seconds(10)
    private static let pageSize: Int = 100
    /// Twice as many objects as ``MembershipPlan/nodeLimit``.
    private static let pageLimit: Int = 82

    let kubeconfig: String
    var interrupt: Int32
    /// Replaces the server in the kubeconfig.
    var address: IPAddress?

    /// - Parameter interrupt: a descriptor that aborts a request when it becomes readable, or -1.
    package init(kubeconfig: String, interrupt: Int32) {
        self.kubeconfig = kubeconfig
        self.interrupt = interrupt
    }

    /// - Throws: if the API server's `/readyz` fails, with the names of the failed checks.
    package func checkReadiness() throws(HostFailure) {
        do throws(HostFailure) {
            let response = try send(HTTPSClient.Request(path: "/readyz"), limit: .seconds(5))
            guard !response.isSuccess else { return }
            let checks = String(decoding: response.body, as: UTF8.self).split(separator: "\n")
                .filter { $0.hasPrefix("[-]") }.map { $0.dropFirst(3).prefix { $0 != " " } }
            throw HostFailure(
                checks.isEmpty
                    ? Self.message(in: response)
                    : "waiting for \(printable(checks.joined(separator: ", ")))")
        } catch {
            throw HostFailure("the API server is not ready: \(error)")
        }
    }

    /// - Returns: `nil` if the object does not exist.
    func get<Object: Decodable>(_ resource: Resource, _ name: String, as type: Object.Type)
        throws(HostFailure) -> Object?
    {
        try decode(try perform(HTTPSClient.Request(path: resource.path(name)), tolerating: 404))
    }

    /// - Parameter mayBeForbidden: whether to return `nil` if this user cannot list the resource.
    func list<Object: Decodable>(
        _ resource: Resource, of type: Object.Type, where selector: String? = nil,
        mayBeForbidden: Bool = false
    ) throws(HostFailure) -> [Object]? {
        var query = "\(resource.rawValue)?limit=\(Self.pageSize)"
        if let selector { query += "&fieldSelector=" + percentEncode(selector) }
        var request = HTTPSClient.Request(path: query)
        var objects: [Object] = []
        for _ in 0..<Self.pageLimit {
            let body = try perform(request, tolerating: mayBeForbidden ? 403 : nil)
            guard let page: Page<Object> = try decode(body) else { return nil }
            objects += page.items ?? []
            guard let next = page.metadata.continue, !next.isEmpty else { return objects }
            request.path = query + "&continue=" + percentEncode(next)
        }
        throw HostFailure("\(resource.rawValue) has too many objects")
    }

    /// - Returns: `false` if the object exists already.
    @discardableResult
    func create(_ resource: Resource, _ object: JSONValue) throws(HostFailure) -> Bool {
        let request = HTTPSClient.Request(
            method: "POST", path: resource.rawValue, body: ("application/json", object.text))
        return try perform(request, tolerating: 409) != nil
    }

    /// Applies a merge patch (RFC 7386).
    func patch(
        _ resource: Resource, _ name: String, _ patch: JSONValue, subresource: String = "",
        mayBeGone: Bool = false
    ) throws(HostFailure) {
        let request = HTTPSClient.Request(
            method: "PATCH", path: resource.path(name) + subresource,
            body: ("application/merge-patch+json", patch.text))
        try perform(request, tolerating: mayBeGone ? 404 : nil)
    }

    /// Succeeds if the object is gone already, and does not wait for its finalizers.
    func delete(_ resource: Resource, _ name: String) throws(HostFailure) {
        // Without a name, the request would delete the whole collection.
        guard !name.isEmpty else { return }
        try perform(
            HTTPSClient.Request(method: "DELETE", path: resource.path(name)), tolerating: 404)
    }

    /// Returns the response's body, or `nil` for the tolerated status.
    @discardableResult
    func perform(_ request: HTTPSClient.Request, tolerating status: UInt?)
        throws(HostFailure) -> [UInt8]?
    {
        try perform(request, toleratingAny: status.map { [$0] } ?? [])
    }

    @discardableResult
    func perform(_ request: HTTPSClient.Request, toleratingAny statuses: [UInt])
        throws(HostFailure) -> [UInt8]?
    {
        do throws(HostFailure) {
            let response = try send(
                request, limit: request.method == "GET" ? Self.readLimit : Self.writeLimit)
            if statuses.contains(response.status) { return nil }
            guard response.isSuccess else { throw HostFailure(Self.message(in: response)) }
            return response.body
        } catch {
            throw HostFailure("\(request.method) \(request.path.prefix { $0 != "?" }): \(error)")
        }
    }

    func send(_ request: HTTPSClient.Request, limit: Duration = writeLimit) throws(HostFailure)
        -> HTTPSClient.Response
    {
        var server = try HTTPSServer(
            kubeconfig: kubeconfig,
            address: address.map { SocketAddress(ip: $0, port: UInt16(K3sPlan.apiPort)) })
        // Every API server's certificate has this name, but not each of the server's addresses.
        if address != nil { server.name = "kubernetes" }
        return try HTTPSClient(server: server, interrupt: interrupt).send(request, limit: limit)
    }

    func decode<Object: Decodable>(_ body: [UInt8]?) throws(HostFailure) -> Object? {
        do {
            return try body.map { try JSONDecoder().decode(Object.self, from: Data($0)) }
        } catch {
            throw HostFailure("the API server returned a malformed object")
        }
    }

    static func message(in response: HTTPSClient.Response) -> String {
        struct Status: Decodable { let message: String }
        let status = try? JSONDecoder().decode(Status.self, from: Data(response.body))
        return status.map { printable($0.message) } ?? "HTTP status \(response.status)"
    }
}

private struct Page<Object: Decodable>: Decodable {
    struct Metadata: Decodable { let `continue`: String? }

    let metadata: Metadata
    let items: [Object]?
}
