import DNS
import MeshBase

/// Decides between the cluster's names and those that members choose. Any member can choose a
/// hostname, add a guest or report itself as an agent, so only a server's hostname wins.
extension Records {
    func serversWithPrecedence(_ mesh: RecordInputs) -> [NodeID] {
        mesh.services.published.isEmpty ? [] : mesh.cluster.servers
    }

    func reservedNames(_ services: Services, besides taken: Set<String>) -> ReservedNames {
        let zone = names.zone
        var reserved = services.reservedNames(in: zone, besides: taken)
        if !services.published.isEmpty || !zoneContent.controlPlane.isEmpty,
            let api = DNSName(Cluster.controlPlaneName)?.appending(zone)
        {
            reserved.reserve(api, in: zone, for: "the control plane")
        }
        return reserved
    }
}

extension Node {
    private static let nameConflictLimit: Int = 10

    /// Reports the machines and guests that have the name of a Service or an Ingress.
    package var nameConflicts: [Diagnostic] {
        var owners: [String: String] = [:]
        for service in services.published {
            for alias in service.aliases { owners[alias] = service.nameOwner }
        }
        guard !owners.isEmpty else { return [] }
        let hostnames = hostnames
        var findings: [Diagnostic] = []
        func report(_ name: String, of device: String, isOwn: Bool = false, rename: Remedy.Action) {
            guard let owner = owners[name.lowercased()] else { return }
            let isLost = names.owner(ofName: name) != nil
            let other = Remedy(.manual("give \(owner) another name"))
            findings.append(
                Diagnostic(
                    .nameConflict, isLost && isOwn ? .problem : .note,
                    "\(device) and \(owner) both use the name \(name), which resolves to "
                        + (isLost ? owner : device),
                    remedy: isLost ? other.or(rename) : other))
        }
        for (machine, name) in hostnames.sorted(by: { $0.key < $1.key })
        where machine == id || members[machine]?.mayBePresent == true {
            report(
                name, of: machine == id ? "this machine" : "machine \(machine.short)",
                isOwn: machine == id,
                rename: records.rename(
                    Remedy.Machine(machine, name: name),
                    to: "\(name.prefix(56))-\(machine.description.prefix(6))", cluster))
        }
        for name in records.guestNames(guests.book, besides: hostnames).values.sorted() {
            report(
                name, of: "a guest",
                rename: .manual("add the guest again under another name"))
        }
        return Array(findings.prefix(Self.nameConflictLimit))
    }
}
