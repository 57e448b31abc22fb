import NetAddress

/// What carries datagrams in a stream.
package enum StreamKind: UInt8, Hashable, Sendable {
    case plain
    /// TLS on port 443, for networks that let nothing else out.
    case tls
}

/// What the node wants done with sockets other than its own UDP socket.
package enum SocketCommand: Hashable, Sendable {
    /// Answered by ``SocketEvent/connected(_:to:_:)`` or ``SocketEvent/failed(_:_:)``.
    case connect(SocketAddress, StreamKind)
    /// Ends the stream with this virtual address.
    case disconnect(SocketAddress)
    /// Opens an extra UDP socket; answered by ``SocketEvent/socketOpened(_:port:)``.
    case openSocket(UInt32)
    case closeSocket(UInt32)
    /// Sends from an extra socket. What comes back gets a virtual address. With `hops`, the datagram goes
    /// no farther.
    case send([UInt8], socket: UInt32, to: SocketAddress, hops: UInt8?)
}

/// What became of a ``SocketCommand``, and streams that others opened.
package enum SocketEvent: Hashable, Sendable {
    /// The first address is the virtual one of the stream.
    case connected(SocketAddress, to: SocketAddress, StreamKind)
    case failed(SocketAddress, StreamKind)
    case accepted(SocketAddress, from: SocketAddress)
    case socketOpened(UInt32, port: UInt16)
    /// The first address is the virtual one of what goes between the socket and `remote`.
    case flowOpened(SocketAddress, socket: UInt32, remote: SocketAddress)
    /// The stream or flow with this virtual address is gone.
    case ended(SocketAddress)
}
