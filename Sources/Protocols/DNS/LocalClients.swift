import NetAddress

/// Clients on this machine: local processes, from any of its addresses, and containers. This
/// resolver replaces the servers that they used before, so it never denies them service.
package struct LocalClients: Hashable, Sendable {
    package var addresses: Set<IPAddress>
    package var containers: AccessList

    package init(addresses: Set<IPAddress> = [], containers: AccessList = AccessList()) {
        self.addresses = addresses
        self.containers = containers
    }

    func contains(_ address: IPAddress) -> Bool {
        addresses.contains(address) || containers.allows(address)
    }
}
