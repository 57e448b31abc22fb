import Cryptography
import MeshBase
import NetAddress

/// A network that this machine reaches without the mesh, or an address that it has itself.
package struct OutsideNetwork: Hashable, Sendable {
    package var block: IPPrefix
    /// The device that leads there; empty when several do.
    package var interface: String
    /// Whether that device has a link: a cable that is pulled out takes no address with it.
    package var isLinked: Bool

    package init(_ block: IPPrefix, interface: String, isLinked: Bool = true) {
        self.block = block
        self.interface = interface
        self.isLinked = isLinked
    }

    /// Whether both want the same addresses. Beside a less specific route the mesh's wins, and
    /// everything else behind that route stays reachable.
    package func conflicts(with plan: IPPrefix) -> Bool {
        block.length >= plan.length && plan.contains(block.address)
    }
}

extension OutsideNetwork: CustomStringConvertible {
    package var description: String {
        interface.isEmpty ? "\(block)" : "\(block) on \(interface)"
    }
}

/// The IPv4 plans that a mesh may use, and the one that it does.
package struct AddressPlans: Sendable {
    /// The token's, then others in an order that every machine computes from the mesh id.
    package let candidates: [IPPrefix]
    /// Which candidate the mesh uses.
    package var index = 0
    /// What is in the way of any candidate here.
    package private(set) var outside: [OutsideNetwork] = []

    /// One byte says which of them a machine cannot use.
    private static let limit = 8

    package init(_ token: NetworkToken, outside: [OutsideNetwork] = []) {
        let plan = token.ipv4Plan
        // The device's prefix length never changes, and the others have no room for a wider one.
        let others =
            plan.length < 16
            ? [] : AddressPlans.rarelyUsed.filter { !$0.overlaps(plan) }
        let ranked = others.map { (rank: AddressPlans.rank(of: $0, in: token.meshID), block: $0) }
            .sorted { $0.rank < $1.rank }
            .compactMap { IPPrefix($0.block.address, length: plan.length) }
        candidates = Array(([plan] + ranked).prefix(AddressPlans.limit))
        _ = update(outside)
    }

    /// Looks at the machine's networks anew.
    ///
    /// - Returns: whether any candidate is concerned.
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

    /// What is in the way of the current plan here, the widest first.
    package var conflicts: [OutsideNetwork] {
        outside.filter { $0.conflicts(with: current) }.sorted { $0.block.length < $1.block.length }
    }

    /// The candidates that this machine cannot use, one bit for each.
    ///
    /// - Parameter fixed: the address that it insists on.
    package func unusable(fixed: IPAddress? = nil) -> UInt8 {
        candidates.enumerated().reduce(0) { bits, candidate in
            let isUsable =
                fixed.map { candidate.element.contains($0) } ?? true
                && !outside.contains { $0.conflicts(with: candidate.element) }
            return isUsable ? bits : bits | 1 << UInt8(candidate.offset)
        }
    }

    /// The plan that suits every machine, preferably the present one.
    ///
    /// - Parameters:
    ///   - own: what this machine cannot use, one bit for each candidate.
    ///   - others: what the others cannot use.
    ///   - canMove: whether all of them would follow to another plan.
    /// - Returns: `nil` when this machine would have no address in any.
    package func choice(own: UInt8, others: UInt8, canMove: Bool) -> Int? {
        let isFree = { (index: Int, bits: UInt8) in bits & 1 << UInt8(index) == 0 }
        let order = canMove ? [index] + candidates.indices : [index]
        return order.first { isFree($0, own | others) } ?? order.first { isFree($0, own) }
    }
}

extension AddressPlans {
    /// What few networks use. Homes and offices number from 10.0 upwards and like round numbers;
    /// K3s has 10.42 and 10.43, VPN services 10.64, WireGuard's guides 10.66, Podman 10.88 to 10.95,
    /// kubeadm 10.96 to 10.111, clouds and OpenShift everything from 10.128. Part of the protocol:
    /// every machine of a mesh must have the same list.
    package static let rarelyUsed: [IPPrefix] = {
        let taken: Set<UInt32> = [55, 64, 66, 77]
        return (UInt32(49)..<128).filter { octet in
            octet % 10 != 0 && !taken.contains(octet) && !(88..<112).contains(octet)
        }.compactMap { IPPrefix(.v4(10 << 24 | $0 << 16), length: 16) }
    }()

    /// The plan of a new mesh: one that few networks use, and that is free where the token is made.
    package static func draw(
        besides outside: [OutsideNetwork], random: inout some RandomNumberGenerator
    ) -> IPPrefix? {
        let free = rarelyUsed.filter { plan in !outside.contains { $0.conflicts(with: plan) } }
        return (free.isEmpty ? rarelyUsed : free).randomElement(using: &random)
    }
}
