import Glibc
import NetAddress

/// A received datagram and its addresses.
package struct ReceivedDatagram: Sendable {
    package var bytes: [UInt8]
    package var source: SocketAddress
    /// The address it was sent to: the local one, or a multicast group.
    package var destination: IPAddress?
    /// The index of the interface where it arrived; 0 when unknown.
    package var interface: UInt32
}

/// A non-blocking, single-family UDP socket that reports each datagram's local address and
/// interface, and can set them when sending (IP_PKTINFO, RFC 3542 section 6).
///
/// It is meant for DNS, not for the data plane: each datagram costs one system call, unless you use
/// a ``DatagramBatch``.
package final class DatagramSocket: Sendable {
    package let descriptor: Int32
    package let localAddress: SocketAddress

    /// - Parameters:
    ///   - address: The local address. Port 0 selects a random port.
    ///   - device: The only interface to receive on, or `nil` for all.
    ///   - sharesPort: Sets SO_REUSEADDR and SO_REUSEPORT, to coexist with another multicast
    ///     responder.
    ///   - firewallMark: The SO_MARK of every packet, or 0 for none.
    package init(
        boundTo address: SocketAddress, device: String? = nil, sharesPort: Bool = false,
        firewallMark: UInt32 = 0
    ) throws(SystemCallError) {
        let opened = try openBound(
            SOCK_DGRAM, to: address, device: device, sharesPort: sharesPort,
            operation: "bind UDP \(address)")
        setMark(firewallMark, of: opened)
        if address.ip.isIPv4 {
            setOption(opened, Int32(IPPROTO_IP), SocketOption.packetInfo, 1)
        } else {
            setOption(opened, Int32(IPPROTO_IPV6), SocketOption.v6ReceivePacketInfo, 1)
        }
        descriptor = opened
        localAddress = boundAddress(opened) ?? address
    }

    /// Opens a connected socket on a random port of `local`, or of the wildcard address.
    package convenience init(
        connectingTo peer: SocketAddress, from local: IPAddress? = nil, firewallMark: UInt32 = 0
    ) throws(SystemCallError) {
        let ip = local ?? (peer.ip.isIPv4 ? .v4(0) : .v6(0, 0))
        try self.init(boundTo: SocketAddress(ip: ip, port: 0), firewallMark: firewallMark)
        try connect(to: peer)
    }

    deinit {
        close(descriptor)
    }

    /// Connects the socket to `peer`. The kernel then also reports ICMP errors.
    package func connect(to peer: SocketAddress) throws(SystemCallError) {
        var target = KernelAddress(peer)
        guard target.withPointer({ Glibc.connect(descriptor, $0, $1.pointee) }) == 0 else {
            throw SystemCallError("connect UDP to \(peer)")
        }
    }

    /// The result of a receive call.
    package enum Outcome: Sendable {
        case datagram(ReceivedDatagram)
        case nothing
        /// An errno value. On a connected socket, it means that the peer is unreachable.
        case failed(Int32)
    }

    /// Receives one datagram without blocking, truncated to `limit` bytes.
    package func receive(limit: Int = 4096) -> Outcome {
        var source = KernelAddress()
        var packetInfo = PacketInfo()
        var received = 0
        let bytes = [UInt8](unsafeUninitializedCapacity: limit) { buffer, count in
            received = withMessage(UnsafeRawBufferPointer(buffer), &source, &packetInfo) {
                let result = recvmsg(descriptor, &$0, Int32(MSG_DONTWAIT))
                return result < 0 ? -Int(errno) : result
            }
            count = max(received, 0)
        }
        guard received >= 0 else {
            let code = Int32(-received)
            return code == EAGAIN || code == EINTR ? .nothing : .failed(code)
        }
        guard let from = source.socketAddress else { return .nothing }
        return .datagram(
            ReceivedDatagram(
                bytes: bytes, source: from, destination: packetInfo.destination,
                interface: packetInfo.interface))
    }

    /// Sends one datagram. Returns whether the kernel accepted it.
    ///
    /// - Parameters:
    ///   - destination: `nil` on a connected socket.
    ///   - source: The local address, or `nil` to let the kernel choose.
    ///   - interface: The index of the outgoing interface, or 0 to use the routing table.
    @discardableResult
    package func send(
        _ bytes: [UInt8], to destination: SocketAddress?, from source: IPAddress? = nil,
        interface: UInt32 = 0
    ) -> Bool {
        var target = destination.map { KernelAddress($0) } ?? KernelAddress(length: 0)
        var info = PacketInfo(source: source, interface: interface, isIPv4: localAddress.ip.isIPv4)
        let sent = bytes.withUnsafeBytes { buffer in
            withMessage(buffer, &target, &info) { sendmsg(descriptor, &$0, Int32(MSG_NOSIGNAL)) }
        }
        return sent == bytes.count
    }

    /// Calls `body` with the header that recvmsg(2) and sendmsg(2) take.
    private func withMessage(
        _ buffer: UnsafeRawBufferPointer, _ address: inout KernelAddress, _ info: inout PacketInfo,
        _ body: (inout msghdr) -> Int
    ) -> Int {
        var vector = iovec(
            iov_base: UnsafeMutableRawPointer(mutating: buffer.baseAddress), iov_len: buffer.count)
        return address.withPointer { name, nameLength in
            info.withControl { control, controlLength in
                withUnsafeMutablePointer(to: &vector) { vector in
                    var header = msghdr()
                    header.msg_name = UnsafeMutableRawPointer(name)
                    header.msg_namelen = nameLength.pointee
                    header.msg_iov = vector
                    header.msg_iovlen = 1
                    header.msg_control = control
                    header.msg_controllen = controlLength
                    defer { controlLength = Int(header.msg_controllen) }
                    return body(&header)
                }
            }
        }
    }
}

