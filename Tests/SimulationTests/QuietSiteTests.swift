import Membership
import MeshBase
import MeshNode
import Prerequisites
import Simulator
import Testing

@Suite("A site behind an uplink", .needsReleaseBuild)
struct QuietSiteTests {
    private let hub = 0
    private let laptop = 1
    private let servers = [2, 3, 4]
    private let site = 2

    /// A public hub, a laptop behind a NAT, and three servers behind another.
    private func deploy(isMetered: Bool, laptopNAT: SimulatedNAT = .portRestricted) throws
        -> Simulation
    {
        let machines =
            [
                Deployment.Machine(hub, role: .none, [.hub]),
                Deployment.Machine(laptop, site: 1, role: .none),
            ] + servers.map { Deployment.Machine($0, site: site, isMetered ? [.metered] : []) }
        let sites = [nil, laptopNAT, .portRestricted].map { Deployment.Site(nat: $0, latency: 20) }
        let run = DeploymentRun(
            Deployment(seed: 1, token: .counted, sites: sites, machines: machines), through: .boot)
        try #require(run.failure == nil, "\(run.report)")
        run.simulation.run(until: run.simulation.now + .seconds(300))
        return run.simulation
    }

    private func megabytesPerDay(_ world: Simulation, _ condition: String) -> Double {
        let before = world.uplinkBytes(ofSite: site)
        world.run(until: world.now + .seconds(600))
        let amount = Double(world.uplinkBytes(ofSite: site) - before) * 144 / 1_000_000
        print("measured: \(condition), the site uses \(amount) MB a day")
        return amount
    }

    private func reaches(_ target: Int, from source: Int, in world: Simulation) throws -> Bool {
        let pongs = world.pongs(of: source)
        world.inject(.command(.ping(id: 1, try #require(world.nodeID(of: target)))), into: source)
        return world.run(until: world.now + .seconds(5)) { $0.pongs(of: source) > pongs }
    }

    /// The laptop pings four times a second, for at most 30 s.
    private func responseTime(of target: Int, in world: Simulation) throws -> Duration {
        let (start, pongs) = (world.now, world.pongs(of: laptop))
        let node = try #require(world.nodeID(of: target))
        for id in UInt32(1)...120 where world.pongs(of: laptop) == pongs {
            world.inject(.command(.ping(id: id, node)), into: laptop)
            world.run(until: world.now + .milliseconds(250)) { $0.pongs(of: laptop) > pongs }
        }
        return world.now - start
    }

    private func state(of target: Int, on observer: Int, in world: Simulation) -> MemberState? {
        world.nodeID(of: target).flatMap { world.node(of: observer)?.members[$0]?.state }
    }

    @Test(
        "An idle site keeps its budget, also after the laptop and a server have failed",
        arguments: [(true, 10.0), (false, 30.0)])
    func budget(isMetered: Bool, limit: Double) throws {
        let world = try deploy(isMetered: isMetered)
        let online = megabytesPerDay(world, "metered: \(isMetered)")
        #expect(online < limit)
        for machine in [laptop, servers[2]] {
            world.crash(machine, downTime: .seconds(86_400))
            world.run(until: world.now + .seconds(120))
            let amount = megabytesPerDay(world, "metered: \(isMetered), without n\(machine)")
            #expect(amount < (isMetered ? limit : online))
        }
    }

    enum Event: CaseIterable, Sendable {
        case mappingsLost, addressChanged, hubCrashed, hubRestarted
    }

    @Test(
        "A laptop reaches an idle site within 5 s of a change at the site's NAT or at the hub",
        arguments: [true, false], [SimulatedNAT.portRestricted, .symmetric])
    func reachable(isMetered: Bool, laptopNAT: SimulatedNAT) throws {
        let world = try deploy(isMetered: isMetered, laptopNAT: laptopNAT)
        for event in Event.allCases {
            for server in servers {
                // Sessions and channels expire, and each turn starts at another point between keepalives.
                world.run(until: world.now + .milliseconds(300_700))
                switch event {
                case .mappingsLost: world.rebootRouter(of: server, renumbering: false)
                case .addressChanged: world.rebootRouter(of: server, renumbering: true)
                case .hubCrashed: world.crash(hub, downTime: .milliseconds(100))
                case .hubRestarted: world.shutDown(hub, downTime: .milliseconds(100))
                }
                let time = try responseTime(of: server, in: world)
                #expect(time < .seconds(5), "\(event), n\(server)")
            }
        }
    }

    @Test("A short exchange with a metered site starts no hole punching")
    func shortExchange() throws {
        let world = try deploy(isMetered: true, laptopNAT: .symmetric)
        let before = world.uplinkBytes(ofSite: site)
        #expect(try reaches(servers[0], from: laptop, in: world))
        world.run(until: world.now + .seconds(120))
        #expect(world.uplinkBytes(ofSite: site) - before < 30_000)
    }

    @Test("A metered site backs off while its only relay is down, and then finds the relay again")
    func relayFails() throws {
        let world = try deploy(isMetered: true)
        world.crash(hub, downTime: .seconds(1_500))
        world.run(until: world.now + .seconds(840))
        #expect(megabytesPerDay(world, "without the hub") < 20)
        world.run(until: world.now + .seconds(120))
        #expect(try reaches(servers[0], from: laptop, in: world))
    }

    @Test("The servers of a metered site detect each other's failure within 10 s")
    func failover() throws {
        let world = try deploy(isMetered: true)
        let failed = try #require(world.nodeID(of: servers[2]))
        #expect(world.node(of: servers[0])?.machines.facts(of: failed).homeRelay != nil)
        world.crash(servers[2], downTime: .seconds(86_400))
        world.run(until: world.now + .seconds(10))
        #expect(world.node(of: servers[0])?.members[failed]?.isConnected == false)
    }

    @Test(
        "A site finds a member within 30 s of the end of a long outage", arguments: [true, false])
    func memberReturns(isMetered: Bool) throws {
        let world = try deploy(isMetered: isMetered)
        let hubID = try world.id(of: hub)
        let hubAddress = try #require(world.node(of: laptop)?.members[hubID]?.endpoint)
        world.split([laptop])
        // The daemon looks up its configured peers at this interval.
        for _ in 0..<25 {
            world.run(until: world.now + PeerLookupTiming.interval)
            world.inject(.candidates([hubAddress]), into: laptop)
        }
        world.run(until: world.now + .seconds(15))
        #expect(state(of: laptop, on: servers[0], in: world) == .dead)
        world.rejoin()
        world.run(until: world.now + .seconds(30))
        #expect(state(of: laptop, on: servers[0], in: world) == .alive, "\(world.traceTail(40))")
        #expect(try reaches(laptop, from: servers[0], in: world))
    }
}
