import ClusterModel
import MeshBase

/// etcd's rules for its list of members, with the admission rule that ships.
package struct EtcdMembership: Sendable {
    package enum Verdict: Sendable {
        case granted(DatastoreRole, memberID: UInt64)
        case denied(HostReport)
    }

    package var members: [DatastoreMember] = []
    /// etcd rejects a new member until then, because it has not been connected to all voters for long.
    private var settledAt: BootInstant = .zero

    package init() {}

    package init(founder: HostIdentity, id: UInt64) {
        members = [
            DatastoreMember(
                id: id, name: founder.name, ipv4: founder.ipv4, isStarted: true, isLearner: false)
        ]
    }

    package func member(named name: String) -> DatastoreMember? {
        members.first { $0.name == name }
    }

    package func hasQuorum(where isRunning: (DatastoreMember) -> Bool) -> Bool {
        let voters = members.filter(\.isVoter)
        return voters.count(where: isRunning) * 2 > voters.count
    }

    /// Takes the steps of a server that has a quorum.
    ///
    /// - Parameters:
    ///   - id: the ID that a new member gets.
    ///   - isSilent: whether a member has been unreachable for long enough to be replaced.
    package mutating func admit(
        _ admission: Admission, as id: UInt64, at now: BootInstant,
        isSilent: (DatastoreMember) -> Bool, willRemove: (DatastoreMember) -> Void
    ) -> Verdict {
        let (joiner, nonce) = (admission.joiner.node, admission.nonce)
        let silence = Dictionary(
            uniqueKeysWithValues: members.filter(isSilent).map { ($0.id, EtcdPlan.silenceLimit) })
        while true {
            switch EtcdPlan.admissionStep(admission, members: members, silence: silence) {
            case .postpone(let reason):
                return .denied(.postponed(joiner: joiner, nonce: nonce, reason))
            case .refuse(let reason): return .denied(.refused(joiner: joiner, nonce: nonce, reason))
            case .confirm(let own):
                return .denied(.mustConfirm(joiner: joiner, nonce: nonce, memberID: own))
            case .grantAgent: return .granted(.agent, memberID: 0)
            case .remove(let former):
                members.filter { $0.id == former }.forEach(willRemove)
                members.removeAll { $0.id == former }
            case .addLearner:
                guard now >= settledAt else {
                    return .denied(.postponed(joiner: joiner, nonce: nonce, .unhealthy))
                }
                members.append(
                    DatastoreMember(
                        id: id, name: "", ipv4: admission.joiner.ipv4, isStarted: false,
                        isLearner: true))
                return .granted(.server, memberID: id)
            }
        }
    }

    /// Starts a member's process, and promotes it if it is a learner and there is a quorum.
    ///
    /// - Returns: `nil` if the member has been removed.
    package mutating func start(_ id: UInt64, as name: String, hasQuorum: Bool, at now: BootInstant)
        -> DatastoreMember?
    {
        guard let index = members.firstIndex(where: { $0.id == id }) else { return nil }
        members[index].isStarted = true
        members[index].name = name
        if members[index].isLearner, hasQuorum {
            members[index].isLearner = false
            settledAt = now + .seconds(5)
        }
        return members[index]
    }
}
