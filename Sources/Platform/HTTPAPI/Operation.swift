import JSONCoding
import MeshBase

/// An API operation. A value holds the arguments, and the type is the only thing that the command,
/// the route, the client and the node share:
///
///     command -> APIClient.ask(_:) -> HTTP -> Routes -> perform(on:) -> response -> command
///
/// A `Codable` operation is sent as a JSON body. Other operations define their path arguments with
/// ``arguments`` and ``init(_:)``.
package protocol Operation: Sendable {
    /// The target of the operation.
    associatedtype Node: Sendable
    associatedtype Answer: Codable & Sendable

    static var route: Route { get }
    /// Whether read-only access is enough, although the method is not GET.
    static var allowsReadOnlyClients: Bool { get }

    /// Decodes the operation from a request.
    init(_ arguments: Arguments) throws(APIError)
    /// The operation, encoded for a request.
    var arguments: Arguments { get throws }

    /// Whether the response holds users' data, which must arrive unchanged. The strings in any other
    /// response are made printable, because text from other members can reach all of them.
    static var returnsData: Bool { get }

    func perform(on node: Node) async throws(APIError) -> Answer
}

extension Operation {
    package static var allowsReadOnlyClients: Bool { false }
    package var arguments: Arguments { Arguments() }
    package static var returnsData: Bool { false }
}

extension Operation where Self: Codable {
    package init(_ arguments: Arguments) throws(APIError) {
        self = try arguments.decodeBody(as: Self.self)
    }

    package var arguments: Arguments {
        get throws { Arguments(body: try encodeJSON(self)) }
    }
}

/// The response of an operation without a result: `{}`.
package struct EmptyAnswer: Codable, Hashable, Sendable {
    package init() {}
}

/// The path arguments, query and body of a request.
package struct Arguments: Hashable, Sendable {
    /// The values of the route's uppercase placeholders, in order.
    package var path: [String]
    /// The query string, such as `after=7&timeoutMs=100`.
    package var query: String
    package var body: [UInt8]
    /// Path and query as the client wrote them, for messages.
    var target = ""
    /// The address under which the client reached the API.
    package internal(set) var host: String?

    package init(path: [String] = [], query: String = "", body: [UInt8] = []) {
        self.path = path
        self.query = query
        self.body = body
    }

    /// Decodes the body as JSON.
    package func decodeBody<Value: Decodable>(as type: Value.Type) throws(APIError) -> Value {
        do {
            return try decodeJSON(type, from: body)
        } catch {
            throw APIError(
                .invalid, "invalid request body for \(target)",
                fix: "send a JSON object that has all required fields, with the correct types")
        }
    }

    /// Returns the numeric query parameters. Throws for a parameter that is not in `known`.
    package func numbers(_ known: [String]) throws(APIError) -> [String: UInt64] {
        var result: [String: UInt64] = [:]
        for pair in query.split(separator: "&") {
            let parts = pair.split(separator: "=", maxSplits: 1).map(String.init)
            guard parts.count == 2, known.contains(parts[0]), let number = UInt64(parts[1]) else {
                throw APIError(
                    .invalid, "the query parameter \(pair.prefix(40)) is unknown or not a number",
                    fix: "valid parameters: \(known.sorted().joined(separator: ", "))")
            }
            result[parts[0]] = number
        }
        return result
    }
}
