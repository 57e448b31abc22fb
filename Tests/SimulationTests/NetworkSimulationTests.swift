import Foundation
import MeshBase
import MeshNode
import NetAddress
import PathDiscovery
import Prerequisites
import Simulator
import Testing

/// Set `NETWORK_SEEDS=100` for a longer run.
private let seeds: ClosedRange<UInt64> =
    1...(ProcessInfo.processInfo.environment["NETWORK_SEEDS"].flatMap { UInt64($0) } ?? 2)

/// A public hub, n0, and two machines behind NATs.
private struct Network {
    let world: Simulation

    init(seed: UInt64, nat: SimulatedNAT = .portRestricted, loss: Double = 0, hasTCP: Bool = true) {
        var options = SimulationOptions(seed: seed, machines: 3)
        options.usesLocalDiscovery = false
        options.usesStreams = hasTCP
        options.tracesPaths = true
        options.nats = [nil, nat, nat]
        options.faults.delay = .milliseconds(10)...(.milliseconds(40))
        options.faults.loss = loss
        world = Simulation(options: options)
    }

    func settle() throws {
        let hasMet = world.run(until: world.now + .seconds(120)) { $0.isFullyConnected }
        try #require(hasMet, "\(world.traceTail())")
        world.run(until: world.now + .seconds(40))
    }

    func peer(_ far: Int, of near: Int) -> MemberStatus? {
        world.status(of: near)?.peers.first { $0.id == world.nodeID(of: far) }
    }

    /// Pings once per second, and returns the seconds in which no response arrived.
    func lostPings(from near: Int, to far: Int, for seconds: Int) -> [Int] {
        (0..<seconds).filter { _ in
            guard let other = world.nodeID(of: far) else { return true }
            let pongs = world.pongs(of: near)
            let id = UInt32(truncatingIfNeeded: world.now.nanoseconds / 1_000_000)
            world.inject(.command(.ping(id: id, other)), into: near)
            world.run(until: world.now + .seconds(1))
            return world.pongs(of: near) == pongs
        }
    }

    /// Sends a frame that gets no response, as a UDP stream does.
    func stream(from near: Int, to far: Int, for seconds: Int) {
        guard let other = world.nodeID(of: far) else { return }
        for _ in 0..<seconds * 2 {
            world.sendWithoutResponse(from: near, to: other)
            world.run(until: world.now + .milliseconds(500))
        }
    }

    var hasLeftAPath: Bool { world.trace.contains { $0.contains("drops the tunnel's packets") } }
}

