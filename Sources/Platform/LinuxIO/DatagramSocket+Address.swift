import Glibc
import NetAddress

/// A socket address as a `sockaddr_storage`.
package struct KernelAddress {
    private(set) var storage = sockaddr_storage()
    private(set) var length: socklen_t

    package init(_ address: SocketAddress) {
        switch address.ip {
        case .v4(let value):
            var v4 = sockaddr_in()
            v4.sin_family = sa_family_t(AF_INET)
            v4.sin_port = address.port.bigEndian
            v4.sin_addr.s_addr = value.bigEndian
            length = socklen_t(MemoryLayout<sockaddr_in>.size)
            withUnsafeMutableBytes(of: &storage) { $0.storeBytes(of: v4, as: sockaddr_in.self) }
        case .v6(let high, let low):
            var v6 = sockaddr_in6()
            v6.sin6_family = sa_family_t(AF_INET6)
            v6.sin6_port = address.port.bigEndian
            v6.sin6_scope_id = address.scope
            withUnsafeMutableBytes(of: &v6.sin6_addr) { bytes in
                bytes.storeBytes(of: high.bigEndian, as: UInt64.self)
                bytes.storeBytes(of: low.bigEndian, toByteOffset: 8, as: UInt64.self)
            }
            length = socklen_t(MemoryLayout<sockaddr_in6>.size)
            withUnsafeMutableBytes(of: &storage) { $0.storeBytes(of: v6, as: sockaddr_in6.self) }
        }
    }

    /// Creates empty storage for the kernel to fill in. With a `length` of 0, it is no address.
    init(length: socklen_t = socklen_t(MemoryLayout<sockaddr_storage>.size)) {
        self.length = length
    }

    /// `nil` for families other than IPv4 and IPv6.
    var socketAddress: SocketAddress? {
        var address = withUnsafeBytes(of: storage) { SocketAddress(sockaddr: $0) }
        if address?.ip.isLinkLocal == false { address?.scope = 0 }
        return address
    }

    package mutating func withPointer<Result>(
        _ body: (UnsafeMutablePointer<sockaddr>, UnsafeMutablePointer<socklen_t>) -> Result
    ) -> Result {
        withUnsafeMutablePointer(to: &storage) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { body($0, &length) }
        }
    }
}

extension SocketAddress {
    var family: Int32 { ip.isIPv4 ? AF_INET : AF_INET6 }

    /// Reads a whole `sockaddr_in` or `sockaddr_in6`. Returns `nil` for other families.
    init?(sockaddr bytes: UnsafeRawBufferPointer) {
        switch Int32(bytes.loadUnaligned(as: sa_family_t.self)) {
        case AF_INET:
            let v4 = bytes.loadUnaligned(as: sockaddr_in.self)
            self.init(
                ip: .v4(UInt32(bigEndian: v4.sin_addr.s_addr)),
                port: UInt16(bigEndian: v4.sin_port))
        case AF_INET6:
            let v6 = bytes.loadUnaligned(as: sockaddr_in6.self)
            guard let ip = withUnsafeBytes(of: v6.sin6_addr, { IPAddress(bytes: $0) }) else {
                return nil
            }
            self.init(ip: ip, port: UInt16(bigEndian: v6.sin6_port), scope: v6.sin6_scope_id)
        default: return nil
        }
    }
}

/// Sets an option whose value is an `int`. A failure is ignored.
func setOption(_ descriptor: Int32, _ level: Int32, _ name: Int32, _ value: Int32) {
    var value = value
    setsockopt(descriptor, level, name, &value, socklen_t(MemoryLayout<Int32>.size))
}

/// Limits how long each blocking send and receive waits. A failure is ignored.
package func setTimeouts(seconds: Int, of descriptor: Int32) {
    var limit = timeval(tv_sec: seconds, tv_usec: 0)
    for option in [SO_RCVTIMEO, SO_SNDTIMEO] {
        setsockopt(descriptor, SOL_SOCKET, option, &limit, socklen_t(MemoryLayout<timeval>.size))
    }
}

/// Marks every packet of a socket (SO_MARK); 0 for none. Needs CAP_NET_ADMIN.
func setMark(_ firewallMark: UInt32, of descriptor: Int32) {
    if firewallMark != 0 { replaceMark(firewallMark, of: descriptor) }
}

