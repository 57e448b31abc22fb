import Bootstrap
import ClusterModel
import MeshBase
import SimulationSupport

/// Checks the bootstrap invariants with full knowledge of the simulation. The invariants are
/// numbered as in docs/development/protocols/founding.md.
final class BootstrapChecker {
    let scenario: BootstrapScenario
    /// The identity numbers that have a voter certificate.
    var voters: Set<Int> = []
    private(set) var violation: String?
    /// The founders and members whose disks were lost or rolled back.
    private(set) var damagedIdentities: Set<NodeID> = []
    private var claims: [UInt32: NodeID] = [:]
    private var outcomes: [UInt32: RegisterValue] = [:]
    /// Generations that began with a reset.
    private var resets: Set<UInt32> = []
    /// The identities that accepted each statement, according to their disks.
    private var acceptances: [VoteStatement: Set<Int>] = [:]
    private var cloned: Set<Int> = []
    private var released: Set<ClusterIdentity> = []
    /// A description of the voter groups that bootstrapped separately because they had not
    /// discovered each other.
    private(set) var separateBootstraps: String?
    private var knowledge: VoterKnowledge

    init(scenario: BootstrapScenario) {
        self.scenario = scenario
        knowledge = VoterKnowledge(quorum: scenario.policy.quorum)
    }

    var hasDamagedDisks: Bool { !damagedIdentities.isEmpty }

    /// Whether the scenario has more disk faults and identities than the policy tolerates. Only
    /// alarms are then guaranteed.
    var exceedsFaultBudget: Bool {
        (scenario.electsVoters ? 0 : scenario.excess) + scenario.diskLosses + scenario.rollbacks
            + scenario.clones > scenario.policy.diskLosses
    }

    private func fail(_ text: String) {
        if violation == nil { violation = text }
    }

    /// Fails an invariant that the protocol guarantees only within its fault assumptions.
    private func failIfWithinBudget(_ text: String) {
        if !exceedsFaultBudget { fail(text) }
    }

    // MARK: - Machine faults

    /// Records that a disk was lost or rolled back.
    func isDamaged(_ machine: BootstrapMachine) { damagedIdentities.insert(machine.identity) }

    func isCloned(_ machine: BootstrapMachine) {
        cloned.insert(machine.number)
        damagedIdentities.insert(machine.identity)
    }

    func isReset(to generation: UInt32) { resets.insert(generation) }

    // MARK: - Decisions

    func persisted(_ machine: BootstrapMachine, in world: BootstrapSimulation) {
        guard let record = machine.disk.decoded else { return fail("a record does not decode") }
        // The machine may crash before it announces the reset.
        if let reset = record.reset { isReset(to: reset.generation) }
        if scenario.electsVoters { knowledge.note(record, of: machine.identity) }
        for register in [record.claim, record.outcome] {
            if scenario.electsVoters, let certificate = register.certificate {
                chosen(certificate.statement, in: world)
            }
            guard let accepted = register.acceptor.accepted else { continue }
            let statement = VoteStatement(
                generation: record.generation, ballot: accepted.ballot, value: accepted.value)
            guard acceptances[statement, default: []].insert(machine.number).inserted else {
                continue
            }
            // The quorum grows with the number of known voters, and only the proposer knows its
            // size.
            guard acceptances[statement]?.count == scenario.policy.quorum,
                voters.count <= scenario.policy.identityLimit
            else { continue }
            chosen(statement, in: world)
        }
    }

    func decided(_ certificate: DecisionCertificate, in world: BootstrapSimulation) {
        if scenario.rules.quorumOffset == 0 {
            let known = voters
            let isValid = certificate.isValid(
                meshID: BootstrapSimulation.meshID, policy: scenario.policy,
                signer: KeyedHashSigner(node: BootstrapSimulation.root),
                isVoter: { known.contains(BootstrapSimulation.number(of: $0)) })
            if !isValid { fail("I1: a node accepts an invalid certificate") }
        }
        chosen(certificate.statement, in: world)
    }

    /// A value is chosen as soon as a quorum has accepted it, even if no node knows that yet.
    private func chosen(_ statement: VoteStatement, in world: BootstrapSimulation) {
        let generation = statement.generation
        switch statement.value {
        case .claim(let claim):
            if let known = claims[generation] {
                if known != claim.owner, !groupsWereUnaware(statement, .claim(Claim(owner: known)))
                {
                    failIfWithinBudget("I1: two owners of claim[\(generation)]")
                }
                return
            }
            claims[generation] = claim.owner
            if generation > 1, !resets.contains(generation),
                outcomes[generation - 1]?.isAbandoned != true
            {
                failIfWithinBudget(
                    "I4: claim[\(generation)] although \(generation - 1) is not abandoned")
            }
        case .outcome(let outcome):
            if let known = outcomes[generation] {
                if known != statement.value, !groupsWereUnaware(statement, known) {
                    failIfWithinBudget("I1: two values in outcome[\(generation)]")
                }
                return
            }
            outcomes[generation] = statement.value
            switch outcome {
            case .ready(let owner, _, _):
                if claims[generation] != owner {
                    failIfWithinBudget("I3: ready under an owner that has no claim")
                }
            case .abandoned:
                let obeys = scenario.rules.obeysDeadline
                for machine in world.machines
                where machine.runsUncertified(at: world.now, obeysDeadline: obeys) == generation {
                    failIfWithinBudget(
                        "I7: generation \(generation) is abandoned while \(machine.name) runs it")
                }
            }
        }
        checkFinality(of: generation)
    }

