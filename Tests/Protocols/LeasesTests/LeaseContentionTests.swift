import Leases
import MeshBase
import SimulationSupport
import Testing

@Suite("Nodes that request a free lease at the same time")
struct LeaseContentionTests {
    /// Machines 0 to 2 are the voters. Each link has its own fixed delay.
    private struct Mesh {
        private var managers: [LeaseManager]
        private var random: SeededGenerator
        private var delays: [[Duration]] = []
        private var inFlight: [(due: BootInstant, from: Int, to: Int, bytes: [UInt8])] = []
        private var now = BootInstant.zero
        private static let machines = 0..<5

        init(seed: UInt64, delays range: ClosedRange<Duration>) {
            random = SeededGenerator(seed: seed)
            managers = Self.machines.map {
                LeaseManager(
                    configuration: LeaseConfiguration(
                        meshID: testMesh, node: nodeID($0), mayVote: true),
                    record: nil, voters: nil, at: .zero, signer: KeyedHashSigner(node: nodeID($0)))
            }
            delays = Self.machines.map { _ in Self.machines.map { _ in .zero } }
            for machine in Self.machines {
                step(machine) {
                    $0.founded(generation: 1, founder: nodeID(0), &$1)
                    $0.voterCandidatesChanged(
                        candidates: (0..<3).map(nodeID).sorted(),
                        alive: Set(Self.machines.map(nodeID)), &$1)
                }
            }
            for _ in 0..<240 { pass(.milliseconds(500)) }
            for from in Self.machines {
                for to in Self.machines { delays[from][to] = random.duration(in: range) }
            }
        }

        var voterCounts: [Int] { managers.map(\.voters.count) }

        /// Requests the lease on machine 3, and a moment later on 4. Returns those that hold it first.
        mutating func contend(seconds: Int) -> [Int] {
            let secondStart = now + random.duration(in: .zero...(.milliseconds(500)))
            for _ in 0..<seconds * 100 {
                var holders: [Int] = []
                for machine in now < secondStart ? [3] : [3, 4] {
                    step(machine) {
                        let status = $0.campaign("job", session: 1, &$1)
                        if status.phase == .held { holders.append(machine) }
                    }
                }
                guard holders.isEmpty else { return holders }
                pass(.milliseconds(10))
            }
            return []
        }

        private mutating func pass(_ time: Duration) {
            now = now + time
            for machine in Self.machines {
                step(machine) { $0.timeout(&$1) }
            }
            while let index = inFlight.firstIndex(where: { $0.due <= now }) {
                let message = inFlight.remove(at: index)
                step(message.to) {
                    $0.receive(message.bytes, from: nodeID(message.from), &$1)
                }
            }
        }

        private mutating func step(
            _ machine: Int,
            _ input: (inout LeaseManager, inout LeaseContext)
                -> Void
        ) {
            var actions: [LeaseAction] = []
            withCoreContext(at: now, random: &random, into: &actions) {
                input(&managers[machine], &$0)
            }
            for case .send(let peer, let bytes) in actions {
                guard let to = Self.machines.first(where: { nodeID($0) == peer }) else { continue }
                inFlight.append((now + delays[machine][to], machine, to, bytes))
            }
        }
    }

    @Test("One of them gets the lease without waiting for an abandoned hold to expire")
    func contentionLeavesNoAbandonedHolds() {
        for seed: UInt64 in 0..<200 {
            var mesh = Mesh(seed: seed, delays: .milliseconds(10)...(.milliseconds(150)))
            #expect(mesh.voterCounts == [3, 3, 3, 3, 3])
            let holders = mesh.contend(seconds: 10)
            #expect(holders.count == 1, "seed \(seed)")
        }
    }

    @Test("A round trip longer than the retransmission interval does not prevent a hold")
    func leaseIsAcquiredOverSatelliteLink() {
        var mesh = Mesh(seed: 1, delays: .milliseconds(300)...(.milliseconds(350)))
        let holders = mesh.contend(seconds: 30)
        #expect(holders.count == 1)
    }
}
