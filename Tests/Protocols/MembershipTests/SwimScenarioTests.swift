import Membership
import MeshBase
import Prerequisites
import Testing

@Suite("SWIM scenarios")
struct SwimScenarioTests {
    @Test(
        "A mesh of 20 nodes detects a dead node within 15 s", .needsReleaseBuild, arguments: 1...10)
    func deadWithinBound(seed: UInt64) {
        var network = SwimNetwork(count: 20, seed: seed)
        network.run(for: .seconds(20))
        #expect(network.changes.isEmpty, "a healthy mesh has no news")
        let death = network.now
        network.running.remove(7)
        network.run(for: .seconds(60)) { $0.allObservers($0.running, sees: 7, as: .dead) }
        #expect(network.allObservers(network.running, sees: 7, as: .dead))
        #expect(network.now - death <= .seconds(15), "took \(network.now - death)")
        let others = network.changes.filter { $0.subject != 7 }
        #expect(others.isEmpty, "nobody else was accused: \(others)")
        #expect(network.longest <= 512)
    }

    @Test("At 20% loss, only the dead node is declared dead", .needsReleaseBuild, arguments: 1...4)
    func deadUnderLoss(seed: UInt64) {
        var network = SwimNetwork(count: 20, seed: seed)
        network.loss = 0.2
        network.run(for: .seconds(30))
        let death = network.now
        network.running.remove(3)
        network.run(for: .seconds(60)) { $0.allObservers($0.running, sees: 3, as: .dead) }
        #expect(network.now - death <= .seconds(30), "took \(network.now - death)")
        #expect(network.changes.allSatisfy { $0.state != .dead || $0.subject == 3 })
    }

    @Test(
        "At 20% loss, no live node is declared dead in ten minutes", .needsReleaseBuild,
        arguments: [2, 5, 20])
    func noFalsePositive(count: Int) {
        var network = SwimNetwork(count: count, seed: 77)
        network.loss = 0.2
        network.run(for: .seconds(600))
        let deaths = network.changes.filter { $0.state == .dead }
        #expect(deaths.isEmpty, "\(deaths)")
        #expect(network.changes.contains { $0.state == .suspect }, "the loss was felt")
    }

    @Test(
        "A departure reaches all nodes within 2 s and is not reported as a death", arguments: 1...5)
    func leave(seed: UInt64) {
        var network = SwimNetwork(count: 20, seed: seed)
        network.run(for: .seconds(5))
        let goodbye = network.now
        network.input(4) { $0.leave(&$1) }
        network.run(for: .seconds(10)) { $0.allObservers($0.running, sees: 4, as: .left) }
        #expect(network.now - goodbye <= .seconds(2), "took \(network.now - goodbye)")
        network.run(for: .seconds(2))
        #expect(network.nodes[4].deadline == nil, "a node that left falls silent")
        network.running.remove(4)
        network.run(for: .seconds(60))
        #expect(network.allObservers(network.running, sees: 4, as: .left))
        #expect(!network.changes.contains { $0.state == .dead })
    }

    @Test("A node that left or died can rejoin with the same ID", arguments: [true, false])
    func nodeRejoinsWithSameID(politely: Bool) {
        var network = SwimNetwork(count: 12, seed: 5)
        network.run(for: .seconds(5))
        if politely { network.input(4) { $0.leave(&$1) } }
        network.run(for: .seconds(3))
        network.running.remove(4)
        network.run(for: .seconds(40))
        let gone: MemberState = politely ? .left : .dead
        #expect(network.allObservers(network.running, sees: 4, as: gone))

        network.restart(4)
        network.running.insert(4)
        network.connect(4, 9)
        network.run(for: .seconds(30)) { net in
            net.allObservers(net.running, sees: 4, as: .alive)
                && net.running.allSatisfy { net.allObservers([4], sees: $0, as: .alive) }
        }
        #expect(network.allObservers(network.running, sees: 4, as: .alive))
        for other in network.running {
            #expect(network.allObservers([4], sees: other, as: .alive), "it sees \(other)")
        }
    }

    @Test("New nodes learn the whole member table from one contact")
    func firstContact() {
        var network = SwimNetwork(count: 15, seed: 8, acquainted: false)
        for node in 1..<15 { network.connect(0, node) }
        network.run(for: .seconds(20))
        for node in 0..<15 {
            #expect(network.allObservers(0..<15, sees: node, as: .alive))
        }
    }

