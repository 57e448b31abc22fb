import ClusterPlan
import Consensus
import Cryptography
import MeshBase
import NetAddress

/// What survives a power cut of one machine in a world of foundings.
struct FoundingDisk {
    /// What ``FoundingAction/persist(_:)`` gave last.
    var record: [UInt8]?
    /// The same, read; `nil` also when it cannot be.
    var decoded: FoundingRecord?
    var data = LocalDatastore.none
}

/// One machine of a world of foundings: the two cores while it is up, and a disk always.
final class FoundingMachine {
    enum Part: Hashable, Sendable {
        /// Among the T of the policy, or beyond them with the same token.
        case voter
        /// Came with a token of `token grow`.
        case growth
    }

    let index: Int
    let hostname: String
    let part: Part
    /// Runs from a copy of another machine's disk; it goes when the faults do.
    let isClone: Bool
    /// Names the identity: a wiped machine gets a new number.
    var number: Int
    var random: SeededGenerator
    private(set) var founding: Founding?
    /// Kept beside the core, since to compare that with `nil` copies it.
    private(set) var isUp = false
    var cluster: ClusterCoordinator
    var summary = FoundingSummary(phase: .none)
    var disk = FoundingDisk()
    /// Earlier states of the disk, oldest first.
    var snapshots: [FoundingDisk] = []
    var host = SimulatedHost()
    /// Reports on their way to the node, by number.
    var reports: [Int: HostReport] = [:]
    var reportCount = 0
    /// Counts starts; events of an earlier life are void.
    var life = 0
    var clock = SimulatedClock(start: .zero, origin: .zero, rate: 1, wallError: 0)
    var wakeAt: BootInstant?
    var isAsleep = false
    var ledger = WorldLedger()
    /// Whom it could talk to when it was last told.
    var reachable: [Int] = []
    var alarm: String?

    init(index: Int, part: Part, number: Int, isClone: Bool, seed: UInt64, servers: Int) {
        self.index = index
        hostname = "n\(index)"
        self.part = part
        self.number = number
        self.isClone = isClone
        random = SeededGenerator(seed: seed &* 1_000 &+ UInt64(index))
        cluster = ClusterCoordinator(
            configuration: FoundingMachine.clusterConfiguration(
                number: number, index: index, servers: servers))
    }

    /// As many as a disk remembers of itself; more would only cost memory.
    private static let snapshotLimit = 64

    var identity: NodeID { FoundingWorld.node(number) }
    /// Its last alarm names the reset as the way out.
    var asksForReset: Bool {
        alarm.map { $0.contains("under one ballot") || $0.contains("contradict") } ?? false
    }

    var name: String { isClone ? "n\(index)(clone)" : "n\(index)" }

    static func clusterConfiguration(
        number: Int, index: Int, servers: Int
    ) -> ClusterConfiguration {
        ClusterConfiguration(
            kind: .etcd, role: .auto, node: FoundingWorld.node(number),
            staticPublicKey: key(number), serverLimit: servers, hostname: "n\(index)",
            zone: "sim.internal")
    }

    static func key(_ number: Int) -> StaticPublicKey {
        StaticPublicKey(Bytes32(word0: UInt64(number + 1), word1: 5, word2: 5, word3: 5))
    }

    /// Reads or changes the core where it is; a copy would share all of its parts.
    func withFounding<Result>(_ body: (inout Founding) -> Result) -> Result? {
        founding?.lend(to: body)
    }

    var foundingDeadline: BootInstant? { founding?.deadlineInPlace() }
    var clusterDeadline: BootInstant? { cluster.deadlineInPlace() }

    /// This machine in the eyes of the planner of another.
    func peer(isAlive: Bool, mayServe: Bool) -> ClusterPeer {
        ClusterPeer(
            id: identity, staticKey: FoundingMachine.key(number),
            ipv4: .v4(0x0A01_0001 + UInt32(number)), ipv6: .v6(0xFD00 << 48, UInt64(number)),
            hostname: hostname, isAlive: isAlive, mayServe: mayServe)
    }

    /// Whether it had such a word when it decided to release its datastore.
    var releasesBesideOthers = false

    /// Whether another machine's word that it is in the cluster has come here.
    func knowsOthers(in cluster: ClusterIdentity) -> Bool {
        ledger.entries.contains { entry in
            guard entry.owner != number, entry.key == ClusterFactKey.role,
                let fact = try? RoleFact(decoding: entry.value)
            else { return false }
            return fact.cluster == cluster
        }
    }

    func keepSnapshot() {
        if snapshots.count == FoundingMachine.snapshotLimit { snapshots.removeFirst() }
        snapshots.append(disk)
    }

    /// Whether an uncertified datastore runs here, whatever its node believes.
    func runsUncertified(at now: BootInstant, obeysDeadline: Bool) -> UInt32? {
        guard !isAsleep else { return nil }
        // Its process is there from the moment when the host begins to start it.
        if case .found(_, let generation, let deadline) = host.current,
            !obeysDeadline || clock.local(now) < deadline
        {
            return generation
        }
        guard host.isRunning, case .founding(let cluster) = disk.data else { return nil }
        let isOver = obeysDeadline && clock.local(now) >= host.deadline
        return isOver ? nil : cluster.generation
    }

    func powerOn(_ founding: Founding) {
        self.founding = founding
        isUp = true
    }

    func powerOff(keepsBootClock: Bool) {
        founding = nil
        isUp = false
        life += 1
        wakeAt = nil
        isAsleep = false
        reports = [:]
        reachable = []
        summary = FoundingSummary(phase: .none)
        // Before READY a datastore cannot outlive the daemon; afterwards it does.
        let survives: Bool
        switch disk.data {
        case .server, .agent: survives = keepsBootClock && host.isRunning
        case .none, .founding, .foreign, .retired: survives = false
        }
        host.powerOff()
        host.isRunning = survives
    }
}

extension Founding {
    fileprivate mutating func lend<Result>(to body: (inout Founding) -> Result) -> Result {
        body(&self)
    }

    /// Mutating and not inlined, or the whole core is copied to be read.
    @inline(never) fileprivate mutating func deadlineInPlace() -> BootInstant? { deadline }
}

extension ClusterCoordinator {
    @inline(never) fileprivate mutating func deadlineInPlace() -> BootInstant? { deadline }
}