@Suite("Networks with filters and several addresses", .needsReleaseBuild)
struct NetworkSimulationTests {
    @Test(
        "Traffic leaves a path that drops WireGuard packets within 15 s, stays away, and returns",
        arguments: [[.outbound], [.inbound], [.outbound, .inbound]]
            as [Set<RouterFilter.Direction>],
        seeds)
    func filteredTunnel(directions: Set<RouterFilter.Direction>, seed: UInt64) throws {
        for (near, far) in [(1, 0), (0, 1), (1, 2), (2, 1)] {
            let network = Network(seed: seed)
            try network.settle()
            let filter = RouterFilter(types: RouterFilter.wireGuardTypes, directions: directions)
            network.world.network.setFilter(filter, of: 1)
            let lost = network.lostPings(from: near, to: far, for: 400)
            #expect(
                !lost.isEmpty && lost.allSatisfy { $0 < 15 },
                "\(near) to \(far) lost \(lost): \(network.world.traceTail())")
            #expect(network.peer(far, of: near)?.link == .working)

            network.world.network.setFilter(nil, of: 1)
            // A relay drops a few packets while the ends of its own path change it one after the other.
            #expect(network.lostPings(from: near, to: far, for: 60).count <= 1, "\(near) to \(far)")
            for (one, other) in [(near, far), (far, near)] {
                let path = network.peer(other, of: one)?.path
                #expect(
                    path?.relay == nil && path?.stream == nil,
                    "\(one) to \(other): \(network.world.traceTail())")
            }
        }
    }

    @Test("Traffic continues on a network that drops only handshakes", arguments: [0, 2], seeds)
    func filteredHandshakes(far: Int, seed: UInt64) throws {
        let network = Network(seed: seed)
        try network.settle()
        network.world.network.setFilter(RouterFilter(types: [1, 2, 5, 6]), of: 1)
        let lost = network.lostPings(from: 1, to: far, for: 900)
        #expect(lost.count <= 3, "lost \(lost): \(network.world.traceTail())")
    }

    @Test("Without TCP, machines relay for each other on their filtered paths", arguments: seeds)
    func relaysOnFilteredPaths(seed: UInt64) throws {
        let network = Network(seed: seed, hasTCP: false)
        try network.settle()
        network.world.network.setFilter(RouterFilter(types: RouterFilter.wireGuardTypes), of: 1)
        for far in [2, 0] {
            let lost = network.lostPings(from: 1, to: far, for: 300)
            #expect(
                lost.allSatisfy { $0 < 15 }, "to \(far) lost \(lost): \(network.world.traceTail())")
        }
    }

    @Test("A tunnel without any working path is reported until packets pass", arguments: seeds)
    func deadTunnel(seed: UInt64) throws {
        let network = Network(seed: seed, hasTCP: false)
        try network.settle()
        network.world.changeSettings(of: 0) { $0.relay = .off }
        network.world.changeSettings(of: 2) { $0.relay = .off }
        network.world.network.setFilter(RouterFilter(types: RouterFilter.wireGuardTypes), of: 1)
        _ = network.lostPings(from: 1, to: 0, for: 15)
        for _ in 0..<30 {
            #expect(network.peer(0, of: 1)?.link == .failed)
            network.world.run(until: network.world.now + .seconds(20))
        }
        network.world.network.setFilter(nil, of: 1)
        network.world.run(until: network.world.now + .seconds(60))
        #expect(network.peer(0, of: 1)?.link != .failed, "\(network.world.traceTail())")
        #expect(network.lostPings(from: 1, to: 0, for: 5) == [])
        #expect(network.peer(0, of: 1)?.link == .working)
    }

    @Test("A one-way stream is no failure, also on a lossy link", arguments: [0, 0.2], seeds)
    func oneWayStream(loss: Double, seed: UInt64) throws {
        let network = Network(seed: seed, loss: loss)
        try network.settle()
        network.stream(from: 1, to: 0, for: 300)
        #expect(!network.hasLeftAPath, "\(network.world.traceTail())")
    }

    @Test("An idle mesh sends no pings inside its tunnels", arguments: seeds)
    func idleMesh(seed: UInt64) throws {
        let network = Network(seed: seed)
        try network.settle()
        let pings = { (0..<3).map { network.world.status(of: $0)?.sentBytes["ping"] } }
        let before = pings()
        network.world.run(until: network.world.now + .seconds(1_800))
        #expect(pings() == before)
    }

    @Test(
        "The largest ledger entries cross a path that drops large datagrams",
        arguments: [1_100, 830, 815, 600], seeds)
    func smallPath(limit: Int, seed: UInt64) throws {
        let network = Network(seed: seed)
        network.world.network.setFilter(RouterFilter(sizeLimit: limit), of: 1)
        try network.settle()
        for writer in [0, 1] {
            network.world.write([UInt8](repeating: 7, count: 900), key: "large", on: writer)
        }
        let hasArrived = network.world.run(until: network.world.now + .seconds(60)) {
            $0.ledgersAgree
        }
        #expect(hasArrived, "\(network.world.traceTail())")
        #expect((network.peer(0, of: 1)?.path?.stream == nil) == (limit >= 820))
    }

    @Test(
        "A machine opens a stream for a hub whose large datagrams do not reach it", arguments: seeds
    )
    func narrowInOneDirection(seed: UInt64) throws {
        let network = Network(seed: seed)
        try network.settle()
        network.world.network.setFilter(RouterFilter(sizeLimit: 600, directions: [.inbound]), of: 1)
        network.world.write([UInt8](repeating: 7, count: 900), key: "large", on: 0)
        let hasArrived = network.world.run(until: network.world.now + .seconds(60)) {
            $0.ledgersAgree
        }
        #expect(hasArrived, "\(network.world.traceTail())")
    }

    @Test(
        "A hub serves and relays at the address that each machine contacts",
        arguments: [false, true], seeds)
    func secondAddress(isOnStandbyUplink: Bool, seed: UInt64) throws {
        let network = Network(seed: seed, nat: .symmetric)
        let world = network.world
        let second =
            isOnStandbyUplink
            ? world.network.addStandbyUplink(to: 0, behind: nil)
            : world.network.addFloatingAddress(to: 0)
        world.network.setPeers([second], of: 1)
        try network.settle()
        #expect(network.lostPings(from: 1, to: 0, for: 60) == [])
        #expect(network.lostPings(from: 1, to: 2, for: 60) == [])
        #expect(world.network.openStreams == 0, "\(world.traceTail())")
    }

    @Test("A standby uplink carries traffic only while the main one is down", arguments: seeds)
    func standbyUplink(seed: UInt64) throws {
        let network = Network(seed: seed)
        let world = network.world
        world.network.addStandbyUplink(to: 1, behind: .portRestricted)
        try network.settle()
        // The first contact may have used the standby uplink, if the hub started late.
        world.run(until: world.now + .seconds(60))
        for far in [0, 2] {
            let before = world.network.standbyBytes(of: 1)
            #expect(network.lostPings(from: 1, to: far, for: 60) == [])
            #expect(world.network.standbyBytes(of: 1) == before, "\(world.traceTail())")

            world.network.setMainUplink(of: 1, isDown: true)
            let lost = network.lostPings(from: 1, to: far, for: 300)
            #expect(lost.allSatisfy { $0 < 15 }, "to \(far) lost \(lost): \(world.traceTail())")
            #expect(network.peer(far, of: 1)?.endpoint?.usesStandbyUplink == true)

            world.network.setMainUplink(of: 1, isDown: false)
            #expect(network.lostPings(from: 1, to: far, for: 180).count <= 1)
        }
    }
}
