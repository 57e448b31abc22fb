import JSONCoding
import HTTPAPI

/// The target of these tests' operations.
actor FakeNode {
    private(set) var entries: [Entry] = []
    /// Pings to "c", which block until ``answerPings()`` is called.
    private(set) var waitingPings: [CheckedContinuation<Void, Never>] = []
    private var answersPings = false

    func answerPings() {
        answersPings = true
        for ping in waitingPings { ping.resume() }
        waitingPings = []
    }

    fileprivate func waitForPings() async {
        if !answersPings { await withCheckedContinuation { waitingPings.append($0) } }
    }

    fileprivate func write(_ entry: Entry) { entries.append(entry) }

    fileprivate func delete(_ path: [String]) { entries.removeAll { [$0.bucket, $0.key] == path } }

    nonisolated var routes: APIRoutes {
        APIRoutes([
            Endpoint(Greet.self, on: self), Endpoint(Ping.self, on: self),
            Endpoint(List.self, on: self), Endpoint(Write.self, on: self),
            Endpoint(Delete.self, on: self),
        ])
    }
}

struct Entry: Codable, Hashable {
    var bucket: String
    var key: String
    var value: String
}

/// An operation without arguments.
struct Greet: Operation {
    static let route: Route = "GET /v1/status"

    init(_ arguments: Arguments = Arguments()) {}

    struct Answer: Codable {
        var hostname: String
    }

    func perform(on node: FakeNode) -> Answer { Answer(hostname: "a") }
}

/// An operation with its arguments in the body.
struct Ping: Operation, Codable {
    static let route: Route = "POST /v1/ping"

    var node: String

    func perform(on node: FakeNode) async throws(APIError) -> Greet.Answer {
        switch self.node {
        case "c":
            await node.waitForPings()
            return Greet.Answer(hostname: "c")
        case "dangerous": throw APIError(.refused, "no", fix: "do not")
        case "busy": throw APIError(.unavailable, "not now", fix: "later")
        case "": throw APIError(.invalid, "nobody", fix: "name somebody")
        default: throw APIError(.notFound, "nobody is called so", fix: "see peers")
        }
    }
}

/// An operation with optional trailing path arguments.
struct List: Operation {
    static let route: Route = "GET /v1/ledger[/BUCKET[/KEY]]"

    let arguments: Arguments

    init(_ arguments: Arguments) { self.arguments = arguments }
    init(_ path: String...) { arguments = Arguments(path: path) }

    func perform(on node: FakeNode) async -> [Entry] {
        await node.entries.filter { [$0.bucket, $0.key].starts(with: arguments.path) }
    }
}

/// An operation with arguments in the path and the body.
struct Write: Operation {
    static let route: Route = "PUT /v1/ledger/BUCKET/KEY"

    let entry: Entry

    private struct Body: Codable {
        var value: String
    }

    init(_ entry: Entry) { self.entry = entry }

    init(_ arguments: Arguments) throws(APIError) {
        entry = Entry(
            bucket: arguments.path[0], key: arguments.path[1],
            value: try arguments.decodeBody(as: Body.self).value)
    }

    var arguments: Arguments {
        get throws {
            Arguments(
                path: [entry.bucket, entry.key], body: try encodeJSON(Body(value: entry.value)))
        }
    }

    func perform(on node: FakeNode) async -> EmptyAnswer {
        await node.write(entry)
        return EmptyAnswer()
    }
}

struct Delete: Operation {
    static let route: Route = "DELETE /v1/ledger/BUCKET/KEY"

    let arguments: Arguments

    init(_ arguments: Arguments) { self.arguments = arguments }

    func perform(on node: FakeNode) async -> EmptyAnswer {
        await node.delete(arguments.path)
        return EmptyAnswer()
    }
}
