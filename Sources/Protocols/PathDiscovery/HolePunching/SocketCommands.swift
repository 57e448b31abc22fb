import NetAddress

/// The transport of a stream.
package enum StreamKind: UInt8, Hashable, Sendable {
    case plain
    /// TLS on port 443, for networks that block everything else.
    case tls
}

/// How a node reaches the members beyond its local links.
package enum TransportMode: String, Hashable, Sendable, CaseIterable {
    /// Over UDP, and over streams where that fails.
    case auto
    /// Over streams of either kind.
    case tcp
    /// Over TLS streams.
    case tls
}

/// An operation on a socket other than the node's main UDP socket.
package enum SocketCommand: Hashable, Sendable {
    /// Results in ``SocketEvent/connected(_:to:_:)`` or ``SocketEvent/failed(_:_:)``.
    case connect(SocketAddress, StreamKind)
    /// Closes the stream with this virtual address.
    case disconnect(SocketAddress)
    /// Opens an extra UDP socket. Results in ``SocketEvent/socketOpened(_:port:)``.
    case openSocket(UInt32)
    case closeSocket(UInt32)
    /// Sends from an extra socket, with `hops` as the TTL if it is set. Replies arrive from a
    /// virtual address.
    case send([UInt8], socket: UInt32, to: SocketAddress, hops: UInt8?)
}

/// The result of a ``SocketCommand``, or an inbound stream.
package enum SocketEvent: Hashable, Sendable {
    /// The first value is the stream's virtual address.
    case connected(SocketAddress, to: SocketAddress, StreamKind)
    case failed(SocketAddress, StreamKind)
    case accepted(SocketAddress, from: SocketAddress)
    case socketOpened(UInt32, port: UInt16)
    /// The first value is the virtual address of the flow between the socket and `remote`.
    case flowOpened(SocketAddress, socket: UInt32, remote: SocketAddress)
    /// The stream or flow with this virtual address closed.
    case ended(SocketAddress)
}