/// Replaces the mark of an open socket; 0 removes it. Needs CAP_NET_ADMIN.
package func replaceMark(_ firewallMark: UInt32, of descriptor: Int32) {
    setOption(descriptor, SOL_SOCKET, SO_MARK, Int32(bitPattern: firewallMark))
}

/// Returns the local address of a socket.
func boundAddress(_ descriptor: Int32) -> SocketAddress? {
    var address = KernelAddress()
    guard address.withPointer({ getsockname(descriptor, $0, $1) }) == 0 else { return nil }
    return address.socketAddress
}

/// Calls `body` with `path` as a `sockaddr_un` and its length.
///
/// - Parameter path: Shorter than 108 bytes. A leading zero selects the abstract namespace.
package func withUnixAddress(
    _ path: [UInt8], _ body: (UnsafePointer<sockaddr>, socklen_t) -> Int32
) -> Int32 {
    var address = sockaddr_un()
    address.sun_family = sa_family_t(AF_UNIX)
    withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: path) }
    let length = socklen_t(MemoryLayout<sa_family_t>.size + path.count)
    return withUnsafePointer(to: &address) { pointer in
        pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { body($0, length) }
    }
}

/// Connects a Unix socket to a path as in ``withUnixAddress(_:_:)``. Returns whether it succeeded.
package func connectUnix(_ descriptor: Int32, to path: [UInt8]) -> Bool {
    withUnixAddress(path) { connect(descriptor, $0, $1) } == 0
}

/// Opens a non-blocking socket and binds it to `address`.
///
/// IPv6 sockets are IPv6-only, so one service can use the same port for both families. The address
/// need not exist yet (IP_FREEBIND), so the interface can be created or recreated later.
///
/// - Parameter device: The only interface to receive on, or `nil` for all. Sockets on different
///   interfaces may share an address and port.
func openBound(
    _ kind: __socket_type, to address: SocketAddress, device: String? = nil, sharesPort: Bool,
    operation: String
) throws(SystemCallError) -> Int32 {
    let flags = Int32(SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue)
    let descriptor = socket(address.family, Int32(kind.rawValue) | flags, 0)
    guard descriptor >= 0 else { throw SystemCallError(operation) }
    var target = KernelAddress(address)
    if kind == SOCK_STREAM || sharesPort { setOption(descriptor, SOL_SOCKET, SO_REUSEADDR, 1) }
    if sharesPort { setOption(descriptor, SOL_SOCKET, SO_REUSEPORT, 1) }
    if address.ip.isIPv4 {
        setOption(descriptor, Int32(IPPROTO_IP), SocketOption.freebind, 1)
    } else {
        setOption(descriptor, Int32(IPPROTO_IPV6), SocketOption.v6Only, 1)
        setOption(descriptor, Int32(IPPROTO_IPV6), SocketOption.v6Freebind, 1)
    }
    let isOnDevice =
        device.map {
            setsockopt(descriptor, SOL_SOCKET, SO_BINDTODEVICE, $0, socklen_t($0.utf8.count)) == 0
        } ?? true
    guard isOnDevice, target.withPointer({ bind(descriptor, $0, $1.pointee) }) == 0 else {
        throw SystemCallError(operation, closing: descriptor)
    }
    return descriptor
}

/// Options of <linux/in.h> and <linux/in6.h>, some of which the C library hides behind macros.
enum SocketOption {
    static let timeToLive: Int32 = 2
    static let packetInfo: Int32 = 8
    static let freebind: Int32 = 15
    static let multicastTTL: Int32 = 33
    static let multicastLoop: Int32 = 34
    static let addMembership: Int32 = 35
    static let dropMembership: Int32 = 36
    static let multicastAll: Int32 = 49

    static let v6Hops: Int32 = 16
    static let v6MulticastHops: Int32 = 18
    static let v6MulticastLoop: Int32 = 19
    static let v6AddMembership: Int32 = 20
    static let v6DropMembership: Int32 = 21
    static let v6Only: Int32 = 26
    static let v6MulticastAll: Int32 = 29
    static let v6ReceivePacketInfo: Int32 = 49
    static let v6PacketInfo: Int32 = 50
    static let v6Freebind: Int32 = 78
}