    /// Whether the groups that chose `statement` and `rival` could not have known of each other. If
    /// so, the simulation ends.
    private func groupsWereUnaware(_ statement: VoteStatement, _ rival: RegisterValue) -> Bool {
        guard scenario.electsVoters else { return false }
        if let groups = knowledge.nonMembers(statement, rival) {
            separateBootstraps = groups
        } else if knowledge.ballotBeganUnaware(statement, rival) {
            separateBootstraps =
                "two groups discovered each other only while the second group voted"
        }
        return separateBootstraps != nil
    }

    /// Checks that nothing is decided after READY, except in a generation started by a reset with
    /// the admin key.
    private func checkFinality(of generation: UInt32) {
        let former = outcomes.filter { $0.value.isReady && $0.key < generation }.keys.max()
        guard let former, !resets.contains(where: { $0 > former && $0 <= generation }) else {
            return
        }
        failIfWithinBudget("I5: generation \(generation) continues after \(former) was ready")
    }

    // MARK: - Datastores

    func starts(
        _ generation: UInt32, on machine: BootstrapMachine, in world: BootstrapSimulation
    ) {
        if claims[generation] != machine.identity {
            failIfWithinBudget("I2: \(machine.name) starts a datastore without the claim")
        }
        if outcomes[generation]?.isAbandoned == true {
            failIfWithinBudget("I7: a datastore starts after its generation was abandoned")
        }
        let former = outcomes.filter { $0.value.isReady && $0.key != generation }.keys
        for ready in former where !resets.contains(where: { $0 > min(ready, generation) }) {
            failIfWithinBudget(
                "I5: a datastore starts in addition to the ready cluster of \(ready)")
        }
        for other in world.machines
        where other !== machine
            && other.runsUncertified(
                at: world.now, obeysDeadline: scenario.rules.obeysDeadline) != nil
        {
            // Two clones with one key both hold the claim. Only one datastore becomes ready.
            if other.number == machine.number, cloned.contains(machine.number) { continue }
            failIfWithinBudget("I7: \(other.name) and \(machine.name) run two datastores at once")
        }
    }

    func releases(
        _ cluster: ClusterIdentity, on machine: BootstrapMachine, in world: BootstrapSimulation
    ) {
        guard case .outcome(.ready(_, cluster.caHash, _))? = outcomes[cluster.generation] else {
            return failIfWithinBudget("I3: \(machine.name) releases a datastore that is not ready")
        }
        released.insert(cluster)
        let rivals = released.filter { other in
            other != cluster
                && !resets.contains {
                    $0 > min(other.generation, cluster.generation)
                        && $0 <= max(other.generation, cluster.generation)
                }
        }
        if !rivals.isEmpty { failIfWithinBudget("I5: two clusters were bootstrapped") }
        let members = world.datastores.clusters[cluster]?.members.count ?? 0
        if case .bootstrapping = machine.disk.data, members > 1,
            machine.releasesAfterOthersJoined
        {
            failIfWithinBudget(
                "\(machine.name) restarts the cluster from a state before other nodes joined")
        }
    }

    func admits(_ cluster: ClusterIdentity, on machine: BootstrapMachine) {
        if !released.contains(cluster) {
            failIfWithinBudget("I3: \(machine.name) admits before READY")
        }
    }

    func restarts(_ machine: BootstrapMachine) {
        if case .bootstrapping = machine.disk.data {
            fail("I3: \(machine.name) starts an uncertified datastore as if it were ready")
        }
    }

    // MARK: - Messages

    func sends(_ bytes: [UInt8], _ wire: BootstrapWire, from machine: BootstrapMachine) {
        guard bytes.count <= BootstrapMessage.encodedLimit else {
            return fail("oversized message of \(bytes.count) bytes")
        }
        // Only promises and votes, identified by their wire format types.
        guard wire == .bootstrapping, scenario.checksDurability, [4, 6, 13].contains(bytes[1]),
            let message = try? BootstrapMessage(decoding: bytes)
        else { return }
        guard let record = machine.disk.decoded, record.generation == message.generation else {
            return fail("I6: a vote is sent before the record is on disk")
        }
        switch message.body {
        case .promise(let register, let ballot, let accepted, _):
            let acceptor = record[register].acceptor
            if acceptor.promised != ballot || acceptor.accepted != accepted {
                fail("I6: a promise is sent before it is on disk")
            }
        case .accepted(let register, let ballot, let hash, _):
            let acceptor = record[register].acceptor
            if acceptor.accepted?.ballot != ballot || acceptor.accepted?.value.hash != hash {
                fail("I6: a vote is sent before it is on disk")
            }
        default: break
        }
    }

    // MARK: - Final checks

    func finish(_ world: BootstrapSimulation) {
        if resets.isEmpty, !exceedsFaultBudget, damagedIdentities.isEmpty,
            let violation = world.datastores.violations.first
        {
            fail(violation)
        }
        if scenario.policy.mode == .voters {
            for machine in world.machines where machine.part == .growth {
                if case .server = machine.disk.data {
                    fail("I2: \(machine.name) is a server but was never listed as a voter")
                }
            }
        }
        guard !exceedsFaultBudget else { return }
        guard let decided = world.decidedAt else {
            if world.canDecide {
                fail("liveness: no decision within a minute after the faults ended")
            }
            return
        }
        if decided - world.healedAt > BootstrapScenario.decisionLimit {
            fail("liveness: the decision took more than a minute")
        }
        if !scenario.electsVoters, !world.isComplete, !world.needsOperator {
            fail("liveness: the datastore does not get all its members")
        }
    }
}
