import MeshBase
import PathDiscovery
import Prerequisites
import Simulator
import Testing

/// Two members behind port-restricted NATs, and a public member that both know. Loss also applies
/// to both legs of a relayed path.
private func worldOfThree(
    _ seed: UInt64, loss: Double = 0.2, routersAcceptInput: Bool = false
) -> Simulation {
    var options = SimulationOptions(seed: seed, machines: 3)
    options.usesLocalDiscovery = false
    options.nats = [nil, .portRestricted, .portRestricted]
    options.routersAcceptInput = routersAcceptInput
    options.faults.loss = loss
    options.faults.delay = .milliseconds(1)...(.milliseconds(3))
    return Simulation(options: options)
}

/// Measures the time to a direct path over many seeds. A lost probe must cost tenths of a second,
/// not a backoff interval.
@Test(
    "A direct path is found within 10 s at 20% packet loss", .needsReleaseBuild,
    arguments: [false, true])
func findsDirectPathUnderLoss(routersAcceptInput: Bool) {
    var times: [Duration] = []
    for seed in 1...200 as ClosedRange<UInt64> {
        let world = worldOfThree(seed, routersAcceptInput: routersAcceptInput)
        world.run(until: world.now + .seconds(60)) { $0.isFullyConnected }
        let begin = world.now
        var reached: Set<Int> = []
        world.run(until: begin + .seconds(120)) { world in
            for (near, far) in [(1, 2), (2, 1)] where world.isDirect(from: near, to: far) {
                reached.insert(near)
            }
            return reached.count == 2
        }
        times.append(world.now - begin)
    }
    times.sort()
    print(
        "measured: direct at a fifth lost (\(routersAcceptInput)), median \(times[100]), p99 \(times[197])"
    )
    #expect(times[197] < .seconds(10), "the slowest: \(times.suffix(8))")
}

/// The relayed path loses more packets than the direct one.
@Test("A direct path with 20% loss is preferred to a relay", .needsReleaseBuild)
func prefersLossyDirectPathToRelay() {
    var direct = 0
    var samples = 0
    for seed in 1...20 as ClosedRange<UInt64> {
        let world = worldOfThree(seed)
        world.run(until: world.now + .seconds(60)) { $0.isFullyConnected }
        for second in 0..<120 {
            if second % 2 == 0, let other = world.nodeID(of: 2) {
                world.inject(.command(.ping(id: UInt32(second), other)), into: 1)
            }
            world.run(until: world.now + .seconds(1))
            guard second >= 30 else { continue }
            samples += 1
            if world.isDirect(from: 1, to: 2) { direct += 1 }
        }
    }
    print("measured: direct in \(direct) of \(samples) seconds at a fifth lost")
    #expect(direct * 20 > samples * 19)
}

