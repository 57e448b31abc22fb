import Bootstrap
import ClusterControl
import ClusterModel
import Cryptography
import MeshBase
import NetAddress

/// The persistent state of one machine in a bootstrap simulation.
struct BootstrapDisk {
    /// The last record written by ``BootstrapAction/persist(_:)``.
    var record: [UInt8]?
    /// The decoded record, or `nil` if it is missing or corrupt.
    var decoded: BootstrapRecord?
    var data = LocalDatastore.none
}

/// One machine in a bootstrap simulation: its disk and, while it is up, its two state machines.
final class BootstrapMachine {
    enum Part: Hashable, Sendable {
        /// Has the bootstrap token, whether or not it is among the policy's T voters.
        case voter
        /// Joined with a token from `token grow`.
        case growth
    }

    let index: Int
    let hostname: String
    let part: Part
    /// Runs from a copy of another machine's disk, and is removed when the faults end.
    let isClone: Bool
    /// The identity number. A wiped machine gets a new one.
    var number: Int
    var random: SeededGenerator
    private(set) var bootstrapping: BootstrapElection?
    /// Stored separately, because comparing `bootstrapping` with `nil` copies it.
    private(set) var isUp = false
    var cluster: ClusterCoordinator
    var summary = BootstrapSummary(phase: .none)
    var disk = BootstrapDisk()
    /// Earlier states of the disk, oldest first.
    var snapshots: [BootstrapDisk] = []
    var host = SimulatedHost()
    /// Host reports that have not reached the node yet, by number.
    var reports: [Int: HostReport] = [:]
    var reportCount = 0
    /// Incremented on every start and stop. Events from an earlier run are ignored.
    var life = 0
    var clock = SimulatedClock()
    var wakeAt: BootInstant?
    var isAsleep = false
    var ledger = SimulatedLedger()
    /// The peers that were last reported to the node as reachable.
    var reachable: [Int] = []
    /// Whether the machine's last alarm recommends a reset.
    var advisesReset = false

    init(index: Int, part: Part, number: Int, isClone: Bool, seed: UInt64, servers: Int) {
        self.index = index
        hostname = "n\(index)"
        self.part = part
        self.number = number
        self.isClone = isClone
        random = SeededGenerator(seed: seed &* 1_000 &+ UInt64(index))
        cluster = BootstrapMachine.coordinator(number: number, index: index, servers: servers)
    }

    /// Bounds the memory used for disk snapshots.
    private static let snapshotLimit = 64

    var identity: NodeID { BootstrapSimulation.node(number) }

    var name: String { isClone ? "n\(index)(clone)" : "n\(index)" }

    static func coordinator(number: Int, index: Int, servers: Int) -> ClusterCoordinator {
        let configuration = ClusterConfiguration(
            kind: .etcd, role: .auto, node: BootstrapSimulation.node(number),
            staticPublicKey: key(number), serverLimit: servers, hostname: "n\(index)",
            zone: "sim.internal")
        return ClusterCoordinator(configuration: configuration)
    }

    static func key(_ number: Int) -> StaticPublicKey {
        StaticPublicKey(Bytes32(word0: UInt64(number + 1), word1: 5, word2: 5, word3: 5))
    }

    /// Accesses the state machine in place, which avoids copy-on-write of its storage.
    func withBootstrap<Result>(_ body: (inout BootstrapElection) -> Result) -> Result? {
        bootstrapping?.lend(to: body)
    }

    var bootstrapDeadline: BootInstant? { bootstrapping?.deadlineInPlace() }
    var clusterDeadline: BootInstant? { cluster.deadlineInPlace() }

    /// Returns this machine as another node's coordinator sees it.
    func peer(isAlive: Bool, mayServe: Bool) -> ClusterPeer {
        ClusterPeer(
            id: identity, staticKey: BootstrapMachine.key(number),
            ipv4: .v4(0x0A01_0001 + UInt32(number)), ipv6: .v6(0xFD00 << 48, UInt64(number)),
            hostname: hostname, isAlive: isAlive, mayServe: mayServe)
    }

    /// The result of `knowsOthers(in:)` when the node decided to release its datastore.
    var releasesAfterOthersJoined = false

    /// Whether this machine's ledger shows another member in the cluster.
    func knowsOthers(in cluster: ClusterIdentity) -> Bool {
        ledger.entries.contains { entry in
            guard entry.owner != number, entry.key == ClusterFactKey.role,
                let fact = try? RoleFact(decoding: entry.value)
            else { return false }
            return fact.cluster == cluster
        }
    }

    func keepSnapshot() {
        if snapshots.count == BootstrapMachine.snapshotLimit { snapshots.removeFirst() }
        snapshots.append(disk)
    }

    /// Returns the generation of the uncertified datastore that is actually running here, if any.
    func runsUncertified(at now: BootInstant, obeysDeadline: Bool) -> UInt32? {
        guard !isAsleep else { return nil }
        // The process exists as soon as the host begins to start it.
        if case .found(_, let generation, let deadline, _) = host.current,
            !obeysDeadline || clock.local(now) < deadline
        {
            return generation
        }
        guard host.isRunning, case .bootstrapping(let cluster) = disk.data else { return nil }
        let isOver = obeysDeadline && clock.local(now) >= host.deadline
        return isOver ? nil : cluster.generation
    }

    func powerOn(_ bootstrapping: BootstrapElection) {
        self.bootstrapping = bootstrapping
        isUp = true
    }

    func powerOff(keepsBootClock: Bool) {
        bootstrapping = nil
        isUp = false
        life += 1
        wakeAt = nil
        isAsleep = false
        reports = [:]
        reachable = []
        summary = BootstrapSummary(phase: .none)
        // Before READY a datastore cannot outlive the daemon; afterwards it does.
        let survives: Bool
        switch disk.data {
        case .server, .agent: survives = keepsBootClock && host.isRunning
        case .none, .bootstrapping, .foreign, .retired: survives = false
        }
        host.powerOff()
        host.isRunning = survives
    }
}

extension BootstrapElection {
    fileprivate mutating func lend<Result>(to body: (inout BootstrapElection) -> Result) -> Result {
        body(&self)
    }

    /// Mutating and not inlined, because the read would otherwise copy the whole state machine.
    @inline(never) fileprivate mutating func deadlineInPlace() -> BootInstant? { deadline }
}

extension ClusterCoordinator {
    @inline(never) fileprivate mutating func deadlineInPlace() -> BootInstant? { deadline }
}
