import NetAddress

/// The Kubernetes Services at one address. If there are several, the port selects the endpoint.
struct ServiceGroup: Sendable {
    let prefix: IPPrefix
    let isLocal: Bool
    let isShared: Bool
    /// Matches the rules of any of the Services, for packets without a port.
    let endpoint: AccessEndpoint
    /// Matches only the rules that apply to all of them, for a port that none lists.
    let common: AccessEndpoint
    /// Sorted by key. Empty unless the address is shared.
    let ports: [(port: AccessService, owner: AccessEndpoint)]

    /// Returns the groups, sorted by address.
    static func groups(of services: [AccessDirectory.Service]) -> [ServiceGroup] {
        Dictionary(grouping: services, by: \.prefix).sorted { $0.key < $1.key }
            .map { ServiceGroup($0.value, at: $0.key) }
    }

    private init(_ services: [AccessDirectory.Service], at prefix: IPPrefix) {
        let selectors = services.map { AccessEndpoint(service: $0.name).selectors }
        let all = Set(selectors.joined())
        var owners: [AccessService: Set<AccessSelector>] = [:]
        if services.count > 1 {
            owners[.ping] = all
            for (service, own) in zip(services, selectors) {
                for port in service.ports { owners[port, default: own].formIntersection(own) }
            }
        }
        self.prefix = prefix
        isLocal = services.contains(where: \.isLocal)
        isShared = services.count > 1
        endpoint = AccessEndpoint(selectors: all)
        common = AccessEndpoint(selectors: selectors.reduce(all) { $0.intersection($1) })
        ports = owners.sorted { $0.key.keys.lowerBound < $1.key.keys.lowerBound }
            .map { (port: $0.key, owner: AccessEndpoint(selectors: $0.value)) }
    }
}
