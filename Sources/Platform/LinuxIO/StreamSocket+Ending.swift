import Glibc

/// How a connection ends.
extension StreamSocket {
    /// Tells the peer that no more bytes will come; it may go on sending.
    package func endSending() {
        _ = shutdown(descriptor, Int32(SHUT_WR))
    }

    /// Makes closing tell the peer that the connection broke (RST) instead of that it ended.
    package func breakWhenClosed() {
        var option = linger(l_onoff: 1, l_linger: 0)
        setsockopt(
            descriptor, SOL_SOCKET, SO_LINGER, &option, socklen_t(MemoryLayout<linger>.size))
    }

    /// Undoes ``breakWhenClosed()``: closing delivers the remaining bytes and a FIN.
    package func finishWhenClosed() {
        var option = linger(l_onoff: 0, l_linger: 0)
        setsockopt(
            descriptor, SOL_SOCKET, SO_LINGER, &option, socklen_t(MemoryLayout<linger>.size))
    }

    /// Has the kernel find out when the peer is gone, in its usual time of some two hours (tcp(7)).
    package func keepAlive() {
        _ = setOption(descriptor, SOL_SOCKET, SO_KEEPALIVE, 1)
    }

    /// Probes the peer whenever the connection has been idle for `seconds`.
    package func keepAlive(every seconds: Int32) {
        _ = setOption(descriptor, Int32(IPPROTO_TCP), TCP_KEEPIDLE, seconds)
        _ = setOption(descriptor, Int32(IPPROTO_TCP), TCP_KEEPINTVL, seconds)
        keepAlive()
    }

    package enum ConnectResult: Sendable {
        case connected
        /// The peer accepted the connection and has already reset it. Its data can still be read.
        case reset
        case failed
    }

    /// Returns the result of connecting. Call it once, when the socket has become writable.
    package func takeConnectResult() -> ConnectResult {
        switch pendingError {
        case 0: .connected
        case ECONNRESET, EPIPE: .reset
        default: .failed
        }
    }
}
