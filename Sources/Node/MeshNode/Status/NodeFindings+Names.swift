import MeshBase

extension NodeFindings {
    private static let nameConflictLimit: Int = 10

    /// Reports the machines and guests that have the name of a Service or an Ingress.
    package var nameConflicts: [Diagnostic] {
        var owners: [String: String] = [:]
        for service in node.services.published {
            for alias in service.aliases { owners[alias] = service.nameOwner }
        }
        guard !owners.isEmpty else { return [] }
        let hostnames = node.hostnames
        var findings: [Diagnostic] = []
        func report(_ name: String, of device: String, isOwn: Bool = false, rename: Remedy.Action) {
            guard let owner = owners[name.lowercased()] else { return }
            let isLost = node.names.owner(ofName: name) != nil
            let other = Remedy(.manual("give \(owner) another name"))
            findings.append(
                Diagnostic(
                    .nameConflict, isLost && isOwn ? .problem : .note,
                    "\(device) and \(owner) both use the name \(name), which resolves to "
                        + (isLost ? owner : device),
                    remedy: isLost ? other.or(rename) : other))
        }
        for (machine, name) in hostnames.sorted(by: { $0.key < $1.key })
        where machine == node.id || node.members[machine]?.mayBePresent == true {
            report(
                name, of: machine == node.id ? "this machine" : "machine \(machine.short)",
                isOwn: machine == node.id,
                rename: node.records.rename(
                    Remedy.Machine(machine, name: name),
                    to: "\(name.prefix(56))-\(machine.description.prefix(6))", node.cluster))
        }
        for name in node.records.guestNames(node.guests.book, besides: hostnames).values.sorted() {
            report(
                name, of: "a guest",
                rename: .manual("add the guest again under another name"))
        }
        return Array(findings.prefix(Self.nameConflictLimit))
    }
}
