import ClusterModel
import Cryptography
import MeshBase
import Testing

@Suite("Planning a change of the number of servers") struct ScalingPlanTests {
    private static func id(_ name: String) -> NodeID { NodeID(sha256(Array(name.utf8))) }
    private func id(_ name: String) -> NodeID { Self.id(name) }

    /// A healthy cluster that scales to `count`. A machine's site is the first letter of its name.
    private func cluster(servers: [String], agents: [String] = [], scalingTo count: Int)
        -> Roster
    {
        let target = ServerTarget(version: 1, servers: count)
        var state = Roster(node: id(servers[0]))
        state.serverLimit = count
        state.serverTarget = target
        state.isScaling = true
        state.members = servers.map { .init(name: $0, node: id($0)) }
        for name in servers + agents {
            state.machines[id(name)] = .init(
                name: name, role: servers.contains(name) ? .server : .agent,
                joinStatus: ClusterJoinStatus(preference: .auto))
            state.siteFacts[id(name)] = SiteFact(preference: .auto)
            state.siteFacts[id(name)]?.name = String(name.prefix(1))
            state.scalingFacts[id(name)] = ScalingFact(target)
            state.scalingFacts[id(name)]?.areLeaseVotersCurrent = true
        }
        return state
    }

    private func names(_ state: Roster) -> [String] {
        state.roleChanges(toReach: state.serverLimit).map { state.hostname($0.node) }
    }

    private func machine(_ name: String) -> Remedy.Machine { .init(id(name), name: name) }

    @Test("New servers are at other sites, after the machines that wait for a slot")
    func promotions() {
        var state = cluster(servers: ["a1"], agents: ["a2", "a3", "b1", "c1"], scalingTo: 3)
        #expect(Set(names(state)) == ["b1", "c1"])
        #expect(state.scalingStep == .change(RoleChange(id(names(state)[0]), to: .server)))
        state.machines[id("a3")]?.role = nil
        state.machines[id("a3")]?.joinStatus = .init(preference: .server, obstacle: .noPlace)
        #expect(names(state).first == "a3")
        #expect(state.scalingStep == .waiting(.changingRole([machine("a3")])))
    }

    @Test("The remaining servers cover the most sites, and include those with a fixed role")
    func demotions() {
        var state = cluster(servers: ["a1", "a2", "b1", "b2", "c1"], scalingTo: 3)
        #expect(names(state) == ["b2", "a2"])
        state.siteFacts[id("b2")]?.preference = .server
        state.siteFacts[id("c1")]?.isUnsuitable = true
        #expect(names(state) == ["c1", "b1"])
        state.siteFacts[id("a1")]?.preference = .server
        #expect(state.obstacle(to: .scale(to: 3)) == nil)
        #expect(state.obstacle(to: .scale(to: 1)) == .fixedServers([machine("a1"), machine("b2")]))
    }

    @Test("No server is demoted until all servers, the lease voters and the last change are ready")
    func demotionWaits() {
        let healthy = cluster(servers: ["a1", "a2", "a3"], agents: ["a4"], scalingTo: 1)
        #expect(healthy.scalingStep == .change(RoleChange(id("a3"), to: .agent)))
        func expect(
            _ obstacle: Obstacle, remedy: Remedy? = nil,
            after change: (inout Roster) -> Void
        ) {
            var state = healthy
            change(&state)
            #expect(state.scalingStep == .waiting(obstacle))
            #expect(state.placement.moves.isEmpty)
            #expect(state.placement.findings.map(\.remedy) == [remedy ?? obstacle.remedy])
        }
        let (node, named) = (id("a2"), [machine("a2")])
        let wait = Remedy(
            .wait(.seconds(180), because: "the scaling continues when all servers work"))
        expect(.notReady(named), remedy: wait) { $0.machines[node]?.presence = .silent }
        expect(.notReady(named), remedy: wait) { $0.machines[node]?.isReady = false }
        expect(.unconfirmed(named)) { $0.scalingFacts[node] = nil }
        expect(.unconfirmed(named)) { $0.scalingFacts[node]?.target.version = 2 }
        expect(.leaseVoters) { $0.scalingFacts[node]?.areLeaseVotersCurrent = false }
        expect(.changingRole([machine("a4")])) { $0.scalingFacts[id("a4")]?.isChangingRole = true }
        expect(.tokenNotLoaded, remedy: wait) { $0.machines[node]?.rejectsServerToken = true }
        expect(.maintenance) { $0.isUpgrading = true }
    }

    @Test("An agent that has not confirmed the number is not selected")
    func outdatedAgent() {
        var state = cluster(servers: ["a1"], agents: ["a2", "b1"], scalingTo: 3)
        state.scalingFacts[id("b1")] = nil
        #expect(state.agentPromotion == .promotionCandidate(id("a2")))
        state.scalingFacts[id("a2")] = nil
        #expect(state.agentPromotion == .nobody)
        #expect(state.scalingStep != .done)
    }

    @Test("A machine without a server slot is advised to scale the cluster", arguments: [1, 3, 5])
    func adviceWithoutSlot(count: Int) throws {
        var state = cluster(servers: (1...count).map { "a\($0)" }, scalingTo: count)
        state.isScaling = false
        state.machines[id("b1")] = .init(
            name: "b1", joinStatus: .init(preference: .server, obstacle: .noPlace))
        let text = try #require(state.findings.first).remedy.text
        #expect(text.contains("cluster scale --servers \(count + 2)") == (count < 5), "\(text)")
        #expect(!text.contains("bootstrap"))
    }

    @Test("A fact decodes to what was encoded, with or without later fields")
    func factEncoding() throws {
        var fact = ScalingFact(ServerTarget(version: 258, servers: 5))
        fact.isReached = true
        fact.areLeaseVotersCurrent = true
        #expect(fact.encoded == [0, 0, 0, 0, 0, 0, 1, 2, 5, 5])
        #expect(try ScalingFact(decoding: fact.encoded + [9]) == fact)
        #expect(throws: DecodingFailure.self) { try ScalingFact(decoding: [0, 1]) }
    }
}
