import Cryptography
import Kademlia
import MeshBase
import NetAddress
import Prerequisites
import SimulatedDHT
import Testing

@Suite("A large DHT in which half of the nodes are gone", .needsReleaseBuild)
struct LargeDHTTests {
    private func start(_ number: Int, mesh: UInt8, effort: DHTEffort, in dht: inout VirtualDHT) {
        let signer = SigningKey(
            seed: SecretBytes(copying: [UInt8(number)] + [UInt8](repeating: mesh, count: 31)))
        dht.add(
            nodeAddress(number), rules: .world, bootstrap: [LargeDHT.router],
            member: signer.publicKey,
            secret: SecretBytes(copying: [UInt8](repeating: mesh, count: 32)))
        dht.with(nodeAddress(number)) { agent, context in
            agent.setEffort(effort, at: context.now.boot)
        }
    }

    @Test("Two homes exchange signals and records", arguments: [false, true])
    func homesMeet(hasManyValidIDs: Bool) {
        let large = LargeDHT(hasManyValidIDs ? .manyValidIDs : .fewValidIDs)
        let (first, late) = (nodeAddress(1), nodeAddress(2))
        var signalTimes: [Duration] = []
        var recordTimes: [Duration] = []
        for mesh in UInt8(1)...20 {
            var dht = VirtualDHT(seed: UInt64(mesh))
            dht.large = large
            dht.now = dht.now + .seconds(Int(mesh) * 180)
            start(1, mesh: mesh, effort: DHTEffort(pollInterval: .seconds(10)), in: &dht)
            dht.run(for: .seconds(60))
            let begin = dht.now
            start(2, mesh: mesh, effort: DHTEffort(pollInterval: .seconds(10)), in: &dht)
            var recordTime: Duration?
            for (sender, receiver) in [(late, first), (first, late)] {
                dht.with(sender) { agent, context in
                    agent.sendSignal([mesh], coversAdjacentHours: false, at: context.now.boot)
                }
                dht.run(until: begin + .seconds(120)) {
                    if $0.found[late] != nil { recordTime = recordTime ?? $0.now - begin }
                    return $0.signals[receiver] != nil
                }
            }
            signalTimes.append(dht.now - begin)
            dht.run(until: begin + .seconds(180)) { $0.found[late] != nil }
            recordTimes.append(recordTime ?? dht.now - begin)
        }
        print("measured: signals after \(signalTimes.sorted().map(\.components.seconds)) s")
        print("measured: records after \(recordTimes.sorted().map(\.components.seconds)) s")
        #expect(signalTimes.count { $0 <= .seconds(45) } >= 19)
        #expect(recordTimes.count { $0 <= .seconds(90) } >= 19)
    }

    @Test("A starting site opens at most 400 flows in any 30 s", arguments: [1, 6])
    func siteSparesItsRouter(machines: Int) {
        var dht = VirtualDHT(seed: 1)
        dht.large = LargeDHT(.someValidIDs)
        let site = Set((1...machines).map(nodeAddress))
        var lastUse: [[SocketAddress]: BootInstant] = [:]
        var openings: [BootInstant] = []
        dht.observer = { source, target, now in
            guard site.contains(source) else { return }
            let previous = lastUse.updateValue(now, forKey: [source, target])
            if previous.map({ now - $0 >= .seconds(30) }) ?? true { openings.append(now) }
        }
        for number in 1...machines {
            start(number, mesh: 1, effort: DHTEffort(pollInterval: .seconds(10)), in: &dht)
        }
        // The machines find each other on the LAN, and the first represents the site.
        dht.run(for: .seconds(2))
        for number in 1...machines {
            var effort =
                number == 1 ? DHTEffort(pollInterval: .seconds(10)) : DHTEffort(scanPeriod: nil)
            effort.hostLimit = HostBudget.share(
                neighbors: machines - 1, representsSite: number == 1, needsSignals: number == 1)
            dht.with(nodeAddress(number)) { agent, context in
                agent.setEffort(effort, at: context.now.boot)
            }
        }
        dht.run(for: .seconds(180))
        let peak = openings.map { start in
            openings.count { start <= $0 && $0 < start + .seconds(30) }
        }.max()
        print("measured: \(machines) machines open at most \(peak ?? 0) flows in 30 s")
        #expect(peak ?? .max <= 400)
    }

    @Test("The departed nodes at the end of a lookup do not count as an outage")
    func departedNodesAreNoOutage() {
        var dht = VirtualDHT(seed: 1)
        dht.large = LargeDHT(.fewValidIDs)
        let effort = DHTEffort(scanPeriod: nil, pollInterval: SignalTiming.meteredPoll)
        start(1, mesh: 1, effort: effort, in: &dht)
        dht.run(for: .seconds(60))
        let end = dht.now + .seconds(7_200)
        dht.run(until: end) { $0.agents[nodeAddress(1)]?.node.isOnline != true }
        #expect(dht.now >= end)
    }

    @Test("A put has the target of its value")
    func putHasTarget() throws {
        let value = StoredValue.immutable(Array("1:x".utf8))
        let query = KRPCQuery(
            sender: KademliaID(hashing: []), method: .put(value, comparing: nil, token: [1]))
        let bytes = KRPCMessage(transaction: [1], body: .query(query)).encoded
        #expect(bytes.firstRange(of: Array("6:target20:".utf8) + value.target.bytes) != nil)
    }
}
