import Kademlia
import MeshBase
import NetAddress
import SimulatedDHT

/// Connects the machines to a public DHT.
extension SimulatedNetwork {
    private static let dhtDelay: ClosedRange<Duration> = .milliseconds(20)...(.milliseconds(120))

    func startPublicDHT() {
        publicDHT =
            switch simulation.options.seed % 3 {
            case 0: LargeDHT(.fewValidIDs)
            case 1: LargeDHT(.someValidIDs)
            default: LargeDHT(.manyValidIDs)
            }
    }

    /// Sends a query to a machine's public address, from a DHT node that it has never contacted.
    package func sendUnsolicitedDHTQuery(to index: Int) {
        let query = KRPCQuery(sender: KademliaID(hashing: [1]), method: .ping)
        transmit(
            KRPCMessage(transaction: [1], body: .query(query)).encoded,
            fromInternet: SocketAddress(ip: .v4(0x3F01_0001), port: LargeDHT.router.port),
            to: SocketAddress(ip: machines[index].outerAddress, port: machines[index].address.port))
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

    /// Passes a datagram that has left a site to a DHT node, and returns its response.
    func transmit(
        _ bytes: [UInt8], from source: SocketAddress, toDHTNode target: SocketAddress,
        through uplink: SimulatedUplink
    ) {
        guard !simulation.chance(uplink.loss) else { return }
        simulation.after(simulation.random.duration(in: Self.dhtDelay) + uplink.delay) { world in
            guard
                let response = world.network.publicDHT?.respond(
                    to: bytes, from: source, at: target, now: world.now)
            else { return }
            world.network.transmit(response, fromInternet: target, to: source)
        }
    }
}
