import JSONCoding
import Glibc
import MeshBase
import NIOCore
import NIOHTTP1
import NIOPosix
import NetAddress

/// Why an API request failed.
package enum APIClientError: Error, Hashable, Sendable {
    /// No server is listening at the address.
    case unreachable(APIAddress)
    /// The socket belongs to another user.
    case forbidden(APIAddress)
    /// The node accepted the request but did not respond in time.
    case timedOut(APIAddress)
    /// The response cannot be decoded.
    case invalidResponse(String)
    /// The node responded with an error.
    case answered(APIError)
}

/// A client for a node's API. Each call opens a new connection.
package struct APIClient: Sendable {
    package let address: APIAddress
    /// The total timeout of a request.
    package private(set) var timeout: Duration
    /// The secret bearer token, required over TCP.
    private let bearer: String?
    /// The machine to which the node forwards the requests; `nil` for the node itself.
    package private(set) var machine: String?

    /// The largest response is the full ledger: at most 20,000 entries of 4 KiB each.
    private static let responseLimit = 128 << 20
    /// NIO's shared group would start a thread for each core.
    private static let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)

    package init(
        _ address: APIAddress, timeout: Duration = .seconds(10), bearer: String? = nil
    ) {
        self.address = address
        self.bearer = bearer
        self.timeout = timeout
    }

    /// Returns a client for another machine, which it reaches through this client's node.
    package func on(_ machine: String) -> APIClient {
        var client = self
        // The node ends a call sooner, and knows the cause.
        (client.machine, client.timeout) = (machine, .seconds(180))
        return client
    }

    /// Runs an operation on the node and returns its response.
    package func ask<Action: Operation>(_ operation: Action) async throws(APIClientError)
        -> Action.Answer
    {
        let request: APIRequest
        do {
            request = try APIRequest(operation)
        } catch {
            throw .invalidResponse("cannot encode the request as JSON")
        }
        let body = try await body(of: request)
        guard let answer = try? decodeJSON(Action.Answer.self, from: body) else {
            throw Self.unexpectedBody(request, status: 200)
        }
        return answer
    }

    /// Sends a request, and returns the body of a successful response.
    package func body(of request: APIRequest) async throws(APIClientError) -> [UInt8] {
        let response = try await send(request)
        guard response.status != 200 else { return response.body }
        guard let problem = try? decodeJSON(ErrorModel.self, from: response.body) else {
            throw Self.unexpectedBody(request, status: response.status)
        }
        throw .answered(APIError(problem.kind, problem.error, fix: problem.fix))
    }

    private static func unexpectedBody(_ request: APIRequest, status: Int) -> APIClientError {
        .invalidResponse("\(request.target) returned status \(status) with an unexpected body")
    }

    /// Sends one request over a new connection.
    package func send(_ request: APIRequest) async throws(APIClientError) -> APIResponse {
        do {
            return try await exchange(request)
        } catch let failure as APIClientError {
            throw failure
        } catch let error as IOError where [EACCES, EPERM].contains(error.errnoCode) {
            throw .forbidden(address)
        } catch {
            throw .unreachable(address)
        }
    }

    private typealias Connection = NIOAsyncChannel<HTTPClientResponsePart, HTTPClientRequestPart>

    /// Retries while the listen backlog is full, because a unix socket offers no other way to wait
    /// (EAGAIN in connect(2)).
    private func retryingWhileBacklogFull(
        _ connect: () async throws -> Connection
    ) async throws -> Connection {
        let end = ContinuousClock.now + timeout
        while true {
            do {
                return try await connect()
            } catch let error as IOError where error.errnoCode == EAGAIN {
                guard ContinuousClock.now < end else { throw error }
                try await Task.sleep(for: .milliseconds(10))
            }
        }
    }

    private func exchange(_ request: APIRequest) async throws -> APIResponse {
        let bootstrap = ClientBootstrap(group: Self.group)
            .connectTimeout(.nanoseconds(timeout.clampedNanoseconds))
        let configure: @Sendable (any Channel) -> EventLoopFuture<Connection> = { channel in
            channel.eventLoop.makeCompletedFuture {
                try channel.pipeline.syncOperations.addHTTPClientHandlers()
                return try Connection(wrappingChannelSynchronously: channel)
            }
        }
        let connection =
            switch address {
            case .unix(let path):
                try await retryingWhileBacklogFull {
                    try await bootstrap.connect(
                        unixDomainSocketPath: path, channelInitializer: configure)
                }
            case .tcp(let socket):
                try await bootstrap.connect(
                    host: "\(socket.ip)", port: Int(socket.port), channelInitializer: configure)
            }
        let channel = connection.channel
        let timer = channel.eventLoop.scheduleTask(
            in: .nanoseconds(timeout.clampedNanoseconds)
        ) { channel.close(promise: nil) }
        defer { timer.cancel() }
        return try await connection.executeThenClose { inbound, outbound in
            try await outbound.write(contentsOf: parts(of: request))
            var status = 0
            var body: [UInt8] = []
            for try await part in inbound {
                switch part {
                case .head(let head): status = Int(head.status.code)
                case .body(let buffer):
                    guard body.count + buffer.readableBytes <= APIClient.responseLimit else {
                        throw APIClientError.invalidResponse("the response is too large")
                    }
                    body.append(contentsOf: buffer.readableBytesView)
                case .end: return APIResponse(status: status, body: body)
                }
            }
            throw APIClientError.timedOut(address)
        }
    }

    private func parts(of request: APIRequest) -> [HTTPClientRequestPart] {
        let host =
            switch address {
            case .unix: "localhost"
            case .tcp(let socket): "\(socket)"
            }
        var headers: HTTPHeaders = [
            "host": host, "connection": "close", "content-length": "\(request.body.count)",
        ]
        if let bearer { headers.add(name: "authorization", value: "Bearer \(bearer)") }
        let head = HTTPRequestHead(
            version: .http1_1, method: HTTPMethod(rawValue: request.method),
            uri: (machine.map { APIRoutes.machinePrefix + percentEncode($0) } ?? "")
                + request.target,
            headers: headers)
        return [.head(head), .body(.byteBuffer(ByteBuffer(bytes: request.body))), .end(nil)]
    }
}
