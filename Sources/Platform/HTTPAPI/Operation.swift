/// One thing that a node can be asked for. A value of it holds the arguments, and its type is all that
/// a command, a route of the API, a client's call and the node's answer share:
///
///     command -> APIClient.ask(_:) -> HTTP -> Routes -> perform(on:) -> answer -> command
///
/// An operation that is `Codable` travels in the body as the JSON object that it is. Others say with
/// ``arguments`` and ``init(_:)`` what stands in the path.
package protocol Operation: Sendable {
    /// What it is performed on.
    associatedtype Node: Sendable
    associatedtype Answer: Codable & Sendable

    static var route: Route { get }

    /// Reads what a client sent.
    init(_ arguments: Arguments) throws(ControlFailure)
    /// What a client sends.
    var arguments: Arguments { get throws }

    func perform(on node: Node) async throws(ControlFailure) -> Answer
}

extension Operation {
    package var arguments: Arguments { Arguments() }
}

extension Operation where Self: Codable {
    package init(_ arguments: Arguments) throws(ControlFailure) {
        self = try arguments.decodeBody(as: Self.self)
    }

    package var arguments: Arguments {
        get throws { Arguments(body: try encodeJSON(self)) }
    }
}

/// The answer of an operation that has nothing to tell: `{}`.
package struct EmptyAnswer: Codable, Hashable, Sendable {
    package init() {}
}

/// What a request says beside its route.
package struct Arguments: Hashable, Sendable {
    /// What stands for the words in capitals of the route, in their order.
    package var path: [String]
    /// What stands behind the question mark: `after=7&timeoutMs=100`.
    package var query: String
    package var body: [UInt8]
    /// Path and query as the client wrote them, for messages.
    var target = ""

    package init(path: [String] = [], query: String = "", body: [UInt8] = []) {
        self.path = path
        self.query = query
        self.body = body
    }

    /// The body as the JSON object that the route takes.
    package func decodeBody<Value: Decodable>(as type: Value.Type) throws(ControlFailure) -> Value {
        do {
            return try decodeJSON(type, from: body)
        } catch {
            throw ControlFailure(
                .invalid, "invalid request body for \(target)",
                fix: "send a JSON object that has all required fields, with the correct types")
        }
    }

    /// The numbers in the query; whatever is not `known` is an error.
    package func numbers(_ known: [String]) throws(ControlFailure) -> [String: UInt64] {
        var result: [String: UInt64] = [:]
        for pair in query.split(separator: "&") {
            let parts = pair.split(separator: "=", maxSplits: 1).map(String.init)
            guard parts.count == 2, known.contains(parts[0]), let number = UInt64(parts[1]) else {
                throw ControlFailure(
                    .invalid, "the query parameter \(pair.prefix(40)) is unknown or not a number",
                    fix: "valid parameters: \(known.sorted().joined(separator: ", "))")
            }
            result[parts[0]] = number
        }
        return result
    }
}
