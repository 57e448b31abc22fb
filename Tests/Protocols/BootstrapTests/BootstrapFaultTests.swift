import Bootstrap
import MeshBase
import SimulationSupport
import Testing
import Voting

/// Bootstrap consensus under faults.
@Suite("Bootstrap faults")
struct BootstrapFaultTests {
    static let three = BootstrapPolicy(voterLimit: 3)
    /// q = 3 of 5 without disk losses, so that two can be missing.
    static let five = BootstrapPolicy(voterLimit: 5, diskLosses: 0)

    /// A mesh whose claim owner has a datastore that never comes up.
    private func stuck(_ policy: BootstrapPolicy) throws -> (mesh: Mesh, owner: NodeID) {
        var mesh = Mesh(policy: policy)
        mesh.hostWorks = false
        mesh.announceAll()
        mesh.run(seconds: 10)
        let owner = try #require(mesh.view(0)?.owner)
        #expect(mesh.members[owner]?.runs == 1)
        return (mesh, owner)
    }

    @Test("The owner stops its datastore at the deadline and retries")
    func ownerRetriesAfterDeadline() throws {
        var (mesh, owner) = try stuck(Self.three)
        let deadline = try #require(mesh.members[owner]?.deadline)
        #expect(deadline <= mesh.now + .seconds(600))
        let others = mesh.nodes.filter { $0 != owner }
        mesh.unreachable = Set(others)
        mesh.refresh()
        while mesh.now < deadline - .milliseconds(1) { mesh.run(seconds: 1) }
        mesh.run(seconds: 2)
        #expect(mesh.members[owner]?.runs == nil)
        #expect(mesh.members[owner]?.bootstrapping.view.phase == .fenced)
        mesh.hostWorks = true
        mesh.unreachable = []
        mesh.refresh()
        mesh.run(seconds: 10)
        #expect(mesh.members[owner]?.bootstrapping.view.phase == .ready)
        #expect(mesh.members[owner]?.starts == 2)
    }

    @Test("A restarted owner collects new holds before it starts its datastore")
    func restartedOwnerTakesNewHoldsFirst() throws {
        var (mesh, owner) = try stuck(Self.three)
        let others = mesh.nodes.filter { $0 != owner }
        mesh.unreachable = Set(others)
        mesh.restart(owner, policy: Self.three) { $0.hasLocalData = true }
        mesh.run(seconds: 60)
        #expect(mesh.members[owner]?.starts == 0)
        #expect(mesh.members[owner]?.bootstrapping.view.phase == .claiming)
        mesh.unreachable = []
        mesh.hostWorks = true
        mesh.refresh()
        mesh.run(seconds: 10)
        #expect(mesh.members[owner]?.bootstrapping.view.phase == .ready)
    }

    @Test("A takeover waits for the holds to expire and opens the next generation")
    func takeoverWaitsForHoldExpiry() throws {
        var (mesh, owner) = try stuck(Self.five)
        mesh.hostWorks = true
        mesh.unreachable = [owner]
        mesh.refresh()
        let taker = try #require(mesh.nodes.first { $0 != owner })
        try mesh.step(taker) { bootstrapping, context in
            try bootstrapping.operatorTakeover(&context)
        }
        mesh.run(seconds: 1_150)
        #expect(mesh.members[taker]?.bootstrapping.view.generation == 1)
        #expect(mesh.members[owner]?.runs == nil)
        mesh.run(seconds: 120)
        let view = try #require(mesh.members[taker]?.bootstrapping.view)
        #expect(view.phase == .ready)
        #expect(view.generation == 2)
        #expect(view.owner != owner)
        // The previous owner returns, fences its data and learns the new founder.
        mesh.unreachable = []
        mesh.refresh()
        mesh.run(seconds: 10)
        #expect(mesh.members[owner]?.fenced == [1])
        #expect(mesh.members[owner]?.bootstrapping.view.phase == .ready)
        #expect(mesh.members[owner]?.bootstrapping.view.owner == view.owner)
    }

