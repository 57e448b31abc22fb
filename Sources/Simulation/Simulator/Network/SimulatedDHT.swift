import Kademlia
import MeshBase
import NetAddress

/// A node of the public DHT that belongs to no mesh.
final class SimulatedDHTNode {
    let address: SocketAddress
    /// `nil` while the node is offline.
    var node: DHTNode?
    var wakeAt: BootInstant?

    init(number: Int) {
        address = SocketAddress(ip: .v4(0x2E00_0002 + UInt32(number + 1) << 8), port: 6_881)
    }
}

/// Simulates the public DHT, whose nodes come and go.
extension SimulatedNetwork {
    /// The first node is the bootstrap router, and stays online.
    private static let dhtNodeCount: Int = 24
    private static let dhtDelay: ClosedRange<Duration> = .milliseconds(10)...(.milliseconds(60))
    /// Each node is replaced about once an hour.
    private static let churnInterval: Duration = .seconds(150)
    private static let dhtDownTime: Duration = .seconds(600)

    func startPublicDHT() {
        dhtNodes = (0..<Self.dhtNodeCount).map(SimulatedDHTNode.init)
        for peer in dhtNodes { start(peer) }
        simulation.after(Self.churnInterval) { $0.network.replaceDHTNode() }
    }

    private func start(_ peer: SimulatedDHTNode) {
        var node = DHTNode(
            configuration: DHTConfiguration(rules: .world, families: [.ipv4]), at: now,
            random: &simulation.random)
        node.setLocalAddresses([peer.address.ip], at: now)
        let others = dhtNodes.map(\.address).filter { $0 != peer.address }
        node.addBootstrap(others.shuffled(using: &simulation.random), areRouters: false, at: now)
        peer.node = node
        carryOut([], of: peer)
    }

    private func replaceDHTNode() {
        simulation.after(Self.churnInterval) { $0.network.replaceDHTNode() }
        let online = dhtNodes.dropFirst().filter { $0.node != nil }
        guard let peer = online.randomElement(using: &simulation.random) else { return }
        peer.node = nil
        simulation.after(Self.dhtDownTime) { $0.network.start(peer) }
    }

    /// The bytes that a site has exchanged with the public DHT.
    package func dhtBytes(ofSite site: Int) -> Int {
        machines.filter { $0.site == site }.reduce(0) { $0 + $1.traffic.dhtBytes }
    }

    /// Gives every site's uplink a one-way delay and a loss of 0...1.
    package func setUplinks(delay: Duration, loss: Double) {
        for machine in machines {
            uplinks[machine.site] = SimulatedUplink(delay: delay, loss: loss)
        }
    }

    func dhtNode(at address: SocketAddress) -> SimulatedDHTNode? {
        dhtNodes.first { $0.address == address }
    }

    /// Sends a datagram that has left a site, or another DHT node.
    func transmit(
        _ bytes: [UInt8], from source: SocketAddress, to peer: SimulatedDHTNode,
        through uplink: SimulatedUplink = SimulatedUplink()
    ) {
        guard !simulation.chance(uplink.loss) else { return }
        simulation.after(simulation.random.duration(in: Self.dhtDelay) + uplink.delay) { world in
            var actions: [DHTAction] = []
            withCoreContext(at: world.network.dhtTime, random: &world.random, into: &actions) {
                peer.node?.receive(bytes, from: source, &$0)
            }
            world.network.carryOut(actions, of: peer)
        }
    }

    /// A DHT node reads only the boot clock.
    private var dhtTime: Now { Now(boot: now, wall: WallTime(seconds: 0)) }

    private func carryOut(_ actions: [DHTAction], of peer: SimulatedDHTNode) {
        for case .send(let bytes, let target, _) in actions {
            if let other = dhtNode(at: target) {
                transmit(bytes, from: peer.address, to: other)
            } else {
                transmit(bytes, fromInternet: peer.address, to: target)
            }
        }
        guard let deadline = peer.node?.deadline,
            peer.wakeAt.map({ deadline < $0 || $0 <= now }) ?? true
        else { return }
        let time = max(deadline, now + .microseconds(1))
        peer.wakeAt = time
        simulation.after(time - now) { world in
            guard peer.wakeAt == time else { return }
            var actions: [DHTAction] = []
            withCoreContext(at: world.network.dhtTime, random: &world.random, into: &actions) {
                peer.node?.timeout(&$0)
            }
            world.network.carryOut(actions, of: peer)
        }
    }
}
