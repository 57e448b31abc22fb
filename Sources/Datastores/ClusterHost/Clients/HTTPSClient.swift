import LinuxIO
import MeshBase
import NIOCore
import NIOEmbedded
import NIOHTTP1
import NetAddress

struct HTTPSServer {
    var address: NetAddress.SocketAddress
    /// The name in the server's certificate; `nil` for its IP address.
    var name: String?
    var credentials: TLSCredentials
    /// Secret: the value of the Authorization header.
    var authorization: String?
}

/// The client for etcd and the Kubernetes API. Calls block, and reads reuse connections. It
/// follows no redirects and uses no proxy.
struct HTTPSClient {
    struct Request {
        var method: String = "GET"
        var path: String
        var body: (type: String, text: String)?
    }

    struct Response {
        var status: UInt = 0
        var body: [UInt8] = []

        var isSuccess: Bool { (200..<300).contains(status) }
    }

    /// Bytes. A page of 100 Nodes has about 2 MiB, and a list of 4,096 etcd agents less than 1 MiB.
    static let responseLimit: Int = 16 << 20

    let server: HTTPSServer
    /// A descriptor that aborts a request when it becomes readable, or -1.
    let interrupt: Int32

    /// Sends an HTTP/1.1 request and returns the whole response.
    func send(_ request: Request, limit: Duration) throws(HostFailure) -> Response {
        try withConnection("http/1.1", isRead: request.method == "GET", limit: limit) {
            connection throws(HostFailure) in
            var body: [UInt8] = []
            let status = try exchange(request, on: connection) { chunk throws(HostFailure) in
                body += chunk
                guard body.count <= Self.responseLimit else {
                    throw HostFailure("\(server.address): the response is too large")
                }
            }
            return Response(status: status, body: body)
        }
    }

    /// Passes the body to `receive` as it arrives, and returns the status.
    func stream(
        _ request: Request, limit: Duration, receive: ([UInt8]) throws(HostFailure) -> Void
    ) throws(HostFailure) -> UInt {
        try withConnection("http/1.1", isRead: false, limit: limit) {
            connection throws(HostFailure) in
            try exchange(request, on: connection, receive: receive)
        }
    }

    /// - Parameter isRead: whether `body` may run twice. Only then can it use an idle connection, which
    ///   the server may have closed.
    private func withConnection<Value>(
        _ applicationProtocol: String, isRead: Bool, limit: Duration,
        _ body: (TLSConnection) throws(HostFailure) -> Value
    ) throws(HostFailure) -> Value {
        let deadline = SystemClock.boot() + limit
        let key =
            isRead ? IdleConnections.Key(server, applicationProtocol: applicationProtocol) : nil
        func use(_ connection: TLSConnection) throws(HostFailure) -> Value {
            let value = try body(connection)
            if let key, connection.isReusable { IdleConnections.keep(connection, for: key) }
            return value
        }
        if let idle = key.flatMap(IdleConnections.take) {
            idle.resume(deadline: deadline, interrupt: interrupt)
            do throws(HostFailure) {
                return try use(idle)
            } catch {
                if idle.hasStalled { throw error }
            }
        }
        return try use(
            try TLSConnection(
                server, applicationProtocol: applicationProtocol, deadline: deadline,
                interrupt: interrupt))
    }

    private func exchange(
        _ request: Request, on connection: TLSConnection,
        receive: ([UInt8]) throws(HostFailure) -> Void
    ) throws(HostFailure) -> UInt {
        let codec = EmbeddedChannel()
        defer { _ = try? codec.finish() }
        do {
            try codec.pipeline.syncOperations.addHTTPClientHandlers()
            for part in parts(of: request) { try codec.writeOutbound(part) }
            while let bytes = try codec.readOutbound(as: ByteBuffer.self) {
                connection.send(Array(buffer: bytes))
            }
            var status: UInt = 0
            while true {
                switch try codec.readInbound(as: HTTPClientResponsePart.self) {
                case nil: try codec.writeInbound(ByteBuffer(bytes: try connection.receive()))
                case .head(let head):
                    status = head.status.code
                    connection.isReusable = head.isKeepAlive
                case .body(let bytes): try receive(Array(buffer: bytes))
                case .end: return status
                }
            }
        } catch {
            throw error as? HostFailure ?? connection.failure("malformed HTTP message")
        }
    }

    private func parts(of request: Request) -> [HTTPClientRequestPart] {
        var head = HTTPRequestHead(
            version: .http1_1, method: HTTPMethod(rawValue: request.method), uri: request.path,
            headers: [
                "Host": "\(server.address)", "User-Agent": "edgevpn-swift",
                "Accept": "application/json, */*",
            ])
        if let value = server.authorization {
            head.headers.add(name: "Authorization", value: value)
        }
        let body = ByteBuffer(string: request.body?.text ?? "")
        if let type = request.body?.type { head.headers.add(name: "Content-Type", value: type) }
        head.headers.add(name: "Content-Length", value: "\(body.readableBytes)")
        return [.head(head), .body(.byteBuffer(body)), .end(nil)]
    }

    /// Makes a gRPC call over HTTP/2.
    ///
    /// - Parameters:
    ///   - isRead: whether the call changes nothing and has a single response.
    ///   - receive: gets each message, if the response is a stream.
    func call(
        _ path: String, _ message: [UInt8], isRead: Bool = false, limit: Duration,
        receive: (([UInt8]) throws(HostFailure) -> Void)? = nil
    ) throws(HostFailure) -> GRPCSession.Outcome {
        try withConnection("h2", isRead: isRead, limit: limit) { connection throws(HostFailure) in
            let call = try connection.grpcSession()
            try call.begin(
                path: path, authority: "\(server.address)", message: message,
                isStream: receive != nil)
            while true {
                connection.send(call.takeOutput())
                let bytes = try connection.receive()
                let outcome: GRPCSession.Outcome?
                do throws(HostFailure) {
                    outcome = try call.receive(bytes)
                } catch {
                    throw connection.failure(error.description)
                }
                if let receive {
                    for message in call.takeMessages() { try receive(message) }
                }
                guard let outcome else { continue }
                connection.isReusable = call.isOpen
                return outcome
            }
        }
    }
}

/// Makes a server's error message safe for one line of a log.
func printable(_ text: some StringProtocol) -> String {
    String(
        decoding: text.utf8.prefix(200).map { (0x20..<0x7F).contains($0) ? $0 : 0x20 },
        as: UTF8.self)
}
