/// What a machine may do besides sending packets.
package struct MachineAccess: OptionSet, Hashable, Sendable {
    package let rawValue: UInt8

    package init(rawValue: UInt8) { self.rawValue = rawValue }

    /// Inspect another machine.
    package static let read = MachineAccess(rawValue: 1)
    /// Change another machine's options and read its log. It includes ``read``.
    package static let write = MachineAccess(rawValue: 3)
    /// Obtain a Kubernetes client certificate.
    package static let kubectl = MachineAccess(rawValue: 4)
    /// Fetch encrypted backups of the cluster.
    package static let backup = MachineAccess(rawValue: 8)

    package init?(name: String) {
        guard
            let access = [
                "read": Self.read, "write": .write, "kubectl": .kubectl, "backup": .backup,
            ][name]
        else {
            return nil
        }
        self = access
    }

    package var names: [String] {
        (contains(.write) ? ["write"] : contains(.read) ? ["read"] : [])
            + (contains(.kubectl) ? ["kubectl"] : []) + (contains(.backup) ? ["backup"] : [])
    }
}

/// Gives the machines of `from` access to the nodes of `to`.
package struct PolicyGrant: Hashable, Sendable {
    package let from: [AccessSelector]
    package let to: [AccessSelector]
    package let access: MachineAccess

    package init(from: [AccessSelector], to: [AccessSelector], access: MachineAccess) {
        (self.from, self.to, self.access) = (from, to, access)
    }
}

/// The value of an option for the machines of a group.
package struct PolicySetting: Hashable, Sendable {
    package let target: AccessSelector
    package let option: String
    package let values: [String]

    /// In bytes.
    package static let valueLimit: Int = 255

    package init(target: AccessSelector, option: String, values: [String]) {
        (self.target, self.option, self.values) = (target, option, values)
    }
}

extension ResolvedPolicy {
    package func access(of caller: AccessEndpoint, to target: AccessEndpoint) -> MachineAccess {
        MachineAccess(
            grants.filter { caller.matches($0.from) && target.matches($0.to) }.map(\.access))
    }

    /// Returns a machine's option values by name. The last setting of an option wins.
    package func options(for machine: AccessEndpoint) -> [String: [String]] {
        Dictionary(
            settings.filter { machine.selectors.contains($0.target) }.map { ($0.option, $0.values) }
        ) { $1 }
    }
}

// A Kubernetes Service is a network without ranges, so that earlier releases enforce the other rules.
extension AccessSelector {
    package static let servicePrefix: String = "svc/"
    /// Stands for every ClusterIP.
    package static let clusterIPs: String = "svc/cluster-ips"

    package var isService: Bool {
        if case .network(let name) = self { name.hasPrefix(Self.servicePrefix) } else { false }
    }
}

extension AccessEndpoint {
    /// - Parameter name: `svc/NAMESPACE/NAME`, `svc/NAMESPACE/*`, `svc/*` or ``AccessSelector/clusterIPs``.
    package init(service name: String) {
        let parts = name.split(separator: "/")
        let wildcards = parts.count == 3 ? ["svc/*", "svc/\(parts[1])/*"] : []
        self.init(selectors: Set((wildcards + [name]).map(AccessSelector.network)))
    }

    package var isService: Bool { selectors.contains(where: \.isService) }
}
