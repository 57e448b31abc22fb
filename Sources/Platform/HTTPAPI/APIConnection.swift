import NIOCore
import NIOHTTP1

/// A complete request that is waiting for its response.
struct APIExchange: Sendable {
    let connection: APIConnection
    let head: HTTPRequestHead
    let body: [UInt8]

    /// HEAD is handled as GET, without the body.
    var request: APIRequest {
        var request = APIRequest(
            method: head.method == .HEAD ? "GET" : head.method.rawValue, target: head.uri,
            body: body)
        for (name, value) in head.headers {
            request.headers[name.lowercased(), default: []].append(value)
        }
        return request
    }
}

/// An HTTP connection that reads a request, hands it to the server and writes the response.
///
/// Confined to its event loop, except for ``respond(_:to:)``.
final class APIConnection: ChannelInboundHandler, @unchecked Sendable {
    typealias InboundIn = HTTPServerRequestPart

    let channel: any Channel
    private let connections: APIConnections
    private var head: HTTPRequestHead?
    private var body: [UInt8] = []
    private var isClosing = false
    /// Whether a request is waiting for its response.
    private(set) var hasPendingRequest = false
    /// When data was last sent or received.
    private(set) var lastUse = NIODeadline.now()

    init(_ channel: any Channel, in connections: APIConnections) {
        self.channel = channel
        self.connections = connections
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        lastUse = .now()
        guard !isClosing else { return }
        switch unwrapInboundIn(data) {
        case .head(let received):
            head = received
            body = []
        case .body(let buffer):
            let limit = APIRoutes.bodyLimit(for: head?.uri ?? "")
            guard body.count + buffer.readableBytes <= limit else {
                let failure = APIError(
                    .invalid, "the request body is larger than \(limit) bytes",
                    fix: "send a smaller body")
                return write(APIResponse(failure), keepAlive: false)
            }
            body.append(contentsOf: buffer.readableBytesView)
        case .end:
            guard let complete = head else { return }
            head = nil
            hasPendingRequest = true
            connections.received(APIExchange(connection: self, head: complete, body: body))
            body = []
        }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if event is IdleStateHandler.IdleStateEvent {
            context.close(promise: nil)
        } else {
            context.fireUserInboundEventTriggered(event)
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        // A client that disconnects mid-request is not a server error.
        context.close(promise: nil)
    }

    /// Sends the response, then closes the connection unless the request is keep-alive. Safe to
    /// call from any thread.
    func respond(_ response: APIResponse, to request: HTTPRequestHead) {
        channel.eventLoop.execute {
            self.write(
                response, keepAlive: request.isKeepAlive, hasBody: request.method != .HEAD)
        }
    }

    private func write(_ response: APIResponse, keepAlive: Bool, hasBody: Bool = true) {
        guard channel.isActive else { return }
        // Otherwise, responses would pile up for a client that sends requests but never reads.
        guard channel.isWritable else { return channel.close(promise: nil) }
        hasPendingRequest = false
        isClosing = !keepAlive
        lastUse = .now()
        var headers: HTTPHeaders = [
            "content-type": response.contentType,
            "content-length": "\(response.body.count)",
            "cache-control": "no-store",
            "connection": keepAlive ? "keep-alive" : "close",
        ]
        for (name, value) in response.headers { headers.add(name: name, value: value) }
        let status = HTTPResponseStatus(statusCode: response.status)
        let head = HTTPResponseHead(version: .http1_1, status: status, headers: headers)
        channel.write(HTTPServerResponsePart.head(head), promise: nil)
        if hasBody {
            channel.write(
                HTTPServerResponsePart.body(.byteBuffer(ByteBuffer(bytes: response.body))),
                promise: nil)
        }
        let sent = channel.writeAndFlush(HTTPServerResponsePart.end(nil))
        if !keepAlive { sent.whenComplete { [channel] _ in channel.close(promise: nil) } }
    }
}
