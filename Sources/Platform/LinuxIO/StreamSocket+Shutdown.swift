import Glibc

/// Shutdown, reset and keepalive.
extension StreamSocket {
    /// Half-closes the connection with a FIN. The peer may keep sending.
    package func shutdownWrite() {
        _ = shutdown(descriptor, Int32(SHUT_WR))
    }

    /// Makes closing the socket send an RST instead of a FIN.
    package func resetOnClose() { setLinger(linger(l_onoff: 1, l_linger: 0)) }

    /// Undoes ``resetOnClose()``: closing delivers the remaining bytes and a FIN.
    package func finishOnClose() { setLinger(linger(l_onoff: 0, l_linger: 0)) }

    private func setLinger(_ option: linger) {
        var option = option
        setsockopt(descriptor, SOL_SOCKET, SO_LINGER, &option, socklen_t(MemoryLayout<linger>.size))
    }

    /// Enables TCP keepalive with the kernel's default of about two hours (tcp(7)).
    package func keepAlive() {
        setOption(descriptor, SOL_SOCKET, SO_KEEPALIVE, 1)
    }

    /// Probes the peer whenever the connection has been idle for `seconds`.
    package func keepAlive(every seconds: Int32) {
        setOption(descriptor, Int32(IPPROTO_TCP), TCP_KEEPIDLE, seconds)
        setOption(descriptor, Int32(IPPROTO_TCP), TCP_KEEPINTVL, seconds)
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
