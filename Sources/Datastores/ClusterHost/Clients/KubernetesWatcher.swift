import JSONCoding
import ClusterModel
import Glibc
import MeshBase
import NetAddress

/// A client with the rights of ``KubernetesUser/serviceWatcher``. It needs no privileges. Calls block.
package final class KubernetesWatcher: Sendable {
    package enum Resource: String, CaseIterable, Sendable {
        case services = "/api/v1/services"
        case endpointSlices = "/apis/discovery.k8s.io/v1/endpointslices"
        case ingresses = "/apis/networking.k8s.io/v1/ingresses"
        case gateways = "/apis/gateway.networking.k8s.io/v1/gateways"
        case httpRoutes = "/apis/gateway.networking.k8s.io/v1/httproutes"

        /// Whether an add-on defines it, which may be installed or removed at any time.
        var isOptional: Bool { self == .gateways || self == .httpRoutes }
    }

    package enum Write: Sendable {
        /// A merge patch (RFC 7386).
        case patch(JSONValue, subresource: String = "")
        /// Creates or updates the object from a manifest, with server-side apply.
        case apply(String)
        case delete(version: String)
    }

    private let client: HTTPSClient
    private let stopper: Int32

    private static let watchSeconds: Int = 300
    private static let requestLimit: Duration = .seconds(15)
    private static let optionalRetryMilliseconds: Int32 = 20_000

    package init(server address: IPAddress, access: DatastoreAccess) throws(HostFailure) {
        let (key, request) = try KubernetesUser.serviceWatcher.makeRequest()
        let issued = try access.issueCertificate(request, for: .serviceWatcher)
        var ends: [Int32] = [-1, -1]
        guard
            socketpair(AF_UNIX, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0, &ends) == 0
        else {
            throw HostFailure("socketpair: \(errnoText(errno))")
        }
        let server = HTTPSServer(
            address: SocketAddress(ip: address, port: UInt16(clamping: K3sPlan.apiPort)),
            name: "kubernetes",
            credentials: TLSCredentials(
                authority: issued.authority, identity: (issued.certificate, key)))
        (client, stopper) = (HTTPSClient(server: server, interrupt: ends[0]), ends[1])
    }

    deinit {
        close(client.interrupt)
        close(stopper)
    }

    /// Makes every call throw.
    package func stop() { shutdown(stopper, Int32(SHUT_WR)) }

    /// Passes the list to `update` at first and after each event, with whether an object has changed.
    /// It ends only by throwing.
    package func watch<Object: Decodable & Sendable>(
        _ resource: Resource, update: (WatchedList<Object>, _ hasChanged: Bool) -> Void
    ) throws(HostFailure) {
        // Whether `update` has last received objects; `nil` before its first call.
        var hasObjects: Bool?
        while true {
            do throws(HostFailure) {
                if let list: WatchedList<Object> = try list(resource) {
                    hasObjects = true
                    try follow(resource, from: list, update: update)
                    continue
                }
                if hasObjects != false { update(WatchedList(), true) }
                hasObjects = false
            } catch {
                // An add-on that fails keeps its last objects, and must not stop the Services.
                guard resource.isOptional else { throw error }
                if hasObjects == nil { update(WatchedList(), true) }
                hasObjects = hasObjects ?? false
            }
            var stop = pollfd(fd: client.interrupt, events: Int16(POLLIN), revents: 0)
            guard poll(&stop, 1, Self.optionalRetryMilliseconds) <= 0 else {
                throw HostFailure("the watch was stopped")
            }
        }
    }

    /// Returns `nil` if the cluster does not define an optional resource.
    private func list<Object>(_ resource: Resource) throws(HostFailure) -> WatchedList<Object>? {
        var list = WatchedList<Object>()
        var next: String? = ""
        while let token = next {
            let response = try client.send(
                .init(path: "\(resource.rawValue)?limit=200&continue=\(percentEncode(token))"),
                limit: Self.requestLimit)
            if response.status == 404, resource.isOptional { return nil }
            guard response.isSuccess else {
                throw HostFailure(KubernetesClient.message(in: response))
            }
            next = try list.read(page: response.body)
        }
        return list
    }

    /// Returns when a new list is needed.
    private func follow<Object>(
        _ resource: Resource, from first: WatchedList<Object>,
        update: (WatchedList<Object>, Bool) -> Void
    ) throws(HostFailure) {
        var (list, status): (WatchedList<Object>, UInt) = (first, 200)
        update(list, true)
        while status == 200, let version = list.version {
            let path =
                "\(resource.rawValue)?watch=true&allowWatchBookmarks=true"
                + "&timeoutSeconds=\(Self.watchSeconds)&resourceVersion=\(percentEncode(version))"
            status = try client.stream(.init(path: path), limit: .seconds(Self.watchSeconds + 10)) {
                bytes throws(HostFailure) in
                let hasChanged = try list.read(events: bytes)
                update(list, hasChanged)
            }
            // A server that ends every watch at once must not cause a busy loop.
            usleep(200_000)
        }
        guard [200, 404, 410].contains(status) else {
            throw HostFailure("watch \(resource.rawValue): HTTP status \(status)")
        }
    }

    /// Writes an object of the core API group, and returns the response's status and error message.
    package func write(_ write: Write, to collection: String, _ name: String, in namespace: String)
        throws(HostFailure) -> (status: UInt, message: String)
    {
        // Without a name, the request would address the whole collection.
        guard !name.isEmpty else { return (404, "") }
        let path =
            "/api/v1/namespaces/\(percentEncode(namespace))/\(collection)/\(percentEncode(name))"
        let request: HTTPSClient.Request
        switch write {
        case .patch(let patch, let subresource):
            request = .init(
                method: "PATCH", path: path + subresource,
                body: ("application/merge-patch+json", patch.text))
        case .apply(let manifest):
            request = .init(
                method: "PATCH", path: path + "?fieldManager=edgevpn-swift&force=true",
                body: ("application/apply-patch+yaml", manifest))
        case .delete(let version):
            let options: JSONValue = ["preconditions": ["resourceVersion": .string(version)]]
            request = .init(method: "DELETE", path: path, body: ("application/json", options.text))
        }
        let response = try client.send(request, limit: Self.requestLimit)
        let message = response.isSuccess ? "" : KubernetesClient.message(in: response)
        guard response.status != 401 else { throw HostFailure(message) }
        return (response.status, message)
    }
}
