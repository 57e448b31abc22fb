import Bootstrap
import MeshBase
import Prerequisites
import SimulationSupport
import Storage
import Testing
import Voting

/// A voter responds to two competing proposers while it suffers an I/O error or a power loss at
/// every write, sync and rename. Its responses across all restarts must be those of a voter that
/// never lost state.
@Suite("A voter that crashes at every step", .needsReleaseBuild)
struct VoteCrashTests {
    /// Checks the voter's responses in the order in which they were sent.
    struct ResponseLog {
        var promised: Ballot?
        var accepted: AcceptedValue?
        /// The highest ballot that a promise reported as previously accepted.
        var reported: Ballot?
        var votes = 0
        var problems: [String] = []

        mutating func receive(_ bytes: [UInt8], asked value: RegisterValue) {
            guard let message = try? BootstrapMessage(decoding: bytes) else {
                return problems.append("a message that is none")
            }
            switch message.body {
            case .promise(_, let ballot, let accepted, _):
                if let promised, ballot < promised {
                    problems.append("a promise of \(ballot) after one of \(promised)")
                }
                if let known = self.accepted, accepted.map({ $0.ballot < known.ballot }) ?? true {
                    problems.append("a promise forgets the vote for \(known)")
                }
                promised = ballot
                if let accepted { reported = max(reported ?? accepted.ballot, accepted.ballot) }
                votes += 1
            case .accepted(_, let ballot, let hash, _):
                // An acceptance from before a promise may be resent after it.
                let isOld = [accepted?.ballot, reported].contains {
                    $0.map { $0 >= ballot } ?? false
                }
                if let promised, ballot < promised, !isOld {
                    problems.append("a vote under \(ballot) after a promise of \(promised)")
                }
                if let known = accepted, known.ballot == ballot, known.value.hash != hash {
                    problems.append("two votes under \(ballot)")
                }
                if accepted.map({ $0.ballot < ballot }) ?? true {
                    accepted = AcceptedValue(ballot: ballot, value: value)
                }
                promised = max(promised ?? ballot, ballot)
                votes += 1
            default: break
            }
        }
    }

    /// One run of the voter, from loading its disk until a failure.
    struct VoterRun {
        static let policy = BootstrapPolicy(voterLimit: 3)
        static let voter = NodeID.numbered(0)
        let register: RegisterFile
        var bootstrapping: BootstrapElection
        var random = SeededGenerator(seed: 1)
        var now = BootInstant.zero + .seconds(1)

        init(_ disk: CrashingDisk) throws {
            let directory = try StateDirectory(location, fileSystem: disk)
            register = try RegisterFile(
                name: "founding", kind: FileKind(tag: "EVfo", version: 1), slotSize: 4096,
                in: directory)
            let configuration = BootstrapConfiguration(
                meshID: [UInt8](repeating: 7, count: 16), policy: Self.policy, node: Self.voter,
                isVoter: true, isDurable: true, mayFound: false, hasLocalData: false)
            bootstrapping = BootstrapElection(
                configuration: configuration, restoring: register.value, at: now,
                signer: KeyedHashSigner(node: Self.voter))
        }

        mutating func meet(_ rivals: [NodeID], _ observed: inout ResponseLog) throws {
            bootstrapping.setReachable(rivals)
            for rival in rivals {
                var actions: [BootstrapAction] = []
                withCoreContext(at: now, random: &random, into: &actions) {
                    bootstrapping.voterSeen(rival, &$0)
                }
                try carryOut(actions, &observed, .claim(Claim(owner: rival)))
            }
        }

        mutating func ask(
            _ body: BootstrapMessage.Body, from rival: NodeID, _ observed: inout ResponseLog
        ) throws {
            now = now + .milliseconds(10)
            let message = BootstrapMessage(
                policyHash: Self.policy.hash, generation: 1, body: body)
            let bytes = message.encode(
                meshID: [UInt8](repeating: 7, count: 16), signer: KeyedHashSigner(node: rival))
            var actions: [BootstrapAction] = []
            withCoreContext(at: now, random: &random, into: &actions) {
                bootstrapping.receive(bytes, from: rival, &$0)
            }
            try carryOut(actions, &observed, .claim(Claim(owner: rival)))
        }

        /// Like the runtime, executes actions in order and stops after a failed write.
        private func carryOut(
            _ actions: [BootstrapAction], _ observed: inout ResponseLog, _ value: RegisterValue
        ) throws {
            for action in actions {
                switch action {
                case .persist(let record): try register.store(record)
                case .send(_, let bytes): observed.receive(bytes, asked: value)
                default: break
                }
            }
        }
    }

    private static let rivals = [NodeID.numbered(1), NodeID.numbered(2)]

    private static func ballot(_ round: UInt32, _ rival: Int) -> Ballot {
        Ballot(round: round, node: rivals[rival])
    }

    private static func claim(_ rival: Int) -> RegisterValue {
        .claim(Claim(owner: rivals[rival]))
    }

    /// Two proposers send requests in turn, each with its own ballots.
    private static func runProposers(
        _ disk: CrashingDisk, from round: UInt32, _ observed: inout ResponseLog
    ) throws {
        var voterRun = try VoterRun(disk)
        try voterRun.meet(rivals, &observed)
        for (rival, round) in [(0, round), (1, round), (0, round + 1), (1, round + 1)] {
            let ballot = ballot(round, rival)
            try voterRun.ask(.prepare(.claim, ballot), from: rivals[rival], &observed)
            try voterRun.ask(.accept(ballot, claim(rival)), from: rivals[rival], &observed)
            // The other proposer's older requests arrive late.
            let late = Self.ballot(round, 1 - rival)
            try voterRun.ask(.prepare(.claim, late), from: rivals[1 - rival], &observed)
            try voterRun.ask(.accept(late, claim(1 - rival)), from: rivals[1 - rival], &observed)
        }
    }

    @Test("A restarted voter never contradicts its earlier votes")
    func restartedVoterNeverContradictsVotes() throws {
        var before = ResponseLog()
        var disks = 0
        var refused = 0
        var votes = 0
        try everyCrash(
            of: { disk in
                before = ResponseLog()
                try? Self.runProposers(disk, from: 1, &before)
            },
            examine: { disk, crashPoint in
                disks += 1
                var observed = before
                do {
                    // Repeat the same requests, then send newer ones.
                    try Self.runProposers(disk, from: 1, &observed)
                    try Self.runProposers(disk.afterPowerCut(.none), from: 3, &observed)
                } catch is StorageError {
                    refused += 1
                }
                votes += observed.votes
                #expect(observed.problems.isEmpty, "\(crashPoint): \(observed.problems)")
            })
        print("\(disks) disks, \(refused) refused, \(votes) answers")
        #expect(disks > 500)
        #expect(votes > disks * 4)
        // A crash alone never makes a voter lose its state.
        #expect(refused == 0)
    }
}
