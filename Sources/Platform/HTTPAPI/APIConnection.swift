import NIOCore
import NIOHTTP1

/// A complete request that waits for its answer.
struct APIExchange: Sendable {
    let connection: APIConnection
    let head: HTTPRequestHead
    let body: [UInt8]
}

/// One HTTP connection: collects a request, hands it over, and sends the answer.
///
/// Used on its event loop alone, apart from ``respond(_:to:)``.
final class APIConnection: ChannelInboundHandler, @unchecked Sendable {
    typealias InboundIn = HTTPServerRequestPart

    let channel: any Channel
    private let connections: APIConnections
    private var head: HTTPRequestHead?
    private var body: [UInt8] = []
    private var isClosing = false
    /// Whether a request of it waits for its answer.
    private(set) var isAnswering = false
    /// When bytes came from the client, or went to it, last.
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
            guard body.count + buffer.readableBytes <= Routes.bodyLimit else {
                let failure = ControlFailure(
                    .invalid, "the request body is larger than \(Routes.bodyLimit) bytes",
                    fix: "send a smaller body")
                return write(APIResponse(failure), keepAlive: false)
            }
            body.append(contentsOf: buffer.readableBytesView)
        case .end:
            guard let complete = head else { return }
            head = nil
            isAnswering = true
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
        // A client that goes away in the middle is its own business.
        context.close(promise: nil)
    }

    /// Sends the answer from any thread; the connection ends behind it when the request says so.
    func respond(_ response: APIResponse, to request: HTTPRequestHead) {
        channel.eventLoop.execute {
            self.write(
                response, keepAlive: request.isKeepAlive, hasBody: request.method != .HEAD)
        }
    }

    private func write(_ response: APIResponse, keepAlive: Bool, hasBody: Bool = true) {
        guard channel.isActive else { return }
        // A client that asks on and reads nothing would have all its answers kept here.
        guard channel.isWritable else { return channel.close(promise: nil) }
        isAnswering = false
        isClosing = !keepAlive
        lastUse = .now()
        let headers: HTTPHeaders = [
            "content-type": response.contentType,
            "content-length": "\(response.body.count)",
            "cache-control": "no-store",
            "connection": keepAlive ? "keep-alive" : "close",
        ]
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
