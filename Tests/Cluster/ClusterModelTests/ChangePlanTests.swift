import ClusterModel
import MeshBase
import Testing

@Suite("The order of planned changes") struct ChangePlanTests {
    private func node(_ number: Int) -> NodeID {
        NodeID(Bytes32(word0: UInt64(number), word1: 0, word2: 0, word3: 0))
    }

    /// Machines 0 to 2 are servers, 3 and 4 are agents, and 5 is a laptop.
    private func roster(_ turns: [Int: (PlannedChange, Turn.Phase)] = [:]) -> Roster {
        var roster = Roster(node: node(0))
        for index in 0..<6 {
            let role: DatastoreRole? = index < 3 ? .server : index < 5 ? .agent : nil
            roster.machines[node(index)] = Roster.Machine(name: "n\(index)", role: role)
            if role == .agent {
                roster.agents.append(ClusterAgent(name: "n\(index)", node: node(index)))
            }
            guard role == .server else { continue }
            roster.members.append(Roster.Member(name: "n\(index)", node: node(index)))
            roster.turns[node(index)] = TurnFact()
        }
        for (index, (change, phase)) in turns {
            var turn = Turn(change, ticket: UInt32(10 - index), number: 7, boot: 1)
            turn.phase = phase
            roster.turns[node(index)] = TurnFact(turn: turn)
        }
        return roster
    }

    private func text(_ roster: Roster, _ change: PlannedChange, on index: Int) -> String? {
        ChangePlan(roster).obstacle(to: change, on: node(index))?.text
    }

    @Test("The lowest ticket is next, unless a change is under way or its guard fails")
    func order() {
        #expect(
            ChangePlan(roster([1: (.reboot, .queued), 3: (.reboot, .queued)])).next?.node == node(3)
        )
        #expect(
            ChangePlan(roster([1: (.upgrade, .draining), 3: (.reboot, .queued)])).next?.node
                == node(1))
        var degraded = roster([2: (.reboot, .queued), 1: (.urgentRenewal, .queued)])
        degraded.machines[node(0)]?.isReady = false
        #expect(ChangePlan(degraded).next?.node == node(1))
    }

    @Test("A machine begins only when every working server of this release has granted its turn")
    func grants() throws {
        var current = roster([3: (.reboot, .queued)])
        let entry = try #require(ChangePlan(current).next)
        current.turns[node(0)]?.grant = TurnFact.Grant(node(3), number: 7)
        current.turns[node(1)]?.grant = TurnFact.Grant(node(3), number: 6)
        current.turns[node(2)] = nil
        #expect(
            ChangePlan(current).obstacle(to: entry)?.text == "the change is not confirmed by n1")
        current.turns[node(1)]?.grant?.number = 7
        #expect(ChangePlan(current).obstacle(to: entry) == nil)
    }

    @Test(
        "A server restarts only while all servers work, and an agent or an urgent renewal needs a majority"
    )
    func guards() {
        var current = roster()
        current.machines[node(2)]?.isReady = false
        #expect(text(current, .renewal, on: 0) == "the cluster is not healthy: n2 is not ready")
        #expect(
            text(current, .renewal, on: 3) == nil && text(current, .urgentRenewal, on: 0) == nil)
        current.machines[node(1)]?.isReady = false
        #expect(
            text(current, .renewal, on: 3) != nil && text(current, .urgentRenewal, on: 0) != nil)
    }

    @Test("After a dead server is removed, the other two wait for a third before they reboot")
    func noSpareServer() {
        var current = roster([1: (.reboot, .queued)])
        current.members.removeLast()
        current.agents = []
        for index in 2..<5 {
            (current.machines[node(index)], current.turns[node(index)]) = (nil, nil)
        }
        #expect(ChangePlan(current).next == nil)
        #expect(
            text(current, .renewal, on: 0)
                == "the cluster has only 2 of its 3 servers, and the quorum needs both")
        #expect(text(current, .urgentRenewal, on: 0) == nil)
        #expect(current.findings.first { $0.code == "planned-change" }?.needsAttention == true)
        current.members.removeLast()
        current.machines[node(1)] = nil
        #expect(text(current, .reboot, on: 0) == nil)
    }

    @Test("A refused eviction needs attention, and a pod that is stopping does not")
    func refusedEviction() {
        var current = roster([3: (.reboot, .draining)])
        current.turns[node(3)]?.turn?.detail = "the pod default/web is stopping"
        #expect(current.findings.first { $0.code == "planned-change" }?.needsAttention == false)
        current.turns[node(3)]?.turn?.detail = "cannot evict default/web yet: the budget web"
        #expect(current.findings.first { $0.code == "planned-change" }?.needsAttention == true)
    }

    @Test("Only its own turns interrupt an upgrade, and nothing interrupts a restore")
    func maintenance() {
        var current = roster()
        current.isUpgrading = true
        #expect(text(current, .demotion, on: 1) != nil && text(current, .upgrade, on: 1) == nil)
        current.isRestoring = true
        #expect(text(current, .upgrade, on: 1) != nil)
    }

    @Test("An agent that does not return from its reboot stops the reboots, and nothing else")
    func unfinishedReboot() {
        var current = roster([3: (.reboot, .changing), 4: (.reboot, .queued)])
        current.machines[node(3)]?.presence = .stopped
        current.machines[node(3)]?.wasRecentlyOnline = true
        #expect(text(current, .renewal, on: 4) == "the reboot of n3 has not finished")
        #expect(!current.findings.contains { $0.code == "reboot-unfinished" })
        current.machines[node(3)]?.wasRecentlyOnline = false
        #expect(text(current, .reboot, on: 4) == "n3 has not returned from its reboot")
        #expect(text(current, .renewal, on: 4) == nil)
        #expect(current.findings.first { $0.code == "reboot-unfinished" }?.level == .problem)
    }

    @Test("Another program's drain counts as a change, and a laptop's turn does not")
    func otherPublishers() {
        #expect(
            text(roster([4: (.external, .changing)]), .reboot, on: 0)
                == "the external drain of n4 has not finished; `kubectl uncordon` ends it")
        #expect(text(roster([5: (.reboot, .changing)]), .reboot, on: 0) == nil)
    }

    @Test("A turn fact round-trips, and ignores the fields of later releases")
    func encoding() throws {
        var fact = try #require(roster([1: (.reboot, .draining)]).turns[node(1)])
        fact.turn?.detail = "the pod default/web is stopping"
        fact.grant = TurnFact.Grant(node(2), number: .max)
        fact.isOutOfService = true
        #expect(try TurnFact(decoding: fact.encoded + [9]) == fact)
        #expect(TurnFact().encoded == [0])
        #expect(throws: DecodingFailure.self) { try TurnFact(decoding: [1, 6]) }
    }
}
