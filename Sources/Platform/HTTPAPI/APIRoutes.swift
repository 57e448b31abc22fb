import JSONCoding
import MeshBase

/// One HTTP request after the transport has checked it, as plain values.
package struct APIRequest: Hashable, Sendable {
    package var method: String
    /// Path and query as the client wrote them.
    package var target: String
    package var body: [UInt8]
    /// The values of each header, by lowercase name. Only servers set it.
    package var headers: [String: [String]] = [:]

    package init(method: String, target: String, body: [UInt8] = []) {
        self.method = method
        self.target = target
        self.body = body
    }

    /// Creates the request for an operation.
    package init<Action: Operation>(_ operation: Action) throws {
        let arguments = try operation.arguments
        self.init(
            method: Action.route.method, target: Action.route.target(arguments),
            body: arguments.body)
    }
}

/// An HTTP response: a status code and a JSON or text body.
package struct APIResponse: Hashable, Sendable {
    package var status: Int
    package var body: [UInt8]
    package var contentType = "application/json"
    /// Additional headers, by lowercase name.
    package var headers: [String: String] = [:]

    package init(status: Int, body: [UInt8]) {
        self.status = status
        self.body = body
    }

    package init(_ value: some Encodable, status: Int = 200) {
        do {
            self.init(status: status, body: try encodeJSON(value))
        } catch {
            self.init(status: 500, body: Array(#"{"error":"unencodable answer"}"#.utf8))
        }
    }

    package init(_ failure: APIError) {
        let status =
            switch failure.kind {
            case .invalid: 400
            case .notFound: 404
            case .refused: 409
            case .unavailable: 503
            }
        self.init(ErrorModel(failure), status: status)
    }
}

/// Handles the requests for one route.
package struct Endpoint: Sendable {
    package typealias Respond = @Sendable (Arguments) async throws(APIError) -> APIResponse

    let route: Route
    let respond: Respond
    private(set) var allowsReadOnlyClients: Bool = false

    package init(_ route: Route, respond: @escaping Respond) {
        self.route = route
        self.respond = respond
    }

    /// Performs an operation on `node`.
    package init<Action: Operation>(_ type: Action.Type, on node: Action.Node) {
        self.init(Action.route) { arguments throws(APIError) in
            var response = APIResponse(try await Action(arguments).perform(on: node))
            if !Action.returnsData { response.body = withPrintableStrings(inJSON: response.body) }
            return response
        }
        allowsReadOnlyClients = Action.allowsReadOnlyClients
    }
}

/// Dispatches a request to an endpoint by path, then by method.
package struct APIRoutes: Sendable {
    /// A ledger value has at most 4 KiB; base64 and JSON escapes fit well into this.
    package static let bodyLimit = 65_536
    /// Holds the largest entry of the admin log, 512 KiB, in base64.
    package static let adminLogBodyLimit = 1_048_576

    static func bodyLimit(for target: String) -> Int {
        target.hasPrefix("/v1/admin-log") ? adminLogBodyLimit : bodyLimit
    }

    private let endpoints: [Endpoint]
    /// Handles the requests below ``machinePrefix``. It gets the machine, and the rest of the request.
    package var forward: (@Sendable (String, APIRequest) async -> APIResponse)?

    package static let machinePrefix: String = "/v1/machines/"

    package init(_ endpoints: [Endpoint]) {
        self.endpoints = endpoints
    }

    package func respond(to request: APIRequest) async -> APIResponse {
        if let forward, request.target.hasPrefix(Self.machinePrefix) {
            let rest = request.target.dropFirst(Self.machinePrefix.count)
            let machine = rest.prefix { $0 != "/" }
            return await forward(
                percentDecode(machine) ?? "",
                APIRequest(
                    method: request.method, target: String(rest[machine.endIndex...]),
                    body: request.body))
        }
        do throws(APIError) {
            let (endpoint, arguments) = try find(request)
            return try await endpoint.respond(arguments)
        } catch {
            return APIResponse(error)
        }
    }

    /// Whether a client with read-only access may send `request`.
    package func allowsReadOnlyClients(_ request: APIRequest) -> Bool {
        request.method == "GET" || (try? find(request))?.0.allowsReadOnlyClients == true
    }

    private func find(_ request: APIRequest) throws(APIError) -> (Endpoint, Arguments) {
        let path = request.target.prefix { $0 != "?" }
        var parts: [String] = []
        for part in path.dropFirst().split(separator: "/", omittingEmptySubsequences: false) {
            guard let decoded = percentDecode(part) else {
                throw APIError(
                    .invalid, "the path has invalid percent-encoding", fix: "encode % as %25")
            }
            parts.append(decoded)
        }
        let found = endpoints.compactMap { endpoint in
            endpoint.route.arguments(in: parts).map { (endpoint: endpoint, arguments: $0) }
        }
        guard path.hasPrefix("/"), !found.isEmpty else {
            throw APIError(
                .notFound, "unknown API path \(request.target.prefix(100))",
                fix:
                    "if the command is newer than the node, restart or upgrade the node; API paths start with /v1/, for example /v1/status"
            )
        }
        guard let match = found.first(where: { $0.endpoint.route.method == request.method }) else {
            throw APIError(
                .invalid, "the method \(request.method) is not allowed for this path",
                fix: "use \(APIRoutes.choice(of: found.map(\.endpoint.route.method)))")
        }
        var arguments = Arguments(
            path: match.arguments, query: String(request.target.dropFirst(path.count + 1)),
            body: request.body)
        arguments.target = request.target
        arguments.host = request.headers["host"]?.first
        return (match.endpoint, arguments)
    }

    /// `GET`, `GET or POST`, `GET, PUT or DELETE`.
    private static func choice(of methods: [String]) -> String {
        let usual = ["GET", "POST", "PUT", "DELETE"].filter(methods.contains)
        let last = usual.suffix(2).joined(separator: " or ")
        return (usual.dropLast(2) + [last]).joined(separator: ", ")
    }
}
