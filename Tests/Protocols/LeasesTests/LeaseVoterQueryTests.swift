import Leases
import MeshBase
import SimulationSupport
import Testing

@Suite("Queries for lease voter changes")
struct LeaseVoterQueryTests {
    private struct Pair {
        private(set) var managers: [LeaseManager] = [0, 1].map {
            LeaseManager(
                configuration: LeaseConfiguration(
                    meshID: testMesh, node: nodeID($0), mayVote: true),
                record: nil, voters: nil, at: .zero, signer: KeyedHashSigner(node: nodeID($0)))
        }
        private var random = SeededGenerator(seed: 1)
        private var now = BootInstant.zero

        /// Runs for a minute. Machine 0 is the founder.
        mutating func run(servers: [Int], isConnected: Bool) {
            for _ in 0..<60 {
                now = now + .seconds(1)
                for machine in managers.indices {
                    var actions: [LeaseAction] = []
                    withCoreContext(at: now, random: &random, into: &actions) {
                        managers[machine].founded(generation: 1, founder: nodeID(0), &$0)
                    }
                    withCoreContext(at: now, random: &random, into: &actions) {
                        managers[machine].voterCandidatesChanged(
                            candidates: servers.map(nodeID), alive: [nodeID(0), nodeID(1)], &$0)
                    }
                    if isConnected { deliver(actions, from: machine) }
                }
            }
        }

        private mutating func deliver(_ actions: [LeaseAction], from sender: Int) {
            for case .send(_, let bytes) in actions {
                var responses: [LeaseAction] = []
                withCoreContext(at: now, random: &random, into: &responses) {
                    managers[1 - sender].receive(bytes, from: nodeID(sender), &$0)
                }
                deliver(responses, from: 1 - sender)
            }
        }
    }

    @Test("A server learns a voter change that only a former server knows")
    func changeOfFormerServer() throws {
        var pair = Pair()
        pair.run(servers: [0, 1], isConnected: false)
        try #require(pair.managers.map(\.voters.count) == [2, 1])
        pair.run(servers: [1], isConnected: true)
        #expect(pair.managers.map(\.voters.count) == [2, 2])
    }
}
