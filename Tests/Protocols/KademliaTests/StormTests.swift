import Cryptography
import Glibc
import Kademlia
import MeshBase
import NetAddress
import Prerequisites
import Testing

/// The DHT consists only of edgevpn-swift nodes that have just started, each searching for a
/// different mesh. Two members behind NATs must find each other under this load. For more seeds:
///
///     STORM_SEEDS=1000 .scripts/test --filter StormTests
@Suite("Rendezvous during a startup storm", .needsReleaseBuild)
struct StormTests {
    private func secret(_ number: Int) -> SecretBytes {
        SecretBytes(copying: [UInt8](repeating: UInt8(number), count: 32))
    }

    private func member(_ number: Int) -> NodeID {
        SigningKey(seed: secret(number)).publicKey
    }

    /// Returns the time until two members find each other if they start `pause` after the other
    /// nodes.
    private func meeting(
        _ count: Int, loss: Double, pause: Duration, second: Int64, seed: UInt64
    ) -> (Duration?, VirtualDHT) {
        var dht = VirtualDHT(seed: seed)
        dht.loss = loss
        let machines = (0..<count).map(nodeAddress) + [nodeAddress(1_001), nodeAddress(1_002)]
        for machine in machines { dht.clockError[machine] = second }
        let begin = dht.now
        for index in 0..<count {
            dht.add(
                nodeAddress(index), rules: .world, bootstrap: index == 0 ? [] : [nodeAddress(0)],
                member: member(index), secret: secret(index), isPublic: true)
            dht.run(for: .milliseconds(40))
        }
        dht.run(for: begin + pause - dht.now)
        let start = dht.now
        for (index, known) in [(1_001, nodeAddress(0)), (1_002, nodeAddress(count - 1))] {
            dht.add(
                nodeAddress(index), rules: .world, bootstrap: [known],
                member: member(index % 1_000 + 100),
                secret: secret(200))
            dht.run(for: .milliseconds(300))
        }
        let haveMet = dht.run(until: start + .seconds(120)) {
            $0.found[nodeAddress(1_001)]?.isEmpty == false
                && $0.found[nodeAddress(1_002)]?.isEmpty == false
        }
        return (haveMet ? dht.now - start : nil, dht)
    }

    /// Some seeds run near an hour boundary, where every node reads twice as many slots.
    @Test(
        "Two members find each other within a minute while all nodes are searching",
        arguments: [12, 50], [0, 0.2])
    func rendezvousDuringLookupStorm(_ count: Int, _ loss: Double) {
        let seeds = getenv("STORM_SEEDS").flatMap { UInt64(String(cString: $0)) } ?? 4
        var times: [Double] = []
        for seed in 1...seeds {
            let (time, dht) = meeting(
                count, loss: loss, pause: .seconds(Int(seed % 8) * 5),
                second: Int64(seed % 6) * 600, seed: seed)
            #expect(
                time.map { $0 < .seconds(60) } == true,
                "seed \(seed), \(count) nodes, loss \(loss): \(String(describing: time)), \(dht.drops)"
            )
            times.append(time?.inSeconds ?? .infinity)
        }
        times.sort()
        print(
            "measured: \(seeds) times two met among \(count) nodes that had just started, loss "
                + "\(loss): median \(times[times.count / 2]) s, longest \(times[times.count - 1]) s"
        )
    }
}
