import Glibc
import NIOCore

/// Pauses accepting for one second when file descriptors run out. Otherwise, the pending connection
/// would wake the thread in a busy loop.
///
/// NIO's `AcceptBackoffHandler` does not help (2.101): after a failed accept the read stays
/// pending.
final class AcceptBackoff: ChannelInboundHandler, Sendable {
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
