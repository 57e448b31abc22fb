import CLinux
import Glibc
import NetAddress

/// A non-blocking dual-stack UDP socket with GSO, GRO and ECN support (UDP_SEGMENT, UDP_GRO;
/// udp(7)).
package final class UDPSocket: Sendable {
    package let descriptor: Int32
    package let port: UInt16
    /// `AF_INET6`, or `AF_INET` on a machine without IPv6.
    private let family: Int32

    /// - Parameters:
    ///   - port: 0 lets the kernel choose.
    ///   - ip: The local address, or `nil` for all.
    ///   - firewallMark: The SO_MARK of every packet, or 0 for none. Needs CAP_NET_ADMIN.
    ///   - sharesPort: Sets SO_REUSEPORT, so that several sockets can share the flows.
    ///   - bufferBytes: The requested send and receive buffer size. The kernel may grant less.
    package init(
        port: UInt16, on ip: IPAddress? = nil, firewallMark: UInt32 = 0, sharesPort: Bool = false,
        bufferBytes: Int = 4 << 20
    ) throws(SystemCallError) {
        var options = clinux_socket_options()
        options.firewall_mark = firewallMark
        options.reuse_port = sharesPort ? 1 : 0
        options.buffer_bytes = Int32(clamping: bufferBytes)
        var local = clinux_address(SocketAddress(ip: ip ?? .v6(0, 0), port: port))
        var family: Int32 = 0
        let opened = clinux_udp_open(&local, &options, &family)
        guard opened >= 0 else { throw SystemCallError("bind UDP port \(port)", code: opened) }
        let bound = clinux_udp_port(opened)
        guard bound > 0 else {
            close(opened)
            throw SystemCallError("read the bound UDP port", code: bound)
        }
        descriptor = opened
        self.family = family
        self.port = UInt16(truncatingIfNeeded: bound)
    }

    deinit {
        close(descriptor)
    }

    /// Opens sockets that share one port. The kernel distributes flows among them.
    ///
    /// The port is first bound exclusively, so the call fails if another process of any user has
    /// it.
    ///
    /// - Parameter count: At least 1.
    package static func group(
        of count: Int, port: UInt16, firewallMark: UInt32 = 0
    ) throws(SystemCallError) -> [UDPSocket] {
        var sockets = [try UDPSocket(port: port, firewallMark: firewallMark)]
        guard count > 1 else { return sockets }
        let status = clinux_udp_share_port(sockets[0].descriptor)
        guard status == 0 else { throw SystemCallError("share the UDP port", code: status) }
        while sockets.count < count {
            sockets.append(
                try UDPSocket(
                    port: sockets[0].port, firewallMark: firewallMark, sharesPort: true))
        }
        return sockets
    }

    /// Connects the socket. It then receives only from `destination`, and sends messages with port
    /// 0 there without a route lookup.
    package func connect(to destination: SocketAddress) throws(SystemCallError) {
        var address = clinux_address(destination)
        let status = clinux_udp_connect(descriptor, family, &address)
        guard status == 0 else { throw SystemCallError("connect a UDP socket", code: status) }
    }

    /// Allows or forbids IP fragmentation of sent datagrams. It is allowed by default.
    package func setFragmentation(isAllowed: Bool) {
        clinux_udp_set_fragmentation(descriptor, family, isAllowed ? 1 : 0)
    }

    /// Makes each received datagram report the local address and the interface that it arrived at.
    package func reportLocalEnds() { clinux_udp_report_local(descriptor, family) }

    /// The link MTU of the route to `destination`, as this machine knows it; `nil` without a route.
    package static func routeMTU(to destination: SocketAddress, firewallMark: UInt32 = 0) -> Int? {
        var address = clinux_address(destination)
        let mtu = clinux_route_mtu(&address, firewallMark)
        return mtu > 0 ? Int(mtu) : nil
    }

    /// An unretained handle for a packet loop. The caller must keep this object alive.
    package var endpoint: UDPEndpoint { UDPEndpoint(descriptor: descriptor, family: family) }

    /// Sends one datagram. Returns whether the kernel accepted it.
    ///
    /// - Parameter hops: The hop limit (IP_TTL, IPV6_HOPLIMIT), or `nil` for the default.
    @discardableResult
    package func send(_ datagram: [UInt8], to destination: SocketAddress, hops: UInt8? = nil)
        -> Bool
    {
        datagram.withUnsafeBufferPointer { send($0, segmentSize: 0, to: destination, hops: hops) }
    }

    /// Sends equal-sized datagrams as one GSO message. Returns whether the kernel accepted it.
    package func send(joined datagrams: [[UInt8]], to destination: SocketAddress) -> Bool {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(datagrams.count * (datagrams.first?.count ?? 0))
        for datagram in datagrams { bytes += datagram }
        return bytes.withUnsafeBufferPointer {
            send($0, segmentSize: datagrams.first?.count ?? 0, to: destination)
        }
    }

    func send(
        _ bytes: UnsafeBufferPointer<UInt8>, segmentSize size: Int, to destination: SocketAddress?,
        hops: UInt8? = nil
    ) -> Bool {
        var message = clinux_outgoing()
        message.bytes = bytes.baseAddress
        message.count = UInt32(truncatingIfNeeded: bytes.count)
        message.segment = UInt32(truncatingIfNeeded: size)
        if let destination { message.to = clinux_address(destination) }
        guard let hops else { return endpoint.send(&message, count: 1) == 1 }
        return clinux_udp_send_short(descriptor, family, &message, Int32(hops)) == 1
    }
}

