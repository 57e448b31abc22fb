import WireGuard

/// The Services at one mesh address.
package struct ServedAddress: Sendable {
    private var services: [MeshService] = []

    package init() {}

    /// Returns `false` unless the other Services have the same namespace and different ports.
    package mutating func add(_ service: MeshService) -> Bool {
        guard services.allSatisfy(service.mayShareAddress) else { return false }
        services.append(service)
        return true
    }

    /// Drops the Services that have no ready machine other than these.
    package mutating func removeServices(onlyOn gone: Set<UInt64>) {
        services.removeAll { $0.machines.allSatisfy(gone.contains) }
    }

    /// The machines that are ready for all of the Services, or else those that are ready for any.
    package func machines(where isPresent: (UInt64) -> Bool) -> [UInt64] {
        let some = Set(services.flatMap(\.machines)).filter(isPresent).sorted()
        let all = some.filter { machine in services.allSatisfy { $0.machines.contains(machine) } }
        return all.isEmpty ? some : all
    }

    package var ports: AnycastRoute.Ports {
        let ports = services.flatMap(\.ports)
        return AnycastRoute.Ports(
            tcp: ports.filter { !$0.isUDP }.map(\.number), udp: ports.filter(\.isUDP).map(\.number),
            isComplete: !services.contains(where: \.mayHaveOtherPorts))
    }
}

extension MeshService {
    fileprivate func mayShareAddress(with other: MeshService) -> Bool {
        namespace == other.namespace
            && !ports.contains { port in
                other.ports.contains { $0.isUDP == port.isUDP && $0.number == port.number }
            }
    }

    /// The list has a limit, and no SCTP ports.
    fileprivate var mayHaveOtherPorts: Bool {
        ports.isEmpty || ports.count >= Self.listLimit
    }
}
