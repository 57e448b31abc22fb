import DNS
import MeshBase
import NetAddress

extension Services {
    /// Includes the unusable Services, so that a member gains no name by taking their address.
    ///
    /// - Parameter taken: the names that an alias cannot have.
    func reservedNames(in zone: DNSName, besides taken: Set<String>) -> ReservedNames {
        var reserved = ReservedNames()
        func reserve(_ text: String?, for owner: String) {
            guard let text, !taken.contains(text), let name = DNSName(text)?.appending(zone)
            else { return }
            reserved.reserve(name, in: zone, for: owner)
        }
        if !published.isEmpty { reserve("*.svc", for: "the cluster's Services") }
        for service in published {
            reserve(service.dnsName, for: service.nameOwner)
            for alias in service.aliases { reserve(alias, for: service.nameOwner) }
        }
        return reserved
    }

    /// - Parameter taken: the names that an alias cannot have.
    func records(in zone: DNSName, besides taken: Set<String>) -> (
        hosts: [HostEntry], records: [ResourceRecord]
    ) {
        var (hosts, records) = ([HostEntry](), [ResourceRecord]())
        for service in usable where service.kind != .clusterIPs && !service.prefixes.isEmpty {
            for alias in service.aliases where !taken.contains(alias) {
                hosts.append(HostEntry(name: alias, addresses: service.addresses, isAlias: true))
            }
            guard let name = service.dnsName, let target = DNSName(name)?.appending(zone) else {
                continue
            }
            hosts.append(
                HostEntry(
                    name: name, addresses: service.addresses, isAlias: service.kind != .balanced))
            for port in service.ports {
                // As in the cluster's own zone, the Service's name lists every port.
                let named =
                    MachineRecord.isValidHostname(port.name)
                    ? DNSName("_\(port.name)._\(port.isUDP ? "udp" : "tcp")")?.appending(target)
                    : nil
                let location = ServiceLocation(
                    priority: 0, weight: 100, port: port.number, target: target)
                records += [target, named].compactMap { $0 }.map {
                    ResourceRecord($0, .srv(location), ttl: NameTable.positiveTTL)
                }
            }
        }
        return (hosts, records)
    }
}

extension MeshService {
    /// What its names are reserved for, in messages and for the access policy.
    var nameOwner: String {
        policyName ?? "the \(isRoute ? "HTTPRoute" : "Ingress") \(namespace)/\(name)".printable
    }
}
