import Foundation
import MeshBase
import NetAddress
import PathDiscovery
import Prerequisites
import Simulator
import Testing

/// The seeds of the NAT tests. Set `NAT_SEEDS=300` for a longer run.
private let natSeeds: Range<UInt64> = {
    let count = ProcessInfo.processInfo.environment["NAT_SEEDS"].flatMap { UInt64($0) }
    return 21..<(21 + (count ?? 3))
}()

/// Every member knows one public member. A direct path is impossible only between a symmetric NAT
/// and a NAT that filters by port, unless sequential ports are predicted.
@Test(
    "Members behind every NAT type connect, directly where possible", .needsReleaseBuild,
    arguments: [0.0, 0.05],
    natSeeds)
func membersConnectBehindEveryNATType(loss: Double, seed: UInt64) {
    var options = SimulationOptions(seed: seed, machines: 9)
    options.usesLocalDiscovery = false
    options.nats = [
        nil, .fullCone, .addressRestricted, .portRestricted, .portRestricted, .symmetric, .firewall,
        .doubleNAT, .symmetricSequential,
    ]
    options.faults.loss = loss
    options.faults.delay = .milliseconds(10)...(.milliseconds(40))
    let world = Simulation(options: options)
    let met = world.run(until: world.now + .seconds(60)) { $0.isFullyConnected && $0.ledgersAgree }
    #expect(met, "\(world.traceTail())")
    let isSettled = world.run(until: world.now + .seconds(180)) { world in
        options.nats.indices.allSatisfy { near in
            options.nats.indices.allSatisfy { far in
                near == far || canBeDirect(options.nats[near], options.nats[far]) != true
                    || isDirect(world, from: near, to: far)
            }
        }
    }
    #expect(isSettled, "\(world.traceTail())")
    for near in options.nats.indices {
        for far in options.nats.indices where near != far {
            guard let isPossible = canBeDirect(options.nats[near], options.nats[far]) else {
                continue
            }
            #expect(
                isDirect(world, from: near, to: far) == isPossible,
                "\(near) to \(far): \(String(describing: options.nats[near])) and others")
        }
    }
    print(
        "measured: nine members behind NATs, loss \(loss), seed \(seed), are direct after \(world.now)"
    )
}

/// Returns `nil` if it depends on chance.
private func canBeDirect(_ first: SimulatedNAT?, _ second: SimulatedNAT?) -> Bool? {
    let moving: Set<SimulatedNAT?> = [.symmetric, .symmetricSequential]
    let filtering: Set<SimulatedNAT?> = [.portRestricted, .firewall, .doubleNAT]
    let both = [first, second]
    guard both.contains(where: moving.contains) else { return true }
    guard both.contains(where: filtering.contains) || both.allSatisfy(moving.contains) else {
        return true
    }
    return both.contains(.symmetricSequential) ? nil : false
}

/// One NAT allocates ports sequentially, and the other filters by port. A prediction can miss if a
/// concurrent flow takes the port.
@Test(
    "Port prediction gives a direct path through a sequential symmetric NAT",
    .needsReleaseBuild, arguments: [SimulatedNAT.portRestricted, .firewall, .doubleNAT])
func portPredictionCrossesSequentialNAT(filter: SimulatedNAT) {
    var missed: [UInt64] = []
    for seed in 1...40 as ClosedRange<UInt64> {
        var options = SimulationOptions(seed: seed, machines: 4)
        options.usesLocalDiscovery = false
        options.nats = [nil, nil, filter, .symmetricSequential]
        options.faults.delay = .milliseconds(10)...(.milliseconds(40))
        let world = Simulation(options: options)
        let isDone = world.run(until: world.now + .seconds(60)) {
            isDirect($0, from: 2, to: 3) && isDirect($0, from: 3, to: 2)
        }
        if !isDone { missed.append(seed) }
    }
    print("measured: ports that count up, \(filter): not direct in 60 s \(missed) of 40")
    #expect(missed.count <= 3, "\(missed)")
}

private func isDirect(_ world: Simulation, from near: Int, to far: Int) -> Bool {
    guard let status = world.status(of: near), let other = world.nodeID(of: far),
        let endpoint = status.peers.first(where: { $0.id == other })?.endpoint
    else { return false }
    return !endpoint.isRelayed
}

