import NetAddress

/// Which listed member a joiner replaces. The rules are the same for every datastore.
extension Admission {
    /// Returns the name of the member that may be the joiner's machine before it was wiped.
    ///
    /// A hostname identifies a machine only while no other machine uses it, so the result is `nil`
    /// if several members have the joiner's hostname or if ``isHostnameShared`` is set.
    package func predecessor(among names: [String]) -> String? {
        guard let hostname = MemberName(joiner.name)?.hostname else { return nil }
        let sameHostnameMachines = names.filter {
            $0 != joiner.name && renamedMachines[$0] != joiner.name
                && MemberName(renamedMachines[$0] ?? $0)?.hostname == hostname
        }
        return sameHostnameMachines.count == 1 && !isHostnameShared
            ? sameHostnameMachines.first : nil
    }

    /// Explains, for the log, why admitting the joiner removes this member.
    package func removalReason(name: String, ipv4: IPAddress?) -> String {
        if joiner.isMember(named: name, at: ipv4) {
            return "the same node is joining again without its previous data"
        }
        return predecessor(among: [name]) == nil
            ? "it never became a voting member, and \(joiner.name) is joining from its address"
            : "it is down in the mesh and in the datastore, and \(joiner.name) replaces it under "
                + "the same hostname"
    }
}