    @Test("A takeover is rejected if the quorum is all voters")
    func unanimousQuorumRejectsTakeover() throws {
        var (mesh, owner) = try stuck(Self.three)
        let taker = try #require(mesh.nodes.first { $0 != owner })
        #expect(throws: BootstrapCommandError.self) {
            try mesh.step(taker) { bootstrapping, context in
                try bootstrapping.operatorTakeover(&context)
            }
        }
        mesh.run(seconds: 1)
    }

    @Test("A timed takeover needs no operator")
    func timedTakeoverNeedsNoOperator() throws {
        var policy = Self.five
        policy.takeover = .minutes(30)
        var (mesh, owner) = try stuck(policy)
        mesh.hostWorks = true
        mesh.unreachable = [owner]
        mesh.refresh()
        mesh.run(seconds: 1_790)
        #expect(mesh.nodes.allSatisfy { mesh.members[$0]?.bootstrapping.view.generation == 1 })
        mesh.run(seconds: 200)
        let taker = try #require(mesh.nodes.first { $0 != owner })
        #expect(mesh.members[taker]?.bootstrapping.view.generation == 2)
        #expect(mesh.members[taker]?.bootstrapping.view.phase == .ready)
    }

    /// Earlier releases made every token holder a voter.
    @Test("The bootstrap completes with more voters than the policy expects")
    func bootstrapsWithExcessVoters() throws {
        var mesh = Mesh(policy: Self.three, count: 6)
        mesh.announceAll()
        mesh.run(seconds: 60)
        for node in mesh.nodes {
            let member = try #require(mesh.members[node])
            #expect(member.bootstrapping.view.phase == .ready)
            #expect(member.alarms.isEmpty)
            #expect(member.bootstrapping.view.claimCertificate?.votes.count ?? 0 >= 3)
        }
    }

    @Test("With too many voters, a subset below the raised quorum decides nothing")
    func excessVotersNeedRaisedQuorum() {
        var mesh = Mesh(policy: Self.three, count: 7)
        mesh.announceAll()
        mesh.unreachable = Set((0..<3).map { nodeID($0) })
        mesh.refresh()
        mesh.run(seconds: 200)
        #expect(mesh.nodes.allSatisfy { mesh.members[$0]?.decided.isEmpty == true })
        #expect(mesh.view(5)?.reason.contains("6 must agree") == true)
    }

    @Test("Voters that appear after READY raise no alarm")
    func lateVotersRaiseNoAlarm() {
        var mesh = Mesh(policy: Self.three)
        mesh.announceAll()
        mesh.run(seconds: 8)
        for number in [7, 8] { mesh.add(nodeID(number), policy: Self.three) }
        mesh.announceAll()
        mesh.run(seconds: 8)
        #expect(mesh.view(0)?.phase == .ready)
        #expect(mesh.view(0)?.alarm == nil)
        #expect(mesh.view(8)?.phase == .ready)
    }

    @Test("A node that lost its votes never votes again")
    func nodeWithLostVotesNeverVotes() throws {
        var mesh = Mesh(policy: Self.three)
        mesh.members[nodeID(0)] = nil
        mesh.add(nodeID(0), policy: Self.three) { $0.hasLostVotes = true }
        mesh.announceAll()
        mesh.run(seconds: 60)
        #expect(mesh.view(0)?.phase == .alarm)
        #expect(mesh.view(1)?.phase == .waiting)
        // Its new record is intact and preserves the lost-votes flag.
        mesh.restart(nodeID(0), policy: Self.three)
        mesh.run(seconds: 60)
        #expect(mesh.view(0)?.phase == .alarm)
        #expect(mesh.view(1)?.answering == 2)
        for (from, _, bytes) in mesh.sent where from == nodeID(0) {
            #expect(bytes[1] == 1 || bytes[1] == 2)
        }
    }

    @Test("An unreadable record raises an alarm")
    func unreadableRecordRaisesAlarm() {
        let configuration = BootstrapConfiguration(
            meshID: testMesh, policy: Self.three, node: nodeID(0), isVoter: true, isDurable: true,
            mayFound: true, hasLocalData: false)
        func phase(_ bytes: [UInt8]?) -> BootstrapView.Phase {
            BootstrapElection(
                configuration: configuration, restoring: bytes, at: .zero,
                signer: KeyedHashSigner(node: nodeID(0))
            ).view.phase
        }
        #expect(phase(nil) == .waiting)
        #expect(phase([]) == .alarm)
        #expect(phase([1, 2, 3]) == .alarm)
    }

    @Test("A node without durable storage never votes")
    func volatileStateNeverVotes() {
        var mesh = Mesh(policy: Self.three)
        mesh.members[nodeID(0)] = nil
        mesh.add(nodeID(0), policy: Self.three) { $0.isDurable = false }
        mesh.announceAll()
        mesh.run(seconds: 60)
        #expect(mesh.view(0)?.phase == .refused)
        #expect(mesh.view(1)?.phase == .waiting)
        #expect(mesh.sent.filter { $0.from == nodeID(0) }.allSatisfy { $0.bytes[1] <= 2 })
    }

    @Test("A candidate without durable storage reports that as the reason")
    func candidateReportsVolatileStorage() {
        var mesh = Mesh(policy: Self.three, count: 3) {
            $0.isVoter = false
            $0.mayBecomeVoter = true
            $0.isDurable = false
        }
        mesh.refresh()
        mesh.run(seconds: 60)
        #expect(mesh.voters.isEmpty)
        for number in 0..<3 {
            #expect(mesh.view(number)?.reason.contains("--state-dir") == true)
        }
    }

    @Test("Existing datastore data on one voter blocks the bootstrap")
    func existingDataBlocksBootstrap() {
        var mesh = Mesh(policy: Self.three)
        mesh.members[nodeID(0)] = nil
        mesh.add(nodeID(0), policy: Self.three) { $0.hasLocalData = true }
        mesh.announceAll()
        mesh.run(seconds: 60)
        #expect(mesh.view(0)?.phase == .refused)
        #expect(mesh.view(1)?.phase == .waiting)
        #expect(mesh.view(1)?.reason.contains("already has datastore data") == true)
    }

    @Test("A node with a different policy is rejected and raises an alarm")
    func policyMismatchRaisesAlarm() {
        var mesh = Mesh(policy: Self.three)
        mesh.members[nodeID(2)] = nil
        mesh.add(nodeID(2), policy: BootstrapPolicy(voterLimit: 3, servers: 1))
        mesh.announceAll()
        mesh.run(seconds: 60)
        #expect(mesh.view(0)?.phase == .alarm)
        #expect(mesh.members[nodeID(0)]?.alarms.count == 1)
        #expect(mesh.members[nodeID(0)]?.drops.contains(.foreignPolicy) == true)
        #expect(mesh.nodes.allSatisfy { mesh.members[$0]?.decided.isEmpty == true })
    }

    @Test("Another mesh's record is neither used nor overwritten")
    func otherMeshRecordIsUntouched() throws {
        var mesh = Mesh(policy: Self.three)
        mesh.announceAll()
        mesh.run(seconds: 8)
        let disk = try #require(mesh.members[nodeID(0)]?.disk)
        mesh.add(nodeID(0), policy: Self.three, restored: disk) {
            $0.meshID = [UInt8](repeating: 1, count: 16)
        }
        mesh.run(seconds: 5)
        #expect(mesh.view(0)?.phase == .alarm)
        #expect(mesh.members[nodeID(0)]?.disk == disk)
    }

    @Test("Decisions survive a restart")
    func decisionsSurviveRestart() throws {
        var mesh = Mesh(policy: Self.three)
        mesh.announceAll()
        mesh.run(seconds: 8)
        let before = try #require(mesh.view(1))
        mesh.unreachable = Set(mesh.nodes)
        mesh.restart(nodeID(1), policy: Self.three) { $0.hasLocalData = true }
        let after = try #require(mesh.view(1))
        #expect(after.phase == .ready)
        #expect(after.readyCertificate == before.readyCertificate)
        #expect(after.claimCertificate == before.claimCertificate)
    }

    @Test("A failed datastore start is retried")
    func failedStartIsTriedAgain() throws {
        var (mesh, owner) = try stuck(Self.three)
        mesh.step(owner) { bootstrapping, context in
            bootstrapping.datastoreFailed(reason: "port 2379 is taken", &context)
        }
        #expect(mesh.members[owner]?.runs == nil)
        #expect(mesh.members[owner]?.bootstrapping.view.reason.contains("2379") == true)
        mesh.hostWorks = true
        mesh.run(seconds: 30)
        #expect(mesh.members[owner]?.bootstrapping.view.phase == .ready)
    }

    @Test("Corrupted or misattributed messages do not change the state")
    func rejectedInputChangesNothing() throws {
        var mesh = Mesh(policy: Self.three)
        mesh.announceAll()
        mesh.run(seconds: 2)
        let genuine = mesh.sent
        var rng = SplitMix64(5)
        let victim = nodeID(1)
        for (from, _, bytes) in genuine.prefix(200) where from != victim {
            var garbled = bytes
            garbled[rng.pick(0..<garbled.count)] ^= UInt8(1 << rng.pick(0..<8))
            let cut = Array(bytes.prefix(rng.pick(0..<bytes.count)))
            for hostile in [garbled, cut] {
                let before = mesh.fingerprint(victim)
                mesh.members[victim]?.drops = []
                mesh.receive(hostile, at: victim, from: from)
                #expect(mesh.fingerprint(victim) == before)
                #expect(mesh.members[victim]?.drops.count == 1)
            }
            let before = mesh.fingerprint(victim)
            mesh.receive(bytes, at: victim, from: nodeID(77))
            #expect(mesh.fingerprint(victim) == before)
        }
    }

    @Test("Requests from non-voters do not change the state")
    func ignoresNonVoterRequests() throws {
        var mesh = Mesh(policy: Self.three)
        mesh.announceAll()
        mesh.run(seconds: 8)
        let stranger = nodeID(50)
        let ballot = Ballot(round: 9_999, node: stranger)
        let claim = RegisterValue.claim(Claim(owner: stranger))
        let bodies: [BootstrapMessage.Body] = [
            .prepare(.claim, ballot), .accept(ballot, claim), .hold(nonce: 1, milliseconds: 1),
            .holdGrant(nonce: 1), .holdRefusal(nonce: 1), .promise(.claim, ballot, accepted: nil),
            .prepare(.claim, Ballot(round: 9_999, node: nodeID(0))),
        ]
        for body in bodies {
            let before = mesh.fingerprint(nodeID(1))
            let bytes = BootstrapMessage(policyHash: Self.three.hash, generation: 1, body: body)
                .encode(meshID: testMesh, signer: KeyedHashSigner(node: stranger))
            mesh.receive(bytes, at: nodeID(1), from: stranger)
            #expect(mesh.fingerprint(nodeID(1)) == before, "\(body)")
        }
    }

    /// A cloned or rolled-back machine may use one ballot for two values. Either may have been
    /// chosen, so a proposer that sees both proposes neither.
    @Test("Two values under one ballot stop a proposal")
    func twoValuesUnderOneBallotStopAnAttempt() {
        let rules = BootstrapRules()
        let old = Ballot(round: 5, node: nodeID(1))
        let one = AcceptedValue(ballot: old, value: .claim(Claim(owner: nodeID(1))))
        let other = AcceptedValue(ballot: old, value: .claim(Claim(owner: nodeID(2))))
        var proposer = Proposer(
            generation: 1, ballot: Ballot(round: 9, node: nodeID(0)),
            wanted: .claim(Claim(owner: nodeID(0))), voters: [])
        for (number, accepted) in [one, other, nil].enumerated() {
            let isComplete = proposer.promised(
                by: nodeID(number), accepted: accepted, rules: rules
            ) { _ in 3 }
            #expect(!isComplete)
        }
        #expect(proposer.isContradicted && proposer.stage == .preparing)
        // A higher ballot resolves the conflict.
        let newer = AcceptedValue(
            ballot: Ballot(round: 7, node: nodeID(2)), value: .claim(Claim(owner: nodeID(2))))
        let isComplete = proposer.promised(by: nodeID(3), accepted: newer, rules: rules) { _ in 3 }
        #expect(isComplete)
        #expect(proposer.value == newer.value)
    }

    /// Operators start a takeover from a healthy owner. It cannot succeed during the hold, and must
    /// not block the owner's `ready`.
    @Test("Premature takeovers do not starve the owner")
    func prematureTakeoversDoNotStarveOwner() throws {
        var (mesh, owner) = try stuck(Self.five)
        let others = mesh.nodes.filter { $0 != owner }
        for node in others {
            try mesh.step(node) { bootstrapping, context in
                try bootstrapping.operatorTakeover(&context)
            }
        }
        mesh.run(seconds: 30)
        let promises = mesh.sent.compactMap { sent -> Ballot? in
            guard let message = try? BootstrapMessage(decoding: sent.bytes),
                case .promise(.outcome, let ballot, _, _) = message.body
            else { return nil }
            return ballot
        }
        #expect(promises.isEmpty, "nobody but the owner may ask for promises now")
        for node in others {
            let record = try BootstrapRecord(decoding: try #require(mesh.members[node]?.disk))
            #expect(record.outcome.acceptor.promised == nil, "nor may anybody promise itself")
        }
        mesh.step(owner) { bootstrapping, context in
            bootstrapping.datastoreReady(caHash: owner.bytes, &context)
        }
        mesh.run(seconds: 3)
        #expect(mesh.nodes.allSatisfy { mesh.members[$0]?.bootstrapping.view.phase == .ready })
    }
}
