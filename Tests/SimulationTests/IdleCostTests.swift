import Foundation
import MeshBase
import Simulator
import Testing

/// Set `IDLE_MACHINES=200` to also test a larger mesh.
private let idleMeshes: [Int] = {
    let wish = ProcessInfo.processInfo.environment["IDLE_MACHINES"].flatMap { Int($0) }
    return [3, 10, 25] + [wish].compactMap { $0 }
}()

/// Measured after the paths from initial discovery have expired. The limits are 700 bytes per
/// second and node on average, and 1 kB for any node, including headers.
@Test("An idle mesh sends less than 700 bytes per second and node", arguments: idleMeshes)
func anIdleMeshIsQuiet(machines: Int) {
    let world = Simulation(options: SimulationOptions(seed: 1, machines: machines))
    world.run(until: world.now + .seconds(250))
    let cost = IdleCost(of: world, machines: machines, seconds: 150)
    #expect(cost.mean < 700, "bytes per second: \(cost)")
    #expect(cost.rates.allSatisfy { $0 < 1_000 }, "bytes per second: \(cost.rates)")
    print("measured: an idle mesh of \(machines), per node and second: \(cost)")
}

/// The timers of different peers should share wakeups, because each wakeup costs a few hundred
/// microseconds to check all deadlines.
@Test("An idle node wakes fewer than six times per second", arguments: [3, 11])
func anIdleMemberIsSeldomWoken(machines: Int) {
    let world = Simulation(options: SimulationOptions(seed: 1, machines: machines))
    world.run(until: world.now + .seconds(120))
    let before = world.wakes
    world.run(until: world.now + .seconds(60))
    let rates = zip(before, world.wakes).map { Double($1 - $0) / 60 }
    #expect(rates.allSatisfy { $0 < 6 }, "wake-ups per second: \(rates)")
    print("measured: \(machines) idle members, wake-ups per second: \(rates)")
}

/// Responses take 0.3 to 2 s. Late responses must not trigger more requests, which would keep the
/// machines slow.
@Test("High latency does not inflate the traffic of an idle mesh", arguments: [1, 2] as [UInt64])
func aMeshOfSlowMachinesIsQuiet(seed: UInt64) {
    var options = SimulationOptions(seed: seed, machines: 12)
    options.faults.delay = .milliseconds(150)...(.seconds(1))
    let world = Simulation(options: options)
    world.run(until: world.now + .seconds(100))
    let slow = IdleCost(of: world, machines: 12, seconds: 60)
    #expect(slow.mean < 1_000, "slow, bytes per second: \(slow)")
    world.heal()
    world.run(until: world.now + .seconds(20))
    let quick = IdleCost(of: world, machines: 12, seconds: 60)
    #expect(quick.mean < 1_000, "quick again, bytes per second: \(quick)")
    print("measured: an idle mesh of twelve slow machines, per node and second: \(slow)")
}

/// Measures the background traffic of a running simulation.
private struct IdleCost: CustomStringConvertible {
    /// Bytes per second for each machine, including Ethernet, IPv4 and UDP headers.
    private(set) var rates: [Double] = []
    /// Bytes per second and machine for each message kind, without headers.
    private var kinds: [String: Double] = [:]

    private static let headers = 14 + 20 + 8

    init(of world: Simulation, machines: Int, seconds: Int) {
        let traffic = world.traffic
        let said = (0..<machines).map { world.status(of: $0)?.sentBytes ?? [:] }
        world.run(until: world.now + .seconds(seconds))
        for (former, present) in zip(traffic, world.traffic) {
            let bytes = present.bytes - former.bytes
            let headers = (present.datagrams - former.datagrams) * Self.headers
            rates.append(Double(bytes + headers) / Double(seconds))
        }
        for index in 0..<machines {
            for (kind, bytes) in world.status(of: index)?.sentBytes ?? [:] {
                let more = Double(bytes - (said[index][kind] ?? 0))
                kinds[kind, default: 0] += more / Double(seconds * machines)
            }
        }
    }

    var mean: Double { rates.reduce(0, +) / Double(rates.count) }

    var description: String {
        let parts = kinds.sorted { ($1.value, $0.key) < ($0.value, $1.key) }
            .filter { $0.value >= 1 }.map { "\($0.key) \(Int($0.value))" }
        return "\(Int(mean)), at most \(Int(rates.max() ?? 0)): \(parts.joined(separator: ", "))"
    }
}

/// The machines start together and process datagrams so slowly that discovery overloads them.
/// Retries must not sustain the overload.
@Test("A mesh that is overloaded at startup recovers by itself")
func aMeshOfBusyMachinesComesToRest() {
    var options = SimulationOptions(seed: 1, machines: 25)
    options.serviceTime = .milliseconds(20)
    let world = Simulation(options: options)
    let begin = world.now
    let met = world.run(until: begin + .seconds(120)) { $0.isFullyConnected }
    #expect(met, "\(world.traceTail(20))")
    print("measured: 25 busy machines have met after \((world.now - begin).inSeconds) s")
    world.run(until: world.now + .seconds(60))
    let cost = IdleCost(of: world, machines: 25, seconds: 30)
    #expect(cost.mean < 1_000, "bytes per second: \(cost)")
    print("measured: a mesh of 25 busy machines, per node and second: \(cost)")
}
