import DNS
import Glibc
import LinuxIO
import MeshBase
import NetAddress

// Probes that run on a thread in a node's namespace and act like user applications: a DNS query, a
// ping and a TCP transfer.

/// Queries `server` over UDP for the addresses of `name`, with a one-second timeout.
func lookUp(_ name: String, ipv4: Bool, at server: SocketAddress) throws -> [IPAddress] {
    guard let parsed = DNSName(name) else { throw StepFailure("\(name) is not a DNS name") }
    var query = DNSMessage(id: .random(in: 1 ... .max), flags: .recursionDesired)
    query.questions = [DNSQuestion(parsed, ipv4 ? .a : .aaaa)]
    let socket = try ProbeSocket(.datagram, for: server.ip)
    try socket.connect(to: server)
    try socket.send(query.encoded())
    let reply = try DNSMessage(decoding: try socket.receive(limit: 4_096))
    guard reply.id == query.id, reply.isResponse, reply.code == .noError else {
        throw StepFailure("\(name): DNS response code \(reply.code.rawValue)")
    }
    return reply.answers.compactMap { record in
        if case .address(let ip) = record.data { ip } else { nil }
    }
}

/// Sends one ICMP or ICMPv6 echo request (RFC 792, RFC 4443 section 4) and waits a second for its
/// reply.
func echo(_ address: IPAddress) throws {
    let identifier = UInt16.random(in: .min ... .max)
    let isIPv4 = address.isIPv4
    var packet: [UInt8] = [isIPv4 ? 8 : 128, 0, 0, 0]
    packet += [UInt8(identifier >> 8), UInt8(identifier & 255), 0, 1]
    packet += Array("edgevpn-swift demo".utf8)
    if isIPv4 {
        // The kernel computes the ICMPv6 checksum, which covers a pseudo-header (RFC 3542).
        let sum = internetChecksum(packet)
        packet[2] = UInt8(sum >> 8)
        packet[3] = UInt8(sum & 255)
    }
    let socket = try ProbeSocket(.icmp, for: address)
    try socket.connect(to: SocketAddress(ip: address, port: 0))
    try socket.send(packet)
    for _ in 0..<64 {
        var reply = try socket.receive(limit: 2_048)[...]
        // A raw IPv4 socket delivers the IP header too (raw(7)).
        if isIPv4, let first = reply.first { reply = reply.dropFirst(Int(first & 15) * 4) }
        let fields = Array(reply.prefix(6))
        if fields.count == 6, fields[0] == (isIPv4 ? 0 : 129), fields[4] == packet[4],
            fields[5] == packet[5]
        {
            return
        }
    }
    throw StepFailure("\(address): no echo reply among the received packets")
}

private func internetChecksum(_ bytes: [UInt8]) -> UInt16 {
    var sum: UInt32 = 0
    for index in stride(from: 0, to: bytes.count, by: 2) {
        let low = index + 1 < bytes.count ? UInt32(bytes[index + 1]) : 0
        sum += UInt32(bytes[index]) << 8 | low
    }
    while sum > 0xFFFF { sum = sum & 0xFFFF + sum >> 16 }
    return ~UInt16(sum)
}

/// A listening TCP socket that counts what one client sends.
final class ByteSink: Sendable {
    private let socket: ProbeSocket

    init(at address: SocketAddress) throws {
        socket = try ProbeSocket(.stream, for: address.ip)
        try socket.listen(at: address)
    }

    /// Accepts one connection and reads until EOF. Returns the byte count and the duration.
    func drain() throws -> (bytes: UInt64, seconds: Double) {
        let connection = try socket.accept()
        let start = SystemClock.boot()
        var total: UInt64 = 0
        var buffer = [UInt8](repeating: 0, count: 1 << 18)
        while true {
            let count = connection.read(&buffer)
            if count <= 0 { break }
            total += UInt64(count)
        }
        return (total, (SystemClock.boot() - start).inSeconds)
    }
}

/// Sends zeros to `address` for `duration`.
func sendZeros(to address: SocketAddress, for duration: Duration) throws {
    let socket = try ProbeSocket(.stream, for: address.ip)
    try socket.connect(to: address)
    let block = [UInt8](repeating: 0, count: 1 << 17)
    let end = SystemClock.boot() + duration
    while SystemClock.boot() < end { try socket.send(block) }
}

/// A socket with a one-second timeout, closed on deinit.
final class ProbeSocket: Sendable {
    enum Kind {
        case datagram
        case stream
        case icmp
    }

    private let descriptor: Int32

    convenience init(_ kind: Kind, for address: IPAddress) throws {
        let family = address.isIPv4 ? AF_INET : AF_INET6
        let (type, number): (Int32, Int32) =
            switch kind {
            case .datagram: (Int32(SOCK_DGRAM.rawValue), 0)
            case .stream: (Int32(SOCK_STREAM.rawValue), 0)
            case .icmp:
                (
                    Int32(SOCK_RAW.rawValue),
                    Int32(family == AF_INET ? IPPROTO_ICMP : IPPROTO_ICMPV6)
                )
            }
        let descriptor = socket(family, type | Int32(SOCK_CLOEXEC.rawValue), number)
        guard descriptor >= 0 else { throw StepFailure.system("socket") }
        self.init(adopting: descriptor)
    }

    private init(adopting descriptor: Int32) {
        self.descriptor = descriptor
        setTimeouts(seconds: 1, of: descriptor)
    }

    deinit {
        close(descriptor)
    }

    func connect(to address: SocketAddress) throws {
        var target = KernelAddress(address)
        let status = target.withPointer { Glibc.connect(descriptor, $0, $1.pointee) }
        guard status == 0 else { throw StepFailure.system("connect to \(address)") }
    }

    func listen(at address: SocketAddress) throws {
        var target = KernelAddress(address)
        let status = target.withPointer { bind(descriptor, $0, $1.pointee) }
        guard status == 0, Glibc.listen(descriptor, 1) == 0 else {
            throw StepFailure.system("listen on \(address)")
        }
    }

    func accept() throws -> ProbeSocket {
        let connection = Glibc.accept(descriptor, nil, nil)
        guard connection >= 0 else { throw StepFailure.system("accept") }
        return ProbeSocket(adopting: connection)
    }

    func send(_ bytes: [UInt8]) throws {
        let count = Glibc.send(descriptor, bytes, bytes.count, Int32(MSG_NOSIGNAL))
        guard count > 0 else { throw StepFailure.system("send") }
    }

    func read(_ buffer: inout [UInt8]) -> Int {
        recv(descriptor, &buffer, buffer.count, 0)
    }

    func receive(limit: Int) throws -> [UInt8] {
        var buffer = [UInt8](repeating: 0, count: limit)
        let count = recv(descriptor, &buffer, limit, 0)
        guard count > 0 else {
            throw errno == EAGAIN ? StepFailure("no response within 1 s") : .system("receive")
        }
        return Array(buffer.prefix(count))
    }
}
