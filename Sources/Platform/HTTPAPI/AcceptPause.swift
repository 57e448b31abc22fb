import Glibc
import NIOCore

/// Stops watching a listener for a second when there is no descriptor for what waits there: it would
/// wake the thread again and again.
///
/// NIO's `AcceptBackoffHandler` does not help (2.101): after a failed accept the read stays pending.
final class AcceptPause: ChannelInboundHandler, Sendable {
    typealias InboundIn = any Channel

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        guard let code = (error as? IOError)?.errnoCode,
            [EMFILE, ENFILE, ENOBUFS, ENOMEM].contains(code)
        else { return context.fireErrorCaught(error) }
        let listener = context.channel
        _ = listener.setOption(.autoRead, value: false)
        context.eventLoop.scheduleTask(in: .seconds(1)) {
            _ = listener.setOption(.autoRead, value: true)
        }
    }
}
