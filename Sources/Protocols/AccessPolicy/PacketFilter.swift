import MeshBase
import NetAddress

/// A policy that is compiled for one node's packet threads. It is immutable; create a new one when
/// the policy or the directory changes.
package final class PacketFilter: @unchecked Sendable {
    package let evaluator: AccessEvaluator
    package let directory: AccessDirectory
    /// Valid for as long as this object is retained.
    package let classifier: PacketClassifier

    private let local: AddressOwners
    private let remote: AddressOwners
    private let sharedAddresses: [ServiceGroup]

    package init(_ evaluator: AccessEvaluator, directory: AccessDirectory) {
        self.evaluator = evaluator
        self.directory = directory
        var machines: [NodeID: AccessDirectory.Machine] = [:]
        for machine in directory.peers + [directory.local] { machines[machine.id] = machine }
        let guests = directory.guests.flatMap { guest in
            let server = machines[guest.server].map {
                evaluator.machine($0.id, invitedGroups: $0.invitedGroups)
            }
            let endpoint = evaluator.guest(guest.key, servedBy: server ?? .unknown)
            return guest.addresses.map { ($0, endpoint) }
        }
        let services = ServiceGroup.groups(of: directory.services)
        let shared = services.filter(\.isShared)
        local = AddressOwners(
            [directory.local], guests: [], services: services.filter(\.isLocal), evaluator)
        remote = AddressOwners(directory.peers, guests: guests, services: services, evaluator)
        sharedAddresses = shared

        var compiler = FilterCompiler(evaluator: evaluator, reserved: directory.reserved)
        let portOwners = compiler.portOwners(of: shared)
        let (inner, outer) = (compiler.table(for: local), compiler.table(for: remote))
        classifier = PacketClassifier(
            local: inner, remote: outer, portOwners: portOwners, rows: .copy(of: compiler.rows),
            rowLength: evaluator.rules(from: .unknown).words.count, index: evaluator.index)
    }

    deinit {
        classifier.deallocate()
    }

    /// Returns the endpoint of any address, for `explain`. It does not depend on whether this node
    /// has a route to a network or uses an exit node.
    package func endpoint(at address: IPAddress) -> AccessEndpoint {
        for case .endpoint(let endpoint)? in [local, remote].map({ $0.owner(of: address) })
        where endpoint != .unknown {
            return endpoint
        }
        let host = evaluator.host(at: address)
        return host.selectors.contains(.internet) && directory.reserved.contain(address)
            ? .unknown : host
    }

    /// Splits `service` among the Services that share `address`. Returns `nil` for any other address.
    ///
    /// If it includes ports that none of them lists, the last element has the whole of `service`.
    package func portOwners(at address: IPAddress, of service: AccessService)
        -> [(port: AccessService, owner: AccessEndpoint)]?
    {
        guard let group = sharedAddresses.first(where: { $0.prefix.contains(address) }) else {
            return nil
        }
        var parts = group.ports.filter { service.keys.overlaps($0.port.keys) }
        if parts.count < service.keys.count { parts.append((service, group.common)) }
        return parts
    }
}

/// Flattens address owners into tables of rule sets.
private struct FilterCompiler {
    let evaluator: AccessEvaluator
    let reserved: [IPPrefix]
    /// For each distinct endpoint, its rules as a source and then its rules as a destination.
    private(set) var rows: [UInt64] = []
    private var offsets: [AccessEndpoint: Int] = [:]

    init(evaluator: AccessEvaluator, reserved: [IPPrefix]) {
        (self.evaluator, self.reserved) = (evaluator, reserved)
        _ = offset(of: .unknown)
    }

    /// Call it first, so that the shared addresses get the first rows.
    mutating func portOwners(of groups: [ServiceGroup]) -> PortOwners {
        let offsets = groups.map { offset(of: $0.endpoint) }
        let end = groups.isEmpty ? 0 : rows.count
        var starts: [UInt64: Int] = [0: 0]
        for (group, row) in zip(groups, offsets) {
            let common = offset(of: group.common)
            starts[PortOwners.key(row: row, service: 0)] = common
            for (port, owner) in group.ports {
                let key = PortOwners.key(row: row, service: port.keys.lowerBound)
                starts[key] = offset(of: owner)
                starts[key + 1] = common
            }
        }
        let ranges = starts.sorted { $0.key < $1.key }.map { (start: $0.key, value: $0.value) }
        return PortOwners(end: end, ranges: RangeTable(ranges))
    }

    mutating func table(for side: AddressOwners) -> AddressTable {
        let prefixes =
            side.owners.keys + evaluator.policy.networks.values.flatMap(\.ranges) + reserved
            + AccessEvaluator.nonPublic
        // An address's endpoint can change only where a prefix starts or ends.
        var starts: Set<IPAddress> = [.v4(0), .v6(0, 0)]
        for prefix in prefixes {
            starts.insert(prefix.address)
            if let next = prefix.nextAddress { starts.insert(next) }
        }
        var ipv4: [(start: UInt32, value: Int)] = []
        var ipv6: [(start: UInt128, value: Int)] = []
        for start in starts.sorted() {
            let row = offset(of: endpoint(at: start, on: side))
            switch start {
            case .v4(let number): if ipv4.last?.value != row { ipv4.append((number, row)) }
            case .v6(let high, let low):
                if ipv6.last?.value != row { ipv6.append((UInt128(high: high, low: low), row)) }
            }
        }
        return AddressTable(ipv4: RangeTable(ipv4), ipv6: RangeTable(ipv6))
    }

    private func endpoint(at address: IPAddress, on side: AddressOwners) -> AccessEndpoint {
        switch side.owner(of: address) {
        case nil: return .unknown
        case .endpoint(let endpoint): return endpoint
        case .router: return evaluator.host(at: address)
        case .exitNode:
            // An exit node must not carry the traffic of a network that it may not advertise.
            let host = evaluator.host(at: address)
            return host.selectors.contains(.internet) && !reserved.contain(address)
                ? host : .unknown
        }
    }

    private mutating func offset(of endpoint: AccessEndpoint) -> Int {
        if let offset = offsets[endpoint] { return offset }
        let offset = rows.count
        offsets[endpoint] = offset
        rows += evaluator.rules(from: endpoint).words + evaluator.rules(to: endpoint).words
        return offset
    }
}

extension [IPPrefix] {
    fileprivate func contain(_ address: IPAddress) -> Bool {
        contains { $0.contains(address) }
    }
}

extension IPPrefix {
    /// The address that follows the prefix's last one, unless that is the last of its family.
    fileprivate var nextAddress: IPAddress? {
        guard length > 0 else { return nil }
        switch address {
        case .v4(let number):
            let (next, overflow) = number.addingReportingOverflow(1 << (32 - length))
            return overflow ? nil : .v4(next)
        case .v6(let high, let low):
            let (next, overflow) = UInt128(high: high, low: low)
                .addingReportingOverflow(1 << (128 - length))
            return overflow ? nil : IPAddress(next, isIPv6: true)
        }
    }
}

extension UInt128 {
    @inline(__always)
    init(high: UInt64, low: UInt64) {
        self = UInt128(high) << 64 | UInt128(low)
    }
}

extension IPAddress {
    init(_ number: UInt128, isIPv6: Bool) {
        self =
            isIPv6
            ? .v6(UInt64(truncatingIfNeeded: number >> 64), UInt64(truncatingIfNeeded: number))
            : .v4(UInt32(truncatingIfNeeded: number))
    }
}
