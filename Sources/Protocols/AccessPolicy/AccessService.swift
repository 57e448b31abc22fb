/// The traffic that a rule allows. Ports are the destination ports of requests.
package enum AccessService: Hashable, Sendable {
    case all
    /// ICMP and ICMPv6 echo.
    case ping
    case tcp(ClosedRange<UInt16>)
    case udp(ClosedRange<UInt16>)
    /// Every packet of an IP protocol. Numbers 1 and 58 both match ICMP and ICMPv6.
    case ipProtocol(UInt8)

    /// The service as a range of lookup keys.
    var keys: ClosedRange<UInt32> {
        switch self {
        case .all: Self.keys(0, 0...0).lowerBound...Self.keys(.max, 0...UInt16.max).upperBound
        case .ping: Self.keys(IPProtocol.icmp, Self.echoPort...Self.echoPort)
        case .tcp(let ports): Self.keys(IPProtocol.tcp, ports)
        case .udp(let ports): Self.keys(IPProtocol.udp, ports)
        case .ipProtocol(IPProtocol.icmp6): Self.keys(IPProtocol.icmp, 0...UInt16.max)
        case .ipProtocol(let number): Self.keys(number, 0...UInt16.max)
        }
    }

    /// The port number assigned to echo requests and replies, so that they match like TCP.
    static var echoPort: UInt16 { 8 }

    @inline(__always)
    static func key(_ transport: UInt8, port: UInt16) -> UInt32 {
        UInt32(transport) << 16 | UInt32(port)
    }

    private static func keys(
        _ transport: UInt8, _ ports: ClosedRange<UInt16>
    ) -> ClosedRange<UInt32> {
        key(transport, port: ports.lowerBound)...key(transport, port: ports.upperBound)
    }
}

extension AccessService: LosslessStringConvertible {
    /// Parses `all`, `ping`, `icmp`, `tcp`, `udp`, `tcp/22`, `udp/5000-5100` or `ip/47`.
    package init?(_ text: String) {
        let parts = text.split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false)
        switch (parts.first, parts.dropFirst().first) {
        case ("all", nil): self = .all
        case ("ping", nil): self = .ping
        case ("icmp", nil): self = .ipProtocol(IPProtocol.icmp)
        case ("tcp", nil): self = .ipProtocol(IPProtocol.tcp)
        case ("udp", nil): self = .ipProtocol(IPProtocol.udp)
        case ("tcp", let ports?), ("udp", let ports?):
            let ends = ports.split(separator: "-", maxSplits: 1, omittingEmptySubsequences: false)
            guard let low = ends.first.flatMap(Self.number), low > 0,
                let high = ends.last.flatMap(Self.number), low <= high
            else { return nil }
            self = parts.first == "tcp" ? .tcp(low...high) : .udp(low...high)
        case ("ip", let digits?):
            guard let number = Self.number(digits).flatMap(UInt8.init(exactly:)) else { return nil }
            self = .ipProtocol(number)
        default: return nil
        }
    }

    package var description: String {
        switch self {
        case .all: "all"
        case .ping: "ping"
        case .tcp(let ports): "tcp/" + Self.text(ports)
        case .udp(let ports): "udp/" + Self.text(ports)
        case .ipProtocol(IPProtocol.icmp): "icmp"
        case .ipProtocol(IPProtocol.tcp): "tcp"
        case .ipProtocol(IPProtocol.udp): "udp"
        case .ipProtocol(let number): "ip/\(number)"
        }
    }

    private static func number(_ digits: Substring) -> UInt16? {
        digits.utf8.allSatisfy { (48...57).contains($0) } ? UInt16(digits) : nil
    }

    private static func text(_ ports: ClosedRange<UInt16>) -> String {
        ports.count == 1 ? "\(ports.lowerBound)" : "\(ports.lowerBound)-\(ports.upperBound)"
    }
}

/// IANA's protocol numbers.
enum IPProtocol {
    static var hopByHop: UInt8 { 0 }
    static var icmp: UInt8 { 1 }
    static var tcp: UInt8 { 6 }
    static var udp: UInt8 { 17 }
    static var routing: UInt8 { 43 }
    static var fragment: UInt8 { 44 }
    static var icmp6: UInt8 { 58 }
    static var destinationOptions: UInt8 { 60 }
}
