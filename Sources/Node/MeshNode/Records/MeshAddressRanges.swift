import Cryptography
import MeshBase
import NetAddress

/// A network that this machine reaches without the mesh, or one of its own addresses.
package struct OutsideNetwork: Hashable, Sendable {
    package var block: IPPrefix
    /// The outgoing interface; empty if there are several.
    package var interface: String
    /// Whether the interface has a carrier. An unplugged interface keeps its addresses.
    package var isLinked: Bool
    package var source: Source = .host

    package enum Source: Hashable, Sendable {
        /// An address, or a route that is not known to be announced.
        case host
        /// A route from DHCP or a router advertisement.
        case announcement
        case anotherMesh
    }

    package init(_ block: IPPrefix, interface: String, isLinked: Bool = true) {
        self.block = block
        self.interface = interface
        self.isLinked = isLinked
    }

    /// Whether this network lies within `plan`. A less specific route is no conflict: the mesh's
    /// route wins, and the rest of that network stays reachable.
    package func conflicts(with plan: IPPrefix) -> Bool {
        block.length >= plan.length && plan.contains(block.address)
    }
}

extension OutsideNetwork: CustomStringConvertible {
    package var description: String {
        interface.isEmpty ? "\(block)" : "\(block) on \(interface)"
    }
}

/// The candidate IPv4 address ranges of a mesh, and the one in use.
package struct MeshAddressRanges: Sendable {
    /// The token's range, then fallbacks in an order that every node derives from the mesh ID.
    package let candidates: [IPPrefix]
    /// The index of the candidate in use.
    package var index = 0
    /// The local networks that conflict with any candidate.
    package private(set) var outside: [OutsideNetwork] = []

    /// A machine reports its unusable candidates as a one-byte mask.
    private static let limit = 8

    package init(_ token: NetworkToken, outside: [OutsideNetwork] = []) {
        let plan = token.ipv4Range
        // The interface's prefix length never changes, and the fallbacks are only /16.
        let others =
            plan.length < 16
            ? [] : MeshAddressRanges.rarelyUsed.filter { !$0.overlaps(plan) }
        let ranked = others.map {
            (rank: MeshAddressRanges.rank(of: $0, in: token.meshID), block: $0)
        }
        .sorted { $0.rank < $1.rank }
        .compactMap { IPPrefix($0.block.address, length: plan.length) }
        candidates = Array(([plan] + ranked).prefix(MeshAddressRanges.limit))
        _ = update(outside)
    }

    /// Updates the conflicting local networks.
    ///
    /// - Returns: whether they changed.
    mutating func update(_ networks: [OutsideNetwork]) -> Bool {
        let former = outside
        outside = networks.filter { network in
            candidates.contains { network.conflicts(with: $0) }
        }
        return outside != former
    }

    private static func rank(of block: IPPrefix, in meshID: [UInt8]) -> Bytes32 {
        var writer = ByteWriter()
        writer.write(shortText: "edgevpn-swift ipv4 plan")
        writer.write(raw: meshID)
        writer.write(raw: block.address.bytes)
        return sha256(writer.bytes)
    }

    package var current: IPPrefix { candidates[index] }

    /// The local networks that conflict with the current range, widest first.
    package var conflicts: [OutsideNetwork] {
        outside.filter { $0.conflicts(with: current) }.sorted { $0.block.length < $1.block.length }
    }

    /// Returns a bit mask of the candidates that this machine cannot use.
    ///
    /// - Parameter fixed: the machine's static address, if any.
    package func unusable(fixed: IPAddress? = nil) -> UInt8 {
        candidates.enumerated().reduce(0) { bits, candidate in
            let isUsable =
                fixed.map { candidate.element.contains($0) } ?? true
                && !outside.contains { $0.conflicts(with: candidate.element) }
            return isUsable ? bits : bits | 1 << UInt8(candidate.offset)
        }
    }

    /// Returns the index of a range that suits every machine, preferring the current one.
    ///
    /// - Parameters:
    ///   - own: the mask of candidates that this machine cannot use.
    ///   - others: the mask of candidates that other machines cannot use.
    ///   - canMove: whether the other machines have reported the ranges that they cannot use.
    /// - Returns: `nil` if this machine cannot use any range.
    package func choice(own: UInt8, others: UInt8, canMove: Bool) -> Int? {
        let isFree = { (index: Int, bits: UInt8) in bits & 1 << UInt8(index) == 0 }
        let order = canMove ? [index] + candidates.indices : [index]
        return order.first { isFree($0, own | others) } ?? order.first { isFree($0, own) }
    }
}

extension MeshAddressRanges {
    /// Ranges that few networks use. Homes and offices number from 10.0 upward and prefer round
    /// numbers. K3s uses 10.42 and 10.43, VPN services 10.64, WireGuard guides 10.66, Podman 10.88
    /// to 10.95, kubeadm 10.96 to 10.111, and clouds and OpenShift everything from 10.128. This
    /// list is part of the protocol and must be the same on every node.
    package static let rarelyUsed: [IPPrefix] = {
        let taken: Set<UInt32> = [55, 64, 66, 77]
        return (UInt32(49)..<128).filter { octet in
            octet % 10 != 0 && !taken.contains(octet) && !(88..<112).contains(octet)
        }.compactMap { IPPrefix(.v4(10 << 24 | $0 << 16), length: 16) }
    }()

    /// Picks a rarely used range for a new mesh, avoiding the networks of the machine that creates
    /// the token.
    package static func draw(
        besides outside: [OutsideNetwork], random: inout some RandomNumberGenerator
    ) -> IPPrefix? {
        let free = rarelyUsed.filter { plan in !outside.contains { $0.conflicts(with: plan) } }
        return (free.isEmpty ? rarelyUsed : free).randomElement(using: &random)
    }
}