    @Test("A restarted node in a settled mesh learns the table within 10 s", arguments: [40, 150])
    func quietMesh(count: Int) {
        var network = SwimNetwork(count: count, seed: 14)
        network.run(for: .seconds(40))
        network.restart(4)
        network.connect(4, 9)
        network.run(for: .seconds(10))
        let unseen = (0..<count).filter { !network.allObservers([4], sees: $0, as: .alive) }
        #expect(unseen.isEmpty)
    }

    @Test("A node that missed every rumor of a death learns of it from a table summary")
    func missedRumor() throws {
        var network = SwimNetwork(count: 40, seed: 3)
        network.run(for: .seconds(40))
        let observer = try #require(
            (1..<40).first { !network.nodes[$0].plan.targets.contains(network.ids[0]) })
        network.running.remove(0)
        network.dropsRumorsTo = observer
        network.run(for: .seconds(60))
        #expect(network.nodes[observer].state(of: network.ids[0]) == .alive)
        network.dropsRumorsTo = nil
        network.run(for: .seconds(90))
        #expect(network.nodes[observer].state(of: network.ids[0]) == .dead)
    }

    @Test(
        "A settled mesh detects a dead critical node in 15 s, and another in 30 s",
        arguments: 1...10, [true, false])
    func deadInSettledMesh(seed: UInt64, isCritical: Bool) {
        var network = SwimNetwork(count: 20, seed: seed, critical: isCritical ? [7] : [])
        network.run(for: .seconds(100))
        network.running.remove(7)
        network.run(for: .seconds(isCritical ? 15 : 30))
        #expect(network.allObservers(network.running, sees: 7, as: .dead))
        #expect(network.changes.allSatisfy { $0.subject == 7 })
    }

    @Test("Both sides of a partition reconnect after it heals")
    func partition() {
        var network = SwimNetwork(count: 10, seed: 6)
        network.run(for: .seconds(5))
        for node in 5..<10 { network.group[node] = 1 }
        network.run(for: .seconds(120))
        #expect(network.allObservers(0..<5, sees: 8, as: .dead))
        #expect(network.allObservers(5..<10, sees: 2, as: .dead))
        #expect(network.allObservers(0..<5, sees: 3, as: .alive))
        for node in 5..<10 { network.group[node] = 0 }
        network.run(for: .seconds(90))
        for node in 0..<10 { #expect(network.allObservers(0..<10, sees: node, as: .alive)) }
    }

    @Test("Indirect probes prevent suspicion when one link is down")
    func indirectProbes() {
        var network = SwimNetwork(count: 5, seed: 3)
        // Nodes 0 and 1 cannot reach each other. Nodes 2, 3 and 4 reach both.
        network.cut = [0, 1]
        network.run(for: .seconds(120))
        #expect(network.indirectlyReached == [[0, 1], [1, 0]])
        #expect(network.changes.isEmpty, "\(network.changes)")
    }

    @Test("A suspended node does not declare its peers dead when it resumes")
    func suspend() {
        var network = SwimNetwork(count: 6, seed: 4)
        network.run(for: .seconds(5))
        network.running.remove(2)
        network.run(for: .seconds(300))
        network.changes = []
        network.running.insert(2)
        network.run(for: .seconds(30))
        let buried = network.changes.filter { $0.observer == 2 && $0.state == .dead }
        #expect(buried.isEmpty)
        #expect(network.allObservers(0..<6, sees: 2, as: .alive))
    }

    @Test("Peers with recent traffic are not probed")
    func recentTrafficSuppressesProbes() {
        var network = SwimNetwork(count: 3, seed: 2)
        network.run(for: .seconds(1))
        let before = network.sent
        for _ in 0..<200 {
            for observer in 0..<3 {
                for subject in 0..<3 where subject != observer {
                    let id = network.ids[subject]
                    network.input(observer) { $0.heard(from: id, &$1) }
                }
            }
            network.run(for: .milliseconds(200))
        }
        #expect(network.sent - before < 10, "only what was under way at the start")
    }

    @Test("A settled mesh sends less than 15 B/s of messages per node", .needsReleaseBuild)
    func idleTraffic() {
        var network = SwimNetwork(count: 50, seed: 9)
        network.run(for: .seconds(30))
        network.sentBytes = 0
        network.run(for: .seconds(60))
        let rate = network.sentBytes / 60 / 50
        #expect(rate < 15, "\(rate) B/s")
    }
}
