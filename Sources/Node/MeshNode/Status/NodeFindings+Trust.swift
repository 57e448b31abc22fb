import AdminLog
import MeshBase

/// The conditions of the admin log that need an operator.
extension NodeFindings {

    /// Reports the neighbors that follow another owner, which differ in policy and membership.
    var ownerConflict: Diagnostic? {
        let log = node.trust.log
        let conflicts = log.ownerConflicts(at: node.context.now.boot).filter { peer, conflict in
            guard let member = node.members[peer], member.state == .alive else { return false }
            // These also keep two logs apart, and have findings of their own.
            return conflict != .ignoresOwner
                || member.facts.areKnown && !log.alarms.contains(where: \.isAboutSpace)
        }
        // The most common conflict comes first, so that one member cannot hide that of the others.
        let groups = Dictionary(grouping: conflicts.keys.sorted()) { conflicts[$0] }
        guard
            let (conflict, peers) = groups.max(by: {
                $0.value.count < $1.value.count
                    || $0.value.count == $1.value.count
                        && $1.value.lexicographicallyPrecedes($0.value)
            })
        else { return nil }
        let names = node.hostnames
        let machines = peers.map { Remedy.Machine($0, name: names[$0] ?? $0.short) }
        let (list, owner) = (machines.names(joinedBy: "and"), log.state.owner)
        // A node never returns to the root key, so that cannot be set on the others.
        let convert =
            log.pinnedOwners.count == 1
            ? Remedy() : Remedy(following: owner, on: .machine(machines[0]))
        let effect = "so the revocations and the access policy of one owner do not apply everywhere"
        guard case .follows(let other)? = conflict else {
            return Diagnostic(
                .ownerConflict,
                "\(list) \(peers.count == 1 ? "does" : "do") not follow the owner key "
                    + "\(owner.short), \(effect)", remedy: convert)
        }
        let follow = Remedy(
            following: other, on: .thisMachine,
            "if `edgevpn-swift audit` shows that owner on a machine that you trust")
        let revoke = Remedy(
            .admin(.revoke(peers[0])),
            "if you do not know that key, because any member can create one")
        return Diagnostic(
            .ownerConflict,
            "this machine follows the owner key \(owner.short), and \(list) "
                + "\(peers.count == 1 ? "follows" : "follow") \(other.short), \(effect)",
            remedy: (log.needsOwnerSetting ? convert.or(follow) : follow.or(convert)).or(revoke))
    }

    var historyFindings: [Diagnostic] {
        let log = node.adminLog.state
        guard !log.entries.isEmpty, let (key, savings) = largestSavings,
            savings >= AdminLimits.overdueSavings
        else { return [] }
        let command = Remedy.Action.admin(.checkpoint)
        let condition =
            "if you have " + (key == log.owner ? "the owner key" : "admin key \(key.short)")
        return [
            Diagnostic(
                .adminLogHistory,
                "the admin log has about \(savings / 1_024) KiB of history, which every new machine "
                    + "must download", remedy: Remedy(command, condition))
        ]
    }

    /// Of two keys that free the same space, the admin's comes first, because the owner's may be offline.
    private var largestSavings: (key: NodeID, savings: Int)? {
        let (log, scope) = (node.adminLog.state, node.checkpointScope)
        return (log.admins.sorted() + [log.owner]).compactMap { key in
            log.proposeCheckpoint(by: key, scope, at: node.context.now.wall).map {
                (key, $0.savings)
            }
        }.max { $0.1 < $1.1 }
    }
}

extension Remedy {
    /// `set` cannot store this option, so that access to the API does not confer ownership.
    fileprivate init(following owner: NodeID, on target: Target, _ condition: String? = nil) {
        let directory = "/etc/edgevpn/config.d"
        let command = "mkdir -p \(directory) && echo 'owner: \(owner)' > \(directory)/owner.yaml"
        self = Remedy(.shell(command, on: target), condition).then(.restartNode(on: target))
    }
}

extension AdminAlarm {
    package var diagnostic: Diagnostic {
        switch self {
        case .rivalTransfer(let previous, let rival):
            return Diagnostic(
                .rivalTransfer,
                "the previous owner key \(previous.short) also transferred the mesh to key "
                    + "\(rival.short), so it may have been stolen",
                remedy: Remedy(
                    .restartNode(), "if `edgevpn-swift audit` shows your owner key on every machine"
                ).or(Remedy(following: rival, on: .thisMachine, "if \(rival.short) is your key"))
                    .or(.run(.doctor, on: .described("the machines that show another key"))))
        case .revocationVoided(let node):
            return Diagnostic(
                .revocationVoided,
                "node \(node.short) is no longer revoked, because the key that revoked it was "
                    + "dismissed or replaced",
                remedy: Remedy(.admin(.revoke(node)))
                    .or(.run(.admit(node), on: .admin), "if you want to keep the node"))
        case .closingVoided(let credential):
            let (subject, command): (String, Remedy.AdminCommand) =
                switch credential {
                case .token: ("the token", .closeToken)
                case .invitation(let issuer): ("an invitation", .closeInvitation("\(issuer)"))
                }
            return Diagnostic(
                .closingVoided,
                "\(subject) is open again, because the key that closed it was dismissed or replaced",
                remedy: Remedy(.admin(command)))
        case .quotaExceeded(let key):
            return Diagnostic(
                .adminQuotaExceeded,
                "admin key \(key.short) has exceeded its quota, so nodes may hold different entries",
                remedy: Remedy(.admin(.dismiss(key))))
        case .logFull:
            return Diagnostic(.adminLogFull)
        case .awaitingOwner(let owner):
            return Diagnostic(
                .awaitingOwner,
                "this node accepts no revocations until it receives the transfer to its "
                    + "configured owner, \(owner.short)",
                remedy: Remedy(.admin(.newOwner), "if you have just created that key").or(
                    .manual("set `owner` to the key that `edgevpn-swift audit` shows on a member")
                ).then(.restartNode()))
        }
    }
}
