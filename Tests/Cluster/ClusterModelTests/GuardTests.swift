import ClusterFixtures
import ClusterModel
import MeshBase
import Testing

@Suite("The guard of cluster changes")
struct GuardTests: HealthFixture {
    /// The changes that take a server from the cluster.
    private static let reductions: [ClusterChange] = [
        .leave, .scale(to: 1), .scalingStep, .move, .changeRole, .promote, .upgrade,
        .restart(.server),
    ]
    private var roster: Roster = Self.healthy()

    init() { roster.isVotingServer = true }

    @Test("A healthy cluster allows every change", arguments: reductions)
    func healthyCluster(change: ClusterChange) { #expect(roster.obstacle(to: change) == nil) }

    @Test("No change takes a server from a split brain", arguments: reductions)
    mutating func splitBrain(change: ClusterChange) {
        roster.split = .withTwoQuorums
        #expect(roster.obstacle(to: change) == .splitBrain)
    }

    @Test(
        "No change takes an intact server while another has different data", arguments: reductions)
    mutating func differentData(change: ClusterChange) {
        roster.machines[Self.node(2)]?.data = .differs
        #expect(
            roster.obstacle(to: change) == .dataDiffers([Remedy.Machine(Self.node(2), name: "n2")]))
    }

    @Test("The server with the different data may leave")
    mutating func damagedServerLeaves() {
        roster.machines[Self.node(1)]?.data = .differs
        #expect(roster.obstacle(to: .leave) == nil)
    }

    @Test("`cluster remove` does not advise stopping a server that the quorum needs")
    mutating func removalOfNeededServer() {
        roster.machines[Self.node(3)]?.presence = .silent
        #expect(
            roster.obstacle(to: .remove([Self.node(2)]))
                == .stillReachable(Remedy.Machine(Self.node(2), name: "n2"), first: .startOthers))
    }

    @Test("A voter that has returned as an agent does not count toward a quorum that is lost")
    mutating func voterIsAgent() {
        for index in 1...3 { roster.machines[Self.node(index)]?.isReady = false }
        for index in 2...3 {
            roster.machines[Self.node(index)]?.role = .agent
            roster.machines[Self.node(index)]?.joinStatus = ClusterJoinStatus(
                preference: .auto, obstacle: .none)
        }
        #expect(roster.answering == 0)
    }

    @Test("A server that has not been seen since this node's start is no part of the quorum")
    mutating func unseenServer() {
        #expect(roster.obstacle(to: .revoke([Self.node(3)])) == nil)
        roster.machines[Self.node(2)]?.isObserved = false
        #expect(roster.obstacle(to: .revoke([Self.node(3)])) == .costsQuorum(Majority(1, of: 3)))
        let unseen = Obstacle.notReady([Remedy.Machine(Self.node(2), name: "n2")])
        #expect(roster.obstacle(to: .leave) == unseen)
        roster.machines[Self.node(3)]?.presence = .silent
        #expect(roster.obstacle(to: .forget(Self.node(3))) == unseen)
    }

    @Test("A server of another history is reachable, but is no part of the quorum")
    mutating func otherHistory() {
        roster.machines[Self.node(2)]?.isInOtherHistory = true
        #expect(roster.machines[Self.node(2)]?.state == .reachable)
        #expect(roster.obstacle(to: .revoke([Self.node(3)])) == .costsQuorum(Majority(1, of: 3)))
    }
}