/// The control message that carries `in_pktinfo` or `in6_pktinfo`. The layout is the kernel's on
/// 64-bit machines: length, level and type in 16 bytes, then the data.
private struct PacketInfo {
    private static let headerSize = 16
    /// Bytes of `in_pktinfo`: interface, local address, destination of the header.
    private static let v4Size = 12
    /// Bytes of `in6_pktinfo`: address, interface.
    private static let v6Size = 20

    private var storage = InlineArray<6, UInt64>(repeating: 0)
    private var length = 48
    private(set) var destination: IPAddress?
    private(set) var interface: UInt32 = 0

    init() {}

    /// The message is empty if it would select neither a source nor an interface.
    init(source: IPAddress?, interface: UInt32, isIPv4: Bool) {
        guard source != nil || interface != 0 else {
            length = 0
            return
        }
        let dataSize = isIPv4 ? PacketInfo.v4Size : PacketInfo.v6Size
        length = isIPv4 ? 32 : 40
        withUnsafeMutableBytes(of: &storage) { bytes in
            bytes.storeBytes(of: UInt(PacketInfo.headerSize + dataSize), as: UInt.self)
            let level = Int32(isIPv4 ? IPPROTO_IP : IPPROTO_IPV6)
            bytes.storeBytes(of: level, toByteOffset: 8, as: Int32.self)
            let type = isIPv4 ? SocketOption.packetInfo : SocketOption.v6PacketInfo
            bytes.storeBytes(of: type, toByteOffset: 12, as: Int32.self)
            switch source {
            case .v4(let value):
                bytes.storeBytes(of: value.bigEndian, toByteOffset: 20, as: UInt32.self)
            case .v6(let high, let low):
                bytes.storeBytes(of: high.bigEndian, toByteOffset: 16, as: UInt64.self)
                bytes.storeBytes(of: low.bigEndian, toByteOffset: 24, as: UInt64.self)
            case nil: break
            }
            bytes.storeBytes(of: interface, toByteOffset: isIPv4 ? 16 : 32, as: UInt32.self)
        }
    }

    /// Passes the control buffer to a system call, then parses what the kernel wrote.
    mutating func withControl(
        _ body: (UnsafeMutableRawPointer?, inout Int) -> Int
    ) -> Int {
        var used = length
        let result = withUnsafeMutableBytes(of: &storage) { body($0.baseAddress, &used) }
        read(used)
        return result
    }

    private mutating func read(_ used: Int) {
        guard used >= PacketInfo.headerSize else { return }
        withUnsafeBytes(of: storage) { bytes in
            let level = bytes.loadUnaligned(fromByteOffset: 8, as: Int32.self)
            let type = bytes.loadUnaligned(fromByteOffset: 12, as: Int32.self)
            if level == Int32(IPPROTO_IP), type == SocketOption.packetInfo,
                used >= PacketInfo.headerSize + PacketInfo.v4Size
            {
                interface = bytes.loadUnaligned(fromByteOffset: 16, as: UInt32.self)
                destination = IPAddress(bytes: bytes[24..<28])
            } else if level == Int32(IPPROTO_IPV6), type == SocketOption.v6PacketInfo,
                used >= PacketInfo.headerSize + PacketInfo.v6Size
            {
                interface = bytes.loadUnaligned(fromByteOffset: 32, as: UInt32.self)
                destination = IPAddress(bytes: bytes[16..<32])
            }
        }
    }
}
