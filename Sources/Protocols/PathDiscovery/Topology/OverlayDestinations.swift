import NetAddress

/// The addresses that this machine reaches through the mesh. No path may lead to one of them.
package struct OverlayDestinations: Hashable, Sendable {
    /// What holds for an address is said by the longest block that contains it.
    private var blocks: [IPPrefix: Bool] = [:]
    /// Of the blocks, the longest first.
    private var lengths: [Int] = []
    /// The devices whose links are part of the mesh; link-local addresses are told apart by them.
    private var devices: Set<UInt32> = []

    /// Nothing.
    package init() {}

    /// - Parameters:
    ///   - routes: of all tables.
    ///   - egress: the device by which the kernel sends to an address. It knows the policy rules that
    ///     choose between tables, so it is asked once for every block that may lead into the mesh.
    package init(
        routes: [NetworkRoute], topology: LinkTopology, egress: (IPAddress) -> UInt32?
    ) {
        devices = Set(topology.roles.filter { $0.value == .overlay }.keys)
        let routes = routes.filter { !$0.destination.address.isMulticast && !$0.isScoped }
        let leadsInside = Set(
            routes.filter { route in route.hops.contains { devices.contains($0.interface) } }
                .map(\.destination))
        guard !leadsInside.isEmpty else { return }
        let all = Set(routes.map(\.destination)).sorted()
        var inside: IPPrefix?
        for position in all.indices {
            let block = all[position]
            if inside?.covers(block) != true { inside = leadsInside.contains(block) ? block : nil }
            guard inside != nil, blocks.count < Self.limit,
                let sample = Self.sample(of: position, in: all)
            else { continue }
            blocks[block] = egress(sample).map { devices.contains($0) } ?? false
        }
        lengths = Set(blocks.keys.map(\.length)).sorted(by: >)
    }

    /// A cluster of four thousand machines has as many pod networks.
    private static let limit = 8_192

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

    /// An address for which no longer block than the one at `position` speaks; the last one, since
    /// the first ones of a block are often this machine's own. `nil` if longer blocks fill it.
    ///
    /// - Parameter all: sorted, so that longer blocks follow those that contain them.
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

    /// The last unicast addresses: what follows is multicast or has a special meaning.
    private static let last4 = IPAddress.v4(0xDFFF_FFFE)
    private static let last6 = IPAddress.v6(0xFDFF_FFFF_FFFF_FFFF, .max)
}

extension NetworkRoute {
    /// Every device has the same link-local block (RFC 4291 section 2.5.6).
    fileprivate var isScoped: Bool {
        !destination.address.isIPv4 && destination.address.isLinkLocal
    }
}

extension IPPrefix {
    fileprivate func covers(_ other: IPPrefix) -> Bool {
        length <= other.length && contains(other.address)
    }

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
    /// The one before, of the same family; the first one is followed by the last.
    fileprivate var predecessor: IPAddress {
        switch self {
        case .v4(let bits): .v4(bits &- 1)
        case .v6(let high, 0): .v6(high &- 1, .max)
        case .v6(let high, let low): .v6(high, low &- 1)
        }
    }
}
