import DNS
import MeshBase
import NetAddress

extension Services {
    /// - Parameter reserved: the names that an alias cannot have.
    func records(in zone: DNSName, besides reserved: Set<DNSName>) -> (
        hosts: [HostEntry], records: [ResourceRecord]
    ) {
        var (hosts, records) = ([HostEntry](), [ResourceRecord]())
        for service in usable where service.kind != .clusterIPs && !service.prefixes.isEmpty {
            for alias in service.aliases
            where DNSName(alias)?.appending(zone).map(reserved.contains) == false {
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
