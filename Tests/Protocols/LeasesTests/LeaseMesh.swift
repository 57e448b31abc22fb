import Leases
import MeshBase
import SimulationSupport

/// Lease managers whose messages arrive at once, and in order. Machine 0 is the founder.
struct LeaseMesh {
    private(set) var managers: [LeaseManager]
    /// The first machines are servers, and the others are agents.
    var serverCount: Int
    var offline: Set<Int> = []
    /// The machines that receive no request for a hold.
    var dropsHolds: Set<Int> = []
    private var disks: [(record: [UInt8]?, voters: [UInt8]?)]
    private var inFlight: [(from: Int, to: Int, bytes: [UInt8])] = []
    private var random = SeededGenerator(seed: 1)
    private var now = BootInstant.zero

    init(_ count: Int, servers: Int? = nil) {
        managers = []
        serverCount = servers ?? count
        disks = Array(repeating: (nil, nil), count: count)
        managers = (0..<count).map { start($0) }
        appoint(generation: 1)
    }

    var voterCounts: [Int] { managers.map(\.voters.count) }

    private func start(_ machine: Int) -> LeaseManager {
        LeaseManager(
            configuration: LeaseConfiguration(
                meshID: testMesh, node: nodeID(machine), mayVote: true),
            record: disks[machine].record, voters: disks[machine].voters, at: now,
            signer: KeyedHashSigner(node: nodeID(machine)))
    }

    mutating func restart(_ machine: Int) { managers[machine] = start(machine) }

    mutating func appoint(generation: UInt32) {
        for machine in managers.indices {
            step(machine) {
                $0.founded(generation: generation, founder: nodeID(0), &$1)
            }
        }
    }

    mutating func run(seconds: Int) {
        let online = managers.indices.filter { !offline.contains($0) }
        let servers = (0..<serverCount).map(nodeID)
        let agents = (serverCount..<managers.count).map(nodeID)
        for _ in 0..<seconds {
            now = now + .seconds(1)
            for machine in online {
                let demoted = managers[machine].voters.filter(agents.contains)
                step(machine) {
                    $0.voterCandidatesChanged(
                        candidates: servers, alive: Set(online.map(nodeID)), demoted: demoted, &$1)
                }
            }
        }
    }

    /// Requests a lease, and returns its status from before any response.
    @discardableResult
    mutating func request(_ name: String, on machine: Int, session: UInt64 = 1)
        -> LeaseStatus.Cause?
    {
        var cause: LeaseStatus.Cause?
        step(machine) {
            cause = $0.campaign(name, session: session, &$1).cause
        }
        return cause
    }

    /// Requests a lease for up to three seconds, and releases it.
    mutating func lock(_ name: String, on machine: Int = 0) -> LeaseStatus.Cause? {
        var cause: LeaseStatus.Cause?
        for _ in 0..<3 where cause != .held {
            cause = request(name, on: machine)
            run(seconds: 1)
        }
        release(name, on: machine)
        return cause
    }

    mutating func release(_ name: String, on machine: Int, session: UInt64 = 1) {
        step(machine) { $0.release(name, session: session, &$1) }
    }

    private mutating func step(
        _ machine: Int,
        _ input: (inout LeaseManager, inout LeaseContext) ->
            Void
    ) {
        apply(machine, input)
        while !inFlight.isEmpty {
            let (from, to, bytes) = inFlight.removeFirst()
            apply(to) { $0.receive(bytes, from: nodeID(from), &$1) }
        }
    }

    private mutating func apply(
        _ machine: Int,
        _ input: (inout LeaseManager, inout LeaseContext) ->
            Void
    ) {
        var actions: [LeaseAction] = []
        withCoreContext(at: now, random: &random, into: &actions) { input(&managers[machine], &$0) }
        for case .persist(let bytes) in actions { disks[machine].record = bytes }
        for case .persistVoters(let bytes) in actions { disks[machine].voters = bytes }
        for case .send(let peer, let bytes) in actions {
            guard let to = managers.indices.first(where: { nodeID($0) == peer }),
                !offline.contains(to)
            else { continue }
            if dropsHolds.contains(to), case .hold? = (try? LeaseMessage(decoding: bytes))?.body {
                continue
            }
            inFlight.append((machine, to, bytes))
        }
    }
}
