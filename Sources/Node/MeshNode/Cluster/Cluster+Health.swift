import AdminLog
import ClusterModel
import Membership
import MeshBase
import PathDiscovery

extension Cluster {
    func roster(at now: BootInstant, _ machines: MachineDirectory, _ paths: PathFinder)
        -> Roster
    {
        var revoked = machines.rules.revokedNodes
        if machines.rules.ownStatus == .revoked {
            revoked.insert(node)
        } else {
            revoked.remove(node)
        }
        let isIsolated = paths.isIsolated(at: now)
        var roster = coordinator.roster(
            presence: machines.members.mapValues {
                presence(of: $0, isIsolated: isIsolated, at: now)
            },
            revoked: revoked, at: now)
        for (machine, time) in rollCall.lastResponses {
            roster.machines[machine]?.evidenceAge = now - time
        }
        if let alarm = bootstrapping.view.alarm {
            roster.detail = alarm
            roster.alarm = alarm
            roster.machines[node]?.joinStatus = ClusterJoinStatus(
                preference: machines.settings.clusterRole, obstacle: .alarm)
        }
        return roster
    }

    /// Operators often check the status before a suspicion has expired.
    private static let silenceLimit = Duration.seconds(5)
    /// Running members are discovered within this time after startup.
    static let discoveryTimeout = Duration.seconds(10)

    private func presence(of member: Member, isIsolated: Bool, at now: BootInstant)
        -> MachinePresence
    {
        switch member.state {
        case .alive: isIsolated ? .silent : .here
        case .suspect: isIsolated || now - member.lastPresent > Self.silenceLimit ? .silent : .here
        case .dead: .silent
        case .left: .stopped
        case .unknown: now - member.lastPresent > Self.discoveryTimeout ? .unheard : .here
        }
    }
}
