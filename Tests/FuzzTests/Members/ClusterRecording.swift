import Bootstrap
import Cryptography
import Ledger
import MeshBase
import MeshNode
import Simulator

/// All inputs of four simulated nodes while they bootstrap and join a cluster, compete for a lease,
/// and one of them leaves.
struct ClusterRecording {
    /// A node's state just before it receives a frame.
    struct Start {
        let node: Node
        let disk: RestoredState
        let machine: Int
        /// The index of that frame in ``inputs``.
        let position: Int
    }

    private(set) var inputs: [[(input: NodeInput, now: Now)]] = [[], [], [], []]
    private(set) var starts: [Start] = []
    /// One of each kind and length.
    private(set) var frames: [ControlFrame] = []
    private(set) var entries: [LedgerEntry] = []
    private(set) var identities: [NodeIdentity] = []

    /// Created once and only ever copied.
    nonisolated(unsafe) static let shared = make()

    private static func make() -> ClusterRecording {
        var options = SimulationOptions(
            seed: 14, machines: 4, policy: BootstrapPolicy(voterLimit: 3))
        options.growth = 1
        options.grantBytes = 2_000
        let world = Simulation(options: options)
        var recording = ClusterRecording()
        world.observer = { [unowned world] in recording.record($1, at: $0, of: world) }
        let hasConverged = world.run(until: world.now + .seconds(60)) {
            $0.outstandingProblems.isEmpty
        }
        precondition(hasConverged, "the mesh did not converge")
        for second in 0..<70 {
            for machine in [0, 3] {
                _ = world.perform(on: machine) {
                    $0.cluster.lease("a", session: 1, isOver: second == 60, &$0.context)
                }
            }
            world.run(until: world.now + .seconds(1))
        }
        try? world.perform(on: 1) { try $0.cluster.leave(&$0.context) }
        world.run(until: world.now + .seconds(20))
        recording.identities = (0..<4).compactMap { world.node(of: $0)?.configuration.identity }
        recording.entries = world.node(of: 0)?.ledgerEntries(bucket: nil) ?? []
        return recording
    }

    private var counts: [[UInt8]: Int] = [:]

    private mutating func record(_ input: NodeInput, at machine: Int, of world: Simulation) {
        defer { inputs[machine].append((input, world.clock(of: machine))) }
        guard case .controlFrame(let bytes, _, _) = input, let node = world.node(of: machine),
            let frame = try? ControlFrame(decoding: bytes),
            [.ledger, .bootstrapping, .cluster, .lease].contains(frame.kind)
        else { return }
        // Ledger messages start with their kind. The others start with a version, then the kind.
        let kind =
            frame.kind == .ledger
            ? frame.body.prefix(1)
            : frame.body.prefix(2) + [frame.kind.rawValue, UInt8(frame.body.count % 256)]
        let count = counts[Array(kind), default: 0] + 1
        counts[Array(kind)] = count
        if count == 1 { frames.append(frame) }
        // Sample at powers of two, so that frequent messages do not crowd out rare ones.
        guard count.nonzeroBitCount == 1 else { return }
        starts.append(
            Start(
                node: node, disk: world.storedState(of: machine), machine: machine,
                position: inputs[machine].count))
    }
}
