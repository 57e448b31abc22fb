import MeshBase
import NetAddress

/// Which listed member a joiner replaces. The rules are the same for every datastore.
extension Admission {
    /// Returns the name of the member that the joiner replaces once that member is down.
    package func predecessor(among names: [String]) -> String? {
        names.first(where: predecessors.contains)
    }

    /// Explains, for the log, why admitting the joiner removes this member.
    package func removalReason(name: String, ipv4: IPAddress?) -> String {
        if joiner.isMember(named: name, at: ipv4) {
            return "the same node is joining again without its previous data"
        }
        return predecessor(among: [name]) == nil
            ? "it never became a voting member, and \(joiner.name) is joining from its address"
            : "it is down in the mesh and in the datastore, and \(joiner.name) replaces it"
    }
}

extension HostIdentity {
    /// Whether the named member is this machine. The address alone is not proof, because other
    /// nodes can claim it.
    package func isMember(named name: String, at address: IPAddress?) -> Bool {
        name == self.name || node.matchesDigits(memberName: name) && address == ipv4
    }
}
