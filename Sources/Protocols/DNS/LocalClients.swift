import NetAddress

/// Who asks from this machine: its programs, by any of its addresses, and its containers. They asked
/// other servers before, so nothing that those would answer is withheld from them.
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