/// Sends and receives on a ``UDPSocket`` without reference counting.
package struct UDPEndpoint: Sendable, BitwiseCopyable {
    package let descriptor: Int32
    fileprivate let family: Int32

    /// Sends at most 64 messages. Returns the number accepted, or a negative errno for the first
    /// message.
    package func send(_ messages: UnsafePointer<clinux_outgoing>, count: Int) -> Int {
        Int(clinux_udp_send(descriptor, family, messages, Int32(truncatingIfNeeded: count)))
    }

    /// Receives at most 8 messages without blocking. Returns their number or a negative errno.
    package func receive(_ messages: UnsafeMutablePointer<clinux_incoming>, count: Int) -> Int {
        Int(clinux_udp_receive(descriptor, messages, Int32(truncatingIfNeeded: count)))
    }

    /// Enables ``takeDeparture()``. Returns whether the kernel supports it.
    package func enableDepartures() -> Bool {
        clinux_udp_enable_departures(descriptor) == 0
    }

    /// Returns the wall clock nanoseconds at which the latest message with `is_timed` left the
    /// machine, or 0 if none has left since the previous call.
    package func takeDeparture() -> UInt64 {
        clinux_udp_take_departure(descriptor)
    }

    /// The memory of the sent datagrams that have not left the machine, or 0 if it is unknown.
    package var backlog: UInt32 { clinux_udp_backlog(descriptor) }

    /// Waits up to `milliseconds` for the socket to become writable.
    package func waitUntilWritable(milliseconds: Int32) {
        var entry = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
        poll(&entry, 1, milliseconds)
    }
}

extension clinux_address {
    package init(_ address: SocketAddress) {
        self.init()
        withUnsafeMutableBytes(of: &ip) { $0.copyBytes(from: address.ip.mappedBytes) }
        port = address.port
        scope = address.scope
        guard let end = address.local, end.ip.isIPv4 == address.ip.isIPv4 else { return }
        setLocal(end.ip)
        interface = end.interface
        is_pinned = 1
    }

    mutating func setLocal(_ address: IPAddress) {
        withUnsafeMutableBytes(of: &local) { $0.copyBytes(from: address.mappedBytes) }
    }

    /// Where a datagram arrived, if its socket reports that.
    var localEnd: LocalEnd? {
        guard let address = withUnsafeBytes(of: local, { IPAddress(bytes: $0) }),
            !address.isUnspecified
        else { return nil }
        return LocalEnd(ip: address.unmapped, interface: interface)
    }

    /// Converts an IPv4-mapped address to plain IPv4.
    package var socketAddress: SocketAddress {
        let (high, low) = halves
        let ip = IPAddress.v6(high, low).unmapped
        return SocketAddress(ip: ip, port: port, scope: scope)
    }

    /// The address as two integers, which can be compared in registers.
    package var halves: (high: UInt64, low: UInt64) {
        withUnsafeBytes(of: ip) {
            (
                UInt64(bigEndian: $0.loadUnaligned(as: UInt64.self)),
                UInt64(bigEndian: $0.loadUnaligned(fromByteOffset: 8, as: UInt64.self))
            )
        }
    }
}
