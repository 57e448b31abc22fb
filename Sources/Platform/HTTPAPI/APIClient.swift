import Configuration
import Glibc
import NIOCore
import NIOHTTP1
import NIOPosix
import NetAddress

/// Why a question to a node got no proper answer.
package enum APIClientFailure: Error, Hashable, Sendable {
    /// Nobody listens there.
    case unreachable(APIAddress)
    /// The socket is another user's.
    case forbidden(APIAddress)
    /// The node took the question and did not answer in time.
    case timedOut(APIAddress)
    /// The answer is not what this program understands.
    case unintelligible(String)
    /// The node answered with an error of its own.
    case answered(ControlFailure)
}

/// Asks one node through its API. Each call is a connection of its own.
package struct APIClient: Sendable {
    package let address: APIAddress
    /// How long one question may take altogether.
    package let timeout: Duration
    /// Secret: what a TCP port asks for.
    private let bearer: String?

    /// Answers are lists of entries with at most 4 KiB each; 20,000 of them are the ledger's bound,
    /// and no machine that runs a mesh prints more.
    private static let answerLimit = 128 << 20

    package init(
        _ address: APIAddress, timeout: Duration = .seconds(10), bearer: String? = nil
    ) {
        self.address = address
        self.bearer = bearer
        self.timeout = timeout
    }

    /// Has the node perform an operation.
    package func ask<Action: Operation>(_ operation: Action) async throws(APIClientFailure)
        -> Action.Answer
    {
        let request: APIRequest
        do {
            request = try APIRequest(operation)
        } catch {
            throw .unintelligible("cannot encode the request as JSON")
        }
        let response = try await send(request)
        do {
            if response.status == 200 {
                return try decodeJSON(Action.Answer.self, from: response.body)
            }
            let problem = try decodeJSON(ErrorModel.self, from: response.body)
            throw APIClientFailure.answered(
                ControlFailure(problem.kind, problem.error, fix: problem.fix))
        } catch let failure as APIClientFailure {
            throw failure
        } catch {
            throw .unintelligible(
                "\(request.target) returned status \(response.status) with an unexpected body")
        }
    }

    /// One exchange over a connection of its own.
    package func send(_ request: APIRequest) async throws(APIClientFailure) -> APIResponse {
        do {
            return try await exchange(request)
        } catch let failure as APIClientFailure {
            throw failure
        } catch let error as IOError where [EACCES, EPERM].contains(error.errnoCode) {
            throw .forbidden(address)
        } catch {
            throw .unreachable(address)
        }
    }

    private typealias Connection = NIOAsyncChannel<HTTPClientResponsePart, HTTPClientRequestPart>

    /// Connects again while the socket's queue is full, for which a unix socket has no other way to
    /// wait (EAGAIN in connect(2)).
    private func waitingForRoom(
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
        let bootstrap = ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .connectTimeout(.nanoseconds(timeout.nanosecondsForTimer))
        let configure: @Sendable (any Channel) -> EventLoopFuture<Connection> = { channel in
            channel.eventLoop.makeCompletedFuture {
                try channel.pipeline.syncOperations.addHTTPClientHandlers()
                return try Connection(wrappingChannelSynchronously: channel)
            }
        }
        let connection =
            switch address {
            case .unix(let path):
                try await waitingForRoom {
                    try await bootstrap.connect(
                        unixDomainSocketPath: path, channelInitializer: configure)
                }
            case .tcp(let socket):
                try await bootstrap.connect(
                    host: "\(socket.ip)", port: Int(socket.port), channelInitializer: configure)
            }
        let channel = connection.channel
        let timer = channel.eventLoop.scheduleTask(
            in: .nanoseconds(timeout.nanosecondsForTimer)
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
                    guard body.count + buffer.readableBytes <= APIClient.answerLimit else {
                        throw APIClientFailure.unintelligible("the response is too large")
                    }
                    body.append(contentsOf: buffer.readableBytesView)
                case .end: return APIResponse(status: status, body: body)
                }
            }
            throw APIClientFailure.timedOut(address)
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
            version: .http1_1, method: HTTPMethod(rawValue: request.method), uri: request.target,
            headers: headers)
        return [.head(head), .body(.byteBuffer(ByteBuffer(bytes: request.body))), .end(nil)]
    }
}

extension Duration {
    fileprivate var nanosecondsForTimer: Int64 {
        let (seconds, attoseconds) = components
        return seconds * 1_000_000_000 + attoseconds / 1_000_000_000
    }
}
