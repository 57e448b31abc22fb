import MeshBase

/// Transfers the table to a new member, and repairs the tables of members that missed a rumor.
extension SwimInstance {
    /// Records that a member has introduced itself, and so can be asked for its table.
    package mutating func noteIntroduction(of node: NodeID) { members[node]?.isIntroduced = true }

    /// Sends `peer` the rows of the buckets in which its summary differs.
    ///
    /// - Parameter isRequest: whether the peer asked for rows. A probe's summary gets only a few.
    mutating func repair(
        _ peer: NodeID, whoseSummaryIs theirs: TableSummary, isRequest: Bool,
        _ context: inout SwimContext
    ) {
        guard theirs != summary, beginRepair(isRequest: isRequest, at: context.now) else { return }
        let limit = isRequest ? SwimLimits.requestedRows : SwimLimits.repairRows

        // Start at another bucket each time, so that one that never agrees does not block the rest.
        let differing = summary.buckets(differingFrom: theirs)
        repairCursor += 1
        var rows: [Rumor] = []
        for offset in differing.indices where rows.count < limit {
            let bucket = differing[(repairCursor + offset) % differing.count]
            rows += order.filter { TableSummary.bucket(of: $0) == bucket }.compactMap(row)
        }

        var rest = rows[...]
        while !rest.isEmpty {
            var message = SwimMessage(kind: .gossip, incarnation: incarnation)
            message.isRepair = true
            var room = SwimLimits.messageBytes - message.overhead
            while let row = rest.first, row.encodedCount <= room {
                message.rumors.append(rest.removeFirst())
                room -= row.encodedCount
            }
            context.act(.send(to: peer, message.encode()))
        }
    }

    /// Returns whether the rate limit allows a repair, and charges it.
    private mutating func beginRepair(isRequest: Bool, at now: BootInstant) -> Bool {
        let interval = timing.probeInterval
        if isRequest {
            return tableRequests.spend(at: now, interval: interval, burst: SwimLimits.requestBurst)
        }
        let pause = isSettled(at: now) ? SwimLimits.idleRepairInterval : interval
        if let lastRepair, now - lastRepair < pause { return false }
        lastRepair = now
        return true
    }

    /// When to ask for rows, because the table is changing and some members' states are unknown.
    /// Probes also do that, but they slow down on a busy node.
    var nextTableRequest: BootInstant? {
        // A metered node probes too rarely to notice a lost rumor, so it verifies every change.
        if plan.dependsOnMeteredLinks {
            let due = lastTableRequest + timing.reviveInterval
            let hasChanged =
                summary != summaryAtTableRequest
                || unknownCount > 0 && members.count != countAtTableRequest
                || presentCount < members.count && !isSettled(at: due)
            if hasChanged { return due }
            // The home relay may learn of a new member after this node. Each retry waits twice as long.
            let pause = min(lastTableRequest - firstRequestAtCount, SwimLimits.longestRequestPause)
            let retry = lastTableRequest + pause
            return unknownCount > 0 ? max(due, retry) : nil
        }
        let due = lastTableRequest + timing.probeInterval / 2
        let isNeeded = unknownCount > 0 && presentCount > 0
        return isNeeded && !isSettled(at: due) ? due : nil
    }

    mutating func requestRowsIfDue(_ context: inout SwimContext) {
        guard let due = nextTableRequest, due <= context.now else { return }
        (lastTableRequest, summaryAtTableRequest) = (context.now, summary)
        if members.count != countAtTableRequest { firstRequestAtCount = context.now }
        // Rows of members that are not admitted yet would be discarded.
        defer { countAtTableRequest = members.count }
        let isMetered = plan.dependsOnMeteredLinks
        guard isMetered || members.count <= countAtTableRequest else { return }
        let readers = probeTargets.filter {
            members[$0]?.isIntroduced == true && (!isMetered || plan.metered.contains($0))
        }
        guard let target = readers.randomElement(using: &context.random) else { return }
        var message = SwimMessage(kind: .gossip, incarnation: incarnation)
        message.summary = summary
        context.act(.send(to: target, message.encode()))
    }

    /// Applies a row of a peer's table.
    mutating func mergeRow(_ row: Rumor, _ context: inout SwimContext) {
        var row = row
        let known = members[row.subject]
        // After a partition, each side lists the other as dead. Give its members time to refute.
        if row.state == .dead, known?.isPresent == true { row.state = .suspect }
        merge(row, &context)
        // The row is new only to this node.
        if known?.state == .unknown { queue[row.subject] = nil }
    }
}
