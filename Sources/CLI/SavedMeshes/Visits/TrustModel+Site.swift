import Administration
import MeshBase
import MeshNode
import Operations

extension TrustModel {
    /// The other members that are expected to be online.
    var residents: [TrustMemberModel] { members.filter { !$0.visitor && $0.id != node } }

    /// The residents apart from hubs, unless there are no others. A hub is a configured peer that is
    /// not in the cluster. It runs elsewhere, so contact with it proves nothing about the site.
    package var siteMachines: [TrustMemberModel] {
        let others = residents.filter { !$0.configuredPeer || $0.role != nil }
        return others.isEmpty ? residents : others
    }

    package var reachesSite: Bool { siteMachines.contains(where: \.online) }

    /// Whether the site may still turn out to be online.
    ///
    /// - Parameter unknown: the IDs of the members whose liveness is not known yet.
    package func isSiteUndecided(unknown: Set<String>) -> Bool {
        !reachesSite && siteMachines.contains { unknown.contains($0.id) }
    }

    /// Whether a hostname, an address or an ID matches a member, or a hostname matches several.
    package func hasMember(_ machine: String) -> Bool {
        let name = canonicalMachineName(machine, zone: zone)
        return members.contains { $0.hostname == name || $0.requestedHostname == name }
            || (try? members([machine], "")) != nil
    }
}
