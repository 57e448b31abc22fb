import AdminLog
import MeshBase
import MeshNode
import Operations
import ProcessSupport

/// Whether the servers can remove a machine from the datastore.
extension TrustModel {
    var onlineServers: [TrustMemberModel] { members.filter { $0.role == .server && $0.online } }

    /// - Parameter member: can be from an earlier response.
    func isOnline(_ member: TrustMemberModel) -> Bool {
        members.contains { $0.id == member.id && $0.online }
    }

    func datastoreMayList(_ name: String) -> Bool {
        // An empty list only shows that no server has reported the members.
        datastoreServers.isEmpty || (datastoreServers + datastoreAgents).contains(name)
    }

    /// - Throws: if the machine is online, or the servers would ignore that it is forgotten.
    package func checkRetirement(of member: TrustMemberModel) throws(CommandFailure) {
        guard !member.online else {
            let step = member.role == .server ? stepBeforeRetiringServer : "stop its node first"
            throw .refused(
                "\(member.label) is online",
                fix:
                    "\(step); if it was stolen, run `edgevpn-swift revoke \(member.id)` on another member"
            )
        }
        guard let name = member.datastoreName,
            let newest = onlineServers.map({ $0.release ?? 0 }).max(),
            newest < ProtocolRelease.removesForgotten.rawValue
        else { return }
        throw .refused(
            "\(member.label) is still in the datastore, and the servers run an earlier release",
            fix:
                "run `edgevpn-swift cluster remove \(name.printable)` on a server first, or upgrade a server"
        )
    }

    /// `cluster leave` is rejected unless the servers that remain have a quorum among themselves.
    private var stepBeforeRetiringServer: String {
        let others = max(datastoreServers.count, onlineServers.count) - 1
        let online = onlineServers.count - 1
        if others == 0 {
            return "it is the only server, so first hand its role to an agent with "
                + "`edgevpn-swift cluster move --from SERVER --to AGENT`"
        }
        if isQuorum(online) { return "stop its node first" }
        return online > others / 2
            ? "to keep the quorum, run `edgevpn-swift cluster leave` on it before you stop its node"
            : "the quorum needs it, so first start the servers that are offline"
    }

    /// `nil` if most servers respond. The cluster's own counts take precedence, because a machine
    /// can be online while its datastore has failed.
    package func lostQuorumRisk(responding: Int?, of voters: Int?) -> AdminRisk? {
        let (working, all) = (responding ?? onlineServers.count, voters ?? datastoreServers.count)
        guard working <= all / 2 else { return nil }
        return AdminRisk(
            .force,
            "the datastore cannot remove a machine with \(working) of \(counted(all, "server")) responding",
            fix: "start the other servers, or recover as `edgevpn-swift doctor` advises on a server"
        )
    }

    /// Lease voters follow the servers only gradually, so they can lose their majority alone.
    ///
    /// - Returns: `nil` if no voter is excluded, or a majority stays online.
    package func leaseRisk(voters: [String], excluding ids: Set<String>) -> AdminRisk? {
        let online = members.count { $0.online && voters.contains($0.id) && !ids.contains($0.id) }
        guard !ids.isDisjoint(with: voters), online <= voters.count / 2 else { return nil }
        return AdminRisk(
            .none,
            "`elect` and `lock` will stop working: \(online) of \(counted(voters.count, "lease voter")) would stay online",
            fix: "run `edgevpn-swift cluster appoint` with the owner key afterward")
    }

    private func isQuorum(_ servers: Int) -> Bool { servers > datastoreServers.count / 2 }
}
