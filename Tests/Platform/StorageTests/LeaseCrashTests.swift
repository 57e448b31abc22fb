import Bootstrap
import Leases
import MeshBase
import Prerequisites
import SimulationSupport
import Storage
import Testing

/// A sole lease voter suffers an I/O error or a power loss at every write, sync and rename. It must
/// never issue the same lease number twice.
@Suite("A lease voter that crashes at every step", .needsReleaseBuild)
struct LeaseCrashTests {
    private struct VoterRun {
        static let node = NodeID.numbered(0)
        let records: RegisterFile
        let voters: AtomicFile
        var board: LeaseManager
        var random = SeededGenerator(seed: 1)
        var now = BootInstant.zero + .seconds(1)

        init(_ disk: CrashingDisk) throws {
            let directory = try StateDirectory(location, fileSystem: disk)
            records = try RegisterFile(
                name: "leases", kind: FileKind(tag: "EVls", version: 1), slotSize: 4096,
                in: directory)
            voters = AtomicFile(
                name: "voters", kind: FileKind(tag: "EVvo", version: 1), limit: 4096,
                in: directory)
            let meshID = [UInt8](repeating: 7, count: 16)
            board = LeaseManager(
                configuration: LeaseConfiguration(
                    meshID: meshID, node: Self.node, mayVote: true),
                record: records.value, voters: try voters.load()?.payload, at: now,
                signer: KeyedHashSigner(node: Self.node))
        }

        /// - Returns: the lease number that `session` acquired, or `nil` if it got no lease.
        mutating func elect(_ session: UInt64, generation: UInt32 = 1) throws -> UInt64? {
            var actions: [LeaseAction] = []
            withCoreContext(at: now, random: &random, into: &actions) {
                board.founded(generation: generation, founder: Self.node, &$0)
            }
            try carryOut(actions)
            // Twice as long as a voter's wait after startup.
            for _ in 0..<200 {
                actions = []
                let status = withCoreContext(at: now, random: &random, into: &actions) {
                    board.campaign("job", session: session, &$0)
                }
                try carryOut(actions)
                if status.phase == .held { return status.number }
                now = now + .milliseconds(200)
            }
            return nil
        }

        private func carryOut(_ actions: [LeaseAction]) throws {
            for action in actions {
                switch action {
                case .persist(let record): try records.store(record)
                case .persistVoters(let chain): try voters.store(chain)
                default: break
                }
            }
        }
    }

    @Test("No lease number is issued twice after a crash")
    func leaseNumbersAreNeverReused() throws {
        var observed: UInt64 = 0
        try everyCrash(
            of: { disk in
                observed = 0
                guard var voterRun = try? VoterRun(disk) else { return }
                observed = (try? voterRun.elect(1)) ?? 0
            },
            examine: { disk, crashPoint in
                var voterRun = try VoterRun(disk)
                let second = try voterRun.elect(2) ?? 0
                #expect(second > observed, "\(crashPoint)")
                var next = try VoterRun(disk.afterPowerCut(.none))
                let third = try next.elect(3) ?? 0
                #expect(third > second, "\(crashPoint), and again")
            })
    }

    /// A reset starts a new generation.
    @Test("Lease numbers of a new generation exceed all earlier ones")
    func newGenerationHasHigherLeaseNumbers() throws {
        let before = CrashingDisk()
        var first = try VoterRun(before)
        let old = try #require(try first.elect(1))
        try everyCrash(
            of: { disk in
                guard var voterRun = try? VoterRun(disk) else { return }
                _ = try? voterRun.elect(2, generation: 2)
            },
            from: { before.afterPowerCut(.none) },
            survivals: [.none, .all, .some(seed: 1), .some(seed: 2), .some(seed: 3)],
            examine: { disk, crashPoint in
                var voterRun = try VoterRun(disk)
                let second = try #require(try voterRun.elect(3, generation: 2), "\(crashPoint)")
                #expect(second > old && second >> 31 == 1, "\(crashPoint)")
            })
    }

    /// A lost register must not be treated as a fresh one.
    @Test("A voter that lost its register grants no lease")
    func voterWithLostRegisterGrantsNoLease() throws {
        let disk = CrashingDisk()
        var voterRun = try VoterRun(disk)
        #expect(try voterRun.elect(1) != nil)
        try disk.remove("/s/leases")
        var lost = try VoterRun(disk.afterKill())
        #expect(try lost.elect(2) == nil)
    }

    @Test("A voter that lost the voter list still issues increasing lease numbers")
    func lostVoters() throws {
        var disk = CrashingDisk()
        var voterRun = try VoterRun(disk)
        var last = try #require(try voterRun.elect(1))
        for session in UInt64(2)...4 {
            try disk.remove("/s/voters")
            disk = disk.afterKill()
            voterRun = try VoterRun(disk)
            let next = try #require(try voterRun.elect(session))
            #expect(next > last)
            last = next
        }
    }
}
