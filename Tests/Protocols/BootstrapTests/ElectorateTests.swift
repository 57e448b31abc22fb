import Bootstrap
import MeshBase
import Testing
import Voting

/// Voter selection when any number of machines start with a token for T.
@Suite("Voter selection")
struct ElectorateTests {
    static let three = BootstrapPolicy(voterLimit: 3)

    /// Machines that start as non-voters.
    private func site(_ count: Int, _ policy: BootstrapPolicy = Self.three) -> Mesh {
        var mesh = Mesh(policy: policy, count: count) {
            $0.isVoter = false
            $0.mayBecomeVoter = true
        }
        mesh.refresh()
        return mesh
    }

    @Test(
        "Three or more machines with a token for three bootstrap exactly one cluster",
        arguments: [3, 4, 5, 12]) func extraMachinesBootstrapOneCluster(machines: Int)
    {
        var mesh = site(machines)
        if machines > 3 {
            // They may be an addition to a cluster that has not reached them yet.
            mesh.run(seconds: 9)
            #expect(mesh.voters.isEmpty)
        }
        mesh.run(seconds: 10)
        let owners = Set(mesh.nodes.compactMap { mesh.members[$0]?.bootstrapping.view.owner })
        #expect(owners.count == 1)
        for node in mesh.nodes {
            #expect(mesh.members[node]?.bootstrapping.view.phase == .ready)
            #expect(mesh.members[node]?.alarms == [])
        }
        #expect(mesh.voters.count == min(machines, Self.three.identityLimit))
    }

    @Test("A candidate does not vote while it searches for a cluster, or has found one")
    func waitsForPriorCluster() throws {
        var mesh = site(3)
        for state in [PriorCluster.searching, .found] {
            for node in mesh.nodes { try mesh.take(.priorCluster(state), on: node) }
            mesh.run(seconds: 300)
            #expect(mesh.voters.isEmpty)
        }
        #expect(mesh.view(0)?.reason.contains("a cluster already exists") == true)
        #expect(throws: BootstrapCommandError.self) { try mesh.take(.operatorInit, on: nodeID(0)) }
        for node in mesh.nodes { try mesh.take(.priorCluster(.notFound), on: node) }
        mesh.run(seconds: 20)
        #expect(mesh.view(0)?.phase == .ready)
    }

    @Test("No machine becomes a voter while fewer than a quorum are online")
    func noVotersBelowQuorum() {
        var mesh = site(2)
        mesh.run(seconds: 300)
        #expect(mesh.voters.isEmpty)
        #expect(mesh.view(0)?.reason.contains("2 of 3 machines are online") == true)
    }

    @Test("A machine that joins after the bootstrap does not become a voter")
    func lateJoinerDoesNotVote() {
        var mesh = site(3)
        mesh.run(seconds: 10)
        for number in 3..<6 {
            mesh.add(nodeID(number), policy: Self.three) {
                $0.isVoter = false
                $0.mayBecomeVoter = true
            }
            mesh.refresh()
            mesh.run(seconds: 20)
            #expect(mesh.view(number)?.phase == .ready)
        }
        #expect(mesh.voters.count == 3)
    }

    @Test("A wiped machine takes the spare voter slot")
    func wipedMachineUsesSpareVoterSlot() {
        var mesh = site(3)
        mesh.hostWorks = false
        mesh.run(seconds: 5)
        let owner = mesh.view(0)?.owner
        let lost = mesh.nodes.first { $0 != owner } ?? nodeID(0)
        mesh.members[lost] = nil
        mesh.add(nodeID(3), policy: Self.three) {
            $0.isVoter = false
            $0.mayBecomeVoter = true
        }
        mesh.refresh()
        mesh.run(seconds: 120)
        #expect(mesh.voters.contains(nodeID(3)))
    }

    /// If two full groups merge before either decides, neither can decide without the other.
    @Test("The quorum grows once more than T + f voters are known")
    func quorumGrowsWithKnownVoters() {
        let counts = (1...9).map { Self.three.quorum(knowing: $0) }
        #expect(counts == [3, 3, 3, 3, 4, 5, 6, 7, 8])
        let five = BootstrapPolicy(voterLimit: 5, diskLosses: 2)
        #expect((6...10).map { five.quorum(knowing: $0) } == [4, 4, 6, 7, 8])
    }

    @Test("A promise that lists more voters raises the quorum")
    func promiseWithMoreVotersRaisesQuorum() {
        let claim = RegisterValue.claim(Claim(owner: nodeID(0)))
        var proposer = Proposer(
            generation: 1, ballot: Ballot(round: 1, node: nodeID(0)), wanted: claim,
            voters: (0..<3).map { nodeID($0) })
        let strangers = (3..<7).map { nodeID($0).shortKey }
        let answers = (0..<6).map { number in
            proposer.promised(
                by: nodeID(number), accepted: nil, known: number == 1 ? strangers : [],
                rules: BootstrapRules()
            ) { Self.three.quorum(knowing: $0) }
        }
        #expect(answers == [false, false, false, false, false, true])
    }

    @Test("A promise from an unknown voter without a voter list raises the quorum")
    func unknownVoterPromiseRaisesQuorum() {
        var proposer = Proposer(
            generation: 1, ballot: Ballot(round: 1, node: nodeID(0)),
            wanted: .claim(Claim(owner: nodeID(0))), voters: (0..<4).map { nodeID($0) })
        let answers = [0, 4, 1, 2].map { number in
            proposer.promised(by: nodeID(number), accepted: nil, rules: BootstrapRules()) {
                Self.three.quorum(knowing: $0)
            }
        }
        #expect(answers == [false, false, false, true])
    }

    /// With a single-voter policy, only `cluster init` makes a node the voter.
    @Test("With a quorum of one, no node becomes the voter on its own")
    func quorumOfOneForbidsSelfAppointment() throws {
        var mesh = site(3, BootstrapPolicy(mode: .single, voterLimit: 1))
        mesh.run(seconds: 60)
        #expect(mesh.voters.isEmpty)
        try mesh.step(nodeID(1)) { bootstrapping, context in
            try bootstrapping.operatorInit(&context)
        }
        mesh.run(seconds: 10)
        #expect(mesh.voters == [nodeID(1)])
        #expect(mesh.view(2)?.owner == nodeID(1))
    }
}
