import NetAddress

/// The destinations that this machine routes through an overlay network: the mesh or another VPN.
package struct OverlayDestinations: Hashable, Sendable {
    /// Whether each prefix is routed through the overlay. The longest match applies.
    private var blocks: [IPPrefix: Bool] = [:]
    /// The prefix lengths in use, longest first.
    private var lengths: [Int] = []
    /// The overlay's interfaces, used to classify link-local addresses by scope.
    private var devices: Set<UInt32> = []

    /// Creates an empty set.
    package init() {}

    /// Finds the destinations that are routed through the mesh. No path may use one of them.
    ///
    /// - Parameters:
    ///   - routes: the routes of all tables.
    ///   - egress: returns the interface that the kernel uses to reach an address. It applies the
    ///     policy routing rules, so it is called once for each prefix that may route into the mesh.
    package init(
        routes: [NetworkRoute], topology: LinkTopology, egress: (IPAddress) -> UInt32?
    ) {
        let devices = Set(topology.roles.filter { $0.value == .overlay }.keys)
        self.init(routes: routes, devices: devices, egress: egress)
    }

    /// Finds the destinations that are routed through other VPNs. The default route of a full tunnel
    /// does not count, because no path could avoid it.
    package init(
        otherTunnels devices: Set<UInt32>, routes: [NetworkRoute], egress: (IPAddress) -> UInt32?
    ) {
        let specific = routes.filter { $0.destination.length >= Self.shortestTunnelPrefix }
        self.init(routes: specific, devices: devices, egress: egress)
    }

    /// The length of fc00::/7, the largest private block.
    private static let shortestTunnelPrefix = 7

    private init(routes: [NetworkRoute], devices: Set<UInt32>, egress: (IPAddress) -> UInt32?) {
        self.devices = devices
        let routes = routes.filter { !$0.destination.address.isMulticast && !$0.isScoped }
        let overlayPrefixes = Set(
            routes.filter { route in route.hops.contains { devices.contains($0.interface) } }
                .map(\.destination))
        guard !overlayPrefixes.isEmpty else { return }
        let all = Set(routes.map(\.destination)).sorted()
        var inside: IPPrefix?
        for position in all.indices {
            let block = all[position]
            if inside?.covers(block) != true {
                inside = overlayPrefixes.contains(block) ? block : nil
            }
            guard inside != nil, blocks.count < Self.limit,
                let sample = Self.sample(of: position, in: all)
            else { continue }
            blocks[block] = egress(sample).map { devices.contains($0) } ?? false
        }
        lengths = Set(blocks.keys.map(\.length)).sorted(by: >)
    }

    /// A cluster of 4,000 machines has 4,000 pod networks.
    private static let limit = 8_192

    var isEmpty: Bool { devices.isEmpty }

    package func contains(_ address: SocketAddress) -> Bool {
        address.scope == 0 ? contains(address.ip) : devices.contains(address.scope)
    }

    private func contains(_ address: IPAddress) -> Bool {
        for length in lengths {
            if let block = IPPrefix(address, length: length), let isInside = blocks[block] {
                return isInside
            }
        }
        return false
    }

    /// Returns an address whose longest match is the prefix at `position`, or `nil` if longer
    /// prefixes cover it entirely. Picks the last such address, since the first ones are often
    /// local.
    ///
    /// - Parameter all: sorted, so that each prefix follows those that contain it.
    private static func sample(of position: Int, in all: [IPPrefix]) -> IPAddress? {
        let block = all[position]
        var parts: [IPPrefix] = []
        for next in all[(position + 1)...] {
            guard block.covers(next) else { break }
            if parts.last?.covers(next) != true { parts.append(next) }
        }
        let last = block.address.isIPv4 ? Self.last4 : Self.last6
        var sample = max(min(block.lastAddress, last), block.address)
        for part in parts.reversed() where part.address <= sample {
            if part.lastAddress < sample { return sample }
            guard part.address > block.address else { return nil }
            sample = part.address.predecessor
        }
        return sample
    }

    /// The last unicast addresses. Higher ones are multicast or reserved.
    private static let last4 = IPAddress.v4(0xDFFF_FFFE)
    private static let last6 = IPAddress.v6(0xFDFF_FFFF_FFFF_FFFF, .max)
}

extension NetworkRoute {
    /// Every interface has the same link-local prefix (RFC 4291 section 2.5.6).
    fileprivate var isScoped: Bool {
        !destination.address.isIPv4 && destination.address.isLinkLocal
    }
}

extension IPPrefix {
    fileprivate var lastAddress: IPAddress {
        switch address {
        case .v4(let bits):
            return .v4(length >= 32 ? bits : bits | UInt32.max >> UInt32(length))
        case .v6(let high, let low):
            if length >= 128 { return address }
            if length >= 64 { return .v6(high, low | UInt64.max >> UInt64(length - 64)) }
            return .v6(high | UInt64.max >> UInt64(length), .max)
        }
    }
}

extension IPAddress {
    /// The previous address in the same family, wrapping around.
    fileprivate var predecessor: IPAddress {
        switch self {
        case .v4(let bits): .v4(bits &- 1)
        case .v6(let high, 0): .v6(high &- 1, .max)
        case .v6(let high, let low): .v6(high, low &- 1)
        }
    }
}
