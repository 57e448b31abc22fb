import Consensus
import MeshBase
import Simulator
import Testing

@Suite("The limits of a generation of lease voters")
struct LeaseCapacityTests {
    /// Servers whose messages arrive at once. Machine 0 is the founder.
    private struct Servers {
        private(set) var managers: [LeaseManager]
        var offline: Set<Int> = []
        private var random = SeededGenerator(seed: 1)
        private var now = BootInstant.zero

        init(_ count: Int) {
            managers = (0..<count).map {
                LeaseManager(
                    configuration: LeaseConfiguration(
                        meshID: testMesh, node: nodeID($0), mayVote: true),
                    record: nil, voters: nil, at: .zero, signer: KeyedHashSigner(node: nodeID($0)))
            }
            appoint(generation: 1)
        }

        mutating func appoint(generation: UInt32) {
            for machine in managers.indices {
                step(machine) {
                    $0.founded(
                        generation: generation, founder: nodeID(0), at: $1, random: &$2, into: &$3)
                }
            }
            run(seconds: 200)
        }

        mutating func run(seconds: Int) {
            let online = managers.indices.filter { !offline.contains($0) }
            let servers = managers.indices.map(nodeID)
            for _ in 0..<seconds {
                now = now + .seconds(1)
                for machine in online {
                    step(machine) {
                        $0.voterCandidatesChanged(
                            candidates: servers, alive: Set(online.map(nodeID)), at: $1,
                            random: &$2,
                            into: &$3)
                    }
                }
            }
        }

        /// Requests a lease on machine 0 for up to three seconds, and releases it.
        mutating func lock(_ name: String) -> LeaseStatus.Cause? {
            var cause: LeaseStatus.Cause?
            for _ in 0..<3 where cause != .held {
                step(0) {
                    cause = $0.campaign(name, session: 1, at: $1, random: &$2, into: &$3).cause
                }
                run(seconds: 1)
            }
            step(0) { $0.release(name, session: 1, at: $1, random: &$2, into: &$3) }
            return cause
        }

        private mutating func step(
            _ machine: Int,
            _ input: (inout LeaseManager, BootInstant, inout SeededGenerator, inout [LeaseAction])
                -> Void
        ) {
            var actions: [LeaseAction] = []
            input(&managers[machine], now, &random, &actions)
            for case .send(let peer, let bytes) in actions {
                guard let to = managers.indices.first(where: { nodeID($0) == peer }),
                    !offline.contains(to)
                else { continue }
                step(to) {
                    $0.receive(bytes, from: nodeID(machine), at: $1, random: &$2, into: &$3)
                }
            }
        }
    }

    @Test("A server that is off every night uses no change of voters", arguments: [3, 5])
    func nightlyOutage(count: Int) throws {
        var servers = Servers(count)
        try #require(servers.managers[0].voters.count == count)
        let epoch = servers.managers[0].voterEpoch
        for _ in 0..<2 {
            servers.offline = [1]
            servers.run(seconds: 400)
            #expect(servers.lock("job") == .held)
            servers.offline = []
            servers.run(seconds: 60)
        }
        #expect(servers.managers[0].voterEpoch == epoch)
    }

    @Test(
        "Offline voters are removed if the others then tolerate another failure",
        arguments: [(4, [1]), (5, [1, 2])])
    func usefulRemoval(count: Int, offline: [Int]) {
        var servers = Servers(count)
        servers.offline = Set(offline)
        servers.run(seconds: 400)
        #expect(servers.managers[0].voters.count == 3)
    }

    @Test("A request beyond the last lease name reports the limit, and new voters free all names")
    func namesAreFreed() {
        var servers = Servers(1)
        for number in 0..<256 { #expect(servers.lock("job-\(number)") == .held) }
        #expect(servers.managers[0].namePercent == 100)
        #expect(servers.lock("other") == .tooManyNames)
        servers.appoint(generation: 2)
        #expect(servers.lock("other") == .held && servers.managers[0].namePercent == 0)
    }
}
