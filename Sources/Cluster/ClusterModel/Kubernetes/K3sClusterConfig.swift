import NetAddress

/// The settings of a cluster that every machine needs in order to configure its own K3s.
package struct K3sClusterConfig: Hashable, Sendable {
    package var podNetworks: [IPPrefix]
    package var serviceNetworks: [IPPrefix]
    package var domain: String
    /// K3s rejects a joining server whose value differs. `nil` if the value is unknown, or if this
    /// version of K3s has no such setting.
    package var supervisorMetrics: Bool?

    package init(
        podNetworks: [IPPrefix], serviceNetworks: [IPPrefix], domain: String,
        supervisorMetrics: Bool?
    ) {
        self.podNetworks = podNetworks
        self.serviceNetworks = serviceNetworks
        self.domain = domain
        self.supervisorMetrics = supervisorMetrics
    }

    /// A missing key has K3s' default.
    package init(_ config: K3sConfig) {
        func networks(_ key: String, default standard: String) -> [IPPrefix] {
            (config[key] ?? [standard]).compactMap { IPPrefix($0) }
        }
        podNetworks = networks("cluster-cidr", default: "10.42.0.0/16")
        serviceNetworks = networks("service-cidr", default: "10.43.0.0/16")
        domain = config["cluster-domain"]?.first ?? "cluster.local"
        supervisorMetrics = config["supervisor-metrics"].map { $0 == ["true"] }
    }

    /// The settings as a K3s configuration file.
    package var text: String {
        """
        cluster-cidr: \(podNetworks.map(\.description).joined(separator: ","))
        service-cidr: \(serviceNetworks.map(\.description).joined(separator: ","))
        cluster-domain: \(domain)
        \(supervisorMetrics.map { "supervisor-metrics: \($0)\n" } ?? "")
        """
    }

    package var usesIPv6: Bool { podNetworks.contains { !$0.address.isIPv4 } }

    /// The API server must advertise an address of the first service network's family, and servers
    /// advertise their IPv4 address.
    package var startsWithIPv4: Bool {
        [podNetworks, serviceNetworks].allSatisfy { $0.first?.address.isIPv4 ?? true }
    }
}