/// The routers create a conntrack entry for packets that arrive before the local node has sent. The
/// first attempt still succeeds, because both nodes open their mappings before either probes.
@Test(
    "Hole punching succeeds at once through routers that accept inbound packets", .needsReleaseBuild
)
func holePunchingCrossesPermissiveRouters() {
    var times: [Duration] = []
    for seed in 1...60 as ClosedRange<UInt64> {
        var options = SimulationOptions(seed: seed, machines: 3)
        options.usesLocalDiscovery = false
        options.startSpread = .milliseconds(10)
        options.nats = [nil, .portRestricted, .portRestricted]
        options.routersAcceptInput = true
        options.faults.delay = .milliseconds(20)...(.milliseconds(60))
        let world = Simulation(options: options)
        let begin = world.now
        world.run(until: begin + .seconds(60)) {
            isDirect($0, from: 1, to: 2) && isDirect($0, from: 2, to: 1)
        }
        times.append(world.now - begin)
    }
    times.sort()
    print("measured: routers that accept input, direct after \(times[30]), worst \(times[59])")
    // A failed attempt alone takes eight seconds.
    #expect(times[59] < .seconds(5), "\(times.suffix(10))")
}

/// The NAT mappings may have expired, so a relay carries the first packets.
@Test(
    "Members behind NATs reach each other within seconds after 30 idle minutes",
    .needsReleaseBuild, arguments: [1, 2, 3] as [UInt64]) func membersBehindNATsReconnectAfterIdle(
        seed: UInt64
    )
{
    var options = SimulationOptions(seed: seed, machines: 14)
    options.usesLocalDiscovery = false
    options.nats = [nil] + (1..<14).map { $0.isMultiple(of: 4) ? .symmetric : .portRestricted }
    options.faults.delay = .milliseconds(10)...(.milliseconds(40))
    let world = Simulation(options: options)
    let met = world.run(until: world.now + .seconds(60)) { $0.isFullyConnected }
    #expect(met, "\(world.traceTail())")
    world.run(until: world.now + .seconds(1_800))
    for near in 1..<7 {
        let far = near + 7
        guard let other = world.nodeID(of: far) else { continue }
        let pongs = world.pongs(of: near)
        let begin = world.now
        for second in 0..<5 as Range<UInt32> where world.pongs(of: near) == pongs {
            world.inject(.command(.ping(id: UInt32(near) << 8 | second, other)), into: near)
            world.run(until: world.now + .seconds(1)) { $0.pongs(of: near) > pongs }
        }
        #expect(world.pongs(of: near) > pongs, "\(near) to \(far): \(world.now - begin)")
    }
}

/// With the option on, the nodes make at most two attempts within the budget. With it off, they
/// stay relayed and send no probes.
@Test("Birthday punching crosses a symmetric NAT only if it is enabled", .needsReleaseBuild)
func birthdayPunchingCrossesSymmetricNAT() {
    var direct = 0
    var missed: [UInt64] = []
    for seed in 1...24 as ClosedRange<UInt64> {
        let world = hardPair(seed, guessesPorts: true)
        if world.run(
            until: world.now + .seconds(120),
            isDone: { isDirect($0, from: 2, to: 3) && isDirect($0, from: 3, to: 2) })
        {
            direct += 1
        } else {
            missed.append(seed)
        }
        // Only the coordination messages are counted, not the 512 probes.
        let said = world.status(of: 2)?.sentBytes["birthday"] ?? 0
        #expect(said > 0 && said < 1_000, "\(said) bytes of agreement")
    }
    print("measured: \(direct) of 24 hard pairs became direct by many ports, not \(missed)")
    #expect(direct >= 21)

    let world = hardPair(1, guessesPorts: false)
    world.run(until: world.now + .seconds(60))
    #expect(!isDirect(world, from: 2, to: 3))
    #expect(world.status(of: 2)?.sentBytes["birthday"] == nil)
}

/// Returns a connected mesh of two public members and two members with incompatible NATs.
private func hardPair(_ seed: UInt64, guessesPorts: Bool) -> Simulation {
    var options = SimulationOptions(seed: seed, machines: 4)
    options.usesLocalDiscovery = false
    options.nats = [nil, nil, .portRestricted, .symmetric]
    options.guessesPorts = guessesPorts
    options.faults.delay = .milliseconds(10)...(.milliseconds(40))
    let world = Simulation(options: options)
    world.run(until: world.now + .seconds(30)) { $0.isFullyConnected }
    return world
}