/// Traffic uses the relay during the outage, however long it lasts.
@Test(
    "A direct path is restored within 15 s after an outage ends",
    .needsReleaseBuild, arguments: [2, 8, 12, 25, 60, 200, 900]) func directPathRecoversAfterOutage(
        seconds: Int
    )
{
    for seed in 1...10 as ClosedRange<UInt64> {
        let world = worldOfThree(seed, loss: 0.01)
        let bothDirect: (Simulation) -> Bool = {
            $0.isDirect(from: 1, to: 2) && $0.isDirect(from: 2, to: 1)
        }
        let becameDirect = world.run(until: world.now + .seconds(60), isDone: bothDirect)
        #expect(becameDirect)
        world.separate([1, 2])
        world.run(until: world.now + .seconds(seconds))
        if seconds >= 60 { #expect(!bothDirect(world)) }
        world.rejoin()
        let begin = world.now
        let isBack = world.run(until: world.now + .seconds(60), isDone: bothDirect)
        #expect(isBack && world.now - begin < .seconds(15), "seed \(seed): \(world.now - begin)")
    }
}

/// The router restarts, with its old address or a new one, and traffic resumes after a pause.
@Test(
    "A direct path is restored within 15 s after a NAT router restarts", .needsReleaseBuild,
    arguments: [false, true],
    [false, true]) func directPathRecoversAfterRouterRestart(
        renumbering: Bool, routersAcceptInput: Bool
    ) throws
{
    var times: [Duration] = []
    for seed in 1...12 as ClosedRange<UInt64> {
        let world = worldOfThree(seed, loss: 0.01, routersAcceptInput: routersAcceptInput)
        var beat: UInt32 = 0
        let bothDirect: (Simulation) -> Bool = {
            $0.isDirect(from: 1, to: 2) && $0.isDirect(from: 2, to: 1)
        }
        // Both ends ping continuously.
        func run(for seconds: Int, until isDone: (Simulation) -> Bool) -> Bool {
            for _ in 0..<(seconds * 2) {
                beat += 1
                for (near, far) in [(1, 2), (2, 1)] {
                    guard let other = world.nodeID(of: far) else { continue }
                    world.inject(.command(.ping(id: beat * 2 + UInt32(near), other)), into: near)
                }
                if world.run(until: world.now + .milliseconds(500), isDone: isDone) {
                    return true
                }
            }
            return false
        }
        let becameDirect = run(for: 60, until: bothDirect)
        #expect(becameDirect)
        world.rebootRouter(of: 1, renumbering: renumbering)
        // Wait until the nodes detect the broken path.
        var isBroken = !bothDirect(world)
        while !isBroken, world.now < BootInstant(nanoseconds: 200_000_000_000) {
            isBroken = world.run(until: world.now + .milliseconds(100)) { !bothDirect($0) }
        }
        let begin = world.now
        _ = run(for: 60, until: bothDirect)
        if isBroken { times.append(world.now - begin) }
        // The nodes may never report the break, so only replies prove that the path works.
        let before = (world.pongs(of: 1), world.pongs(of: 2))
        let hasReplies = run(for: 15) {
            bothDirect($0) && $0.pongs(of: 1) > before.0 && $0.pongs(of: 2) > before.1
        }
        #expect(hasReplies && world.now - begin < .seconds(15), "seed \(seed)")
    }
    // A strict router that keeps its address restores the mapping before the nodes notice.
    guard renumbering || routersAcceptInput else { return }
    try #require(times.count >= 4, "too few runs broke the path: \(times)")
    let median = times.sorted()[times.count / 2]
    print(
        "measured: router restart (\(renumbering), \(routersAcceptInput)), median \(median) of \(times.count) breaks"
    )
    // A node must punch back on request even if its own path looks healthy. Otherwise recovery
    // takes a second longer.
    #expect(median < .seconds(1), "\(times)")
}

/// Both ends ping ten times a second when the router restarts.
@Test(
    "Traffic resumes within 2 s of a router restart, or 8 s without a relay",
    .needsReleaseBuild, arguments: [false, true], [2, 3]) func trafficResumesAfterRouterRestart(
        renumbering: Bool, machines: Int
    )
{
    var times: [Duration] = []
    for seed in 1...40 as ClosedRange<UInt64> {
        var options = SimulationOptions(seed: seed, machines: machines)
        options.usesLocalDiscovery = false
        options.nats = [nil, .portRestricted, .portRestricted]
        options.faults.loss = 0.01
        options.faults.delay = .milliseconds(10)...(.milliseconds(30))
        let world = Simulation(options: options)
        let pair = [machines - 2, machines - 1]
        var beat: UInt32 = 0
        func talk(until end: BootInstant, isDone: (Simulation) -> Bool) {
            while world.now < end, !isDone(world) {
                beat += 1
                for (near, far) in [(pair[0], pair[1]), (pair[1], pair[0])] {
                    guard let other = world.nodeID(of: far) else { continue }
                    world.inject(
                        .command(.ping(id: beat * 2 + UInt32(near == pair[0] ? 0 : 1), other)),
                        into: near)
                }
                world.run(until: world.now + .milliseconds(100))
            }
        }
        talk(until: world.now + .seconds(60)) {
            $0.isDirect(from: pair[0], to: pair[1]) && $0.isDirect(from: pair[1], to: pair[0])
        }
        talk(until: world.now + .seconds(5)) { _ in false }
        world.rebootRouter(of: pair[1], renumbering: renumbering)
        let begin = world.now
        // Let the packets in flight arrive.
        world.run(until: world.now + .milliseconds(60))
        let before = pair.map { world.pongs(of: $0) }
        talk(until: world.now + .seconds(30)) { world in
            zip(pair, before).allSatisfy { world.pongs(of: $0) > $1 }
        }
        times.append(world.now - begin)
    }
    times.sort()
    print(
        "measured: router restart (\(renumbering)), \(machines) machines, traffic after \(times[20]), worst \(times[39])"
    )
    #expect(times[39] < .seconds(machines == 2 ? 8 : 2), "\(times.suffix(5))")
}

extension Simulation {
    /// Whether `near` sends to `far` without any relay.
    func isDirect(from near: Int, to far: Int) -> Bool {
        guard let peers = status(of: near)?.peers,
            let other = nodeID(of: far),
            let path = peers.first(where: { $0.id == other })?.path
        else { return false }
        return path.relay == nil && path.address != nil && path.paths.contains { $0.isUsable }
    }
}
