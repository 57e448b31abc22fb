import MeshBase

/// Describes the planned changes to the operator.
extension ChangePlan {
    /// What a change waits for now.
    package func reason(for entry: Entry) -> String {
        let (turn, name) = (entry.turn, roster.hostname(entry.node))
        let machine = roster.machines[entry.node]
        if machine?.presence != .here {
            return turn.change == .reboot && turn.isUnderWay && !isUnfinishedReboot(entry)
                ? "\(name) is rebooting" : "\(name) is offline"
        }
        switch turn.phase {
        case .queued: return obstacle(to: entry)?.text ?? "\(name) is about to begin"
        case .draining where turn.detail.isEmpty:
            return obstacle(to: entry)?.text ?? "\(name) is preparing its \(turn.change.noun)"
        case .draining, .overdue, .failed: return "\(name): \(turn.detail)"
        case .changing, .returning:
            if let obstacle = machine?.joinStatus?.obstacle,
                ![.none, .becomesServer].contains(obstacle)
            {
                return "\(name) \(obstacle.words); `edgevpn-swift doctor` there shows the cause"
            }
            return turn.detail.isEmpty ? waiting(for: entry).text : "\(name): \(turn.detail)"
        }
    }

    /// What an operator who waits for a role change needs to know; `nil` if none is planned.
    package var roleChangeReason: String? {
        entries.first(where: \.turn.change.changesRole).map(reason)
    }

    /// Adds this plan's findings, and keeps the operator from repairing a machine that is rebooting.
    func completing(_ others: [Diagnostic]) -> [Diagnostic] {
        let rebooting = entries.first {
            $0.turn.change == .reboot && [.changing, .returning].contains($0.turn.phase)
                && !isUnfinishedReboot($0)
        }
        return others.map { finding in
            guard let rebooting, finding.machine?.id == rebooting.node,
                finding.has(.serverDown) || finding.has(.agentDown)
            else { return finding }
            var expected = finding
            expected.remedy = Remedy(waitingBecause: "the machine is rebooting")
            return expected
        } + findings
    }

    var findings: [Diagnostic] {
        let unfinished = entries.filter(isUnfinishedReboot)
        let problems = unfinished.map { entry in
            let machine = roster.named(entry.node)
            return Diagnostic(
                .rebootUnfinished,
                "the reboot of \(machine.name) has not finished, so no other machine reboots",
                cause: reason(for: entry), about: machine,
                remedy: Obstacle.rebootUnfinished(machine).remedy)
        }
        guard problems.isEmpty else { return problems }
        if let blocked = entries.lazy.compactMap(blockage).first { return [blocked] }
        // The other changes end within seconds, unless a pod holds them up.
        guard
            let first = entries.first(where: {
                $0.turn.change == .reboot || $0.turn.phase == .draining && !$0.turn.detail.isEmpty
            })
        else { return [] }
        let machine = roster.named(first.node)
        let state = first.turn.phase == .queued ? "pending" : "under way"
        return [
            Diagnostic(
                .plannedChange, "the \(first.turn.change.noun) of \(machine.name) is \(state)",
                cause: reason(for: first), about: machine)
        ]
    }

    /// The finding for a change that may need the operator to continue.
    private func blockage(of entry: Entry) -> Diagnostic? {
        let remedy: Remedy
        if entry.turn.isEvictionRefused {
            remedy = Remedy(
                .manual("add a replica, change the disruption budget, or delete the pod"),
                "if the problem persists")
        } else if let obstacle = obstacle(to: entry), case .noSpareServer = obstacle,
            entry.turn.phase == .queued
        {
            remedy = obstacle.remedy
        } else {
            return nil
        }
        let machine = roster.named(entry.node)
        return Diagnostic(
            .plannedChange, "the \(entry.turn.change.noun) of \(machine.name) is blocked",
            cause: reason(for: entry), about: machine, remedy: remedy)
    }
}
