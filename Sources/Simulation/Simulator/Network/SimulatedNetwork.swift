import DNS
import MeshBase
import MeshNode
import NetAddress
import PathDiscovery
import SimulatedDHT

/// One direction between two sites.
struct SiteLink: Hashable {
    var source: Int
    var destination: Int
}

/// What a site's connection to the Internet adds to each packet.
struct SimulatedUplink {
    var delay = Duration.zero
    /// 0...1.
    var loss = 0.0
}

/// The virtual network: loss, delay and address translation.
package final class SimulatedNetwork: SimulationPart {
    unowned let simulation: Simulation
    var publicDHT: LargeDHT?
    /// The machines on one side of the current partition.
    var partition: Set<Int> = []
    /// Machines that cannot reach each other, but can reach all others.
    var separated: Set<Int> = []
    /// The directions between sites in which all packets are lost.
    var cuts: Set<SiteLink> = []
    /// The sites whose uplinks are down.
    package var offlineSites: Set<Int> = []
    /// By site. Traffic between two sites passes the uplinks of both.
    var uplinks: [Int: SimulatedUplink] = [:]
    /// The machines whose networks block UDP.
    var withoutUDP: Set<Int> = []
    /// The sender and receiver pairs whose first handshake initiation has been dropped.
    var initiationsLost: Set<[Int]> = []

    init(in simulation: Simulation) { self.simulation = simulation }

    /// Whether packets from the first machine to the second are dropped.
    func isCut(_ first: Int, _ second: Int) -> Bool {
        partition.contains(first) != partition.contains(second)
            || separated.contains(first) && separated.contains(second)
            || machines[first].site != machines[second].site
                && !offlineSites.isDisjoint(with: [machines[first].site, machines[second].site])
            || cuts.contains(
                SiteLink(source: machines[first].site, destination: machines[second].site))
    }

    /// Drops the packets between exactly these pairs of sites.
    package func cutSites(_ pairs: [(Int, Int)]) {
        cuts = Set(
            pairs.flatMap {
                [SiteLink(source: $0, destination: $1), SiteLink(source: $1, destination: $0)]
            })
    }

    /// Returns the combined uplinks between two machines.
    func uplink(from sender: SimulatedMachine, to receiver: SimulatedMachine) -> SimulatedUplink {
        guard sender.site != receiver.site, let near = uplinks[sender.site],
            let far = uplinks[receiver.site]
        else { return SimulatedUplink() }
        return SimulatedUplink(delay: near.delay + far.delay, loss: near.loss + far.loss)
    }

    private func isLost(from sender: SimulatedMachine, to receiver: SimulatedMachine) -> Bool {
        let isBlocked = withoutUDP.contains(sender.index) || withoutUDP.contains(receiver.index)
        return isCut(sender.index, receiver.index) || isBlocked && sender.site != receiver.site
            || simulation.chance(simulation.faults.loss + uplink(from: sender, to: receiver).loss)
    }

    /// - Parameters:
    ///   - extraPort: The source port, if the datagram is sent from an extra socket.
    ///   - arrives: If `false`, the datagram opens the sender's NAT mapping and is then dropped.
    func transmit(
        _ bytes: [UInt8], from sender: SimulatedMachine, to target: SocketAddress,
        extraPort: UInt16? = nil, arrives: Bool = true
    ) {
        if target.isVirtual {
            guard let flow = sender.extraSockets.flows[target] else {
                sendInStream(bytes, from: sender, by: target)
                return
            }
            transmit(bytes, from: sender, to: flow.remote, extraPort: flow.port)
            return
        }
        sender.traffic.count(bytes, kind: bytes.first ?? 0)
        sender.traffic.bytesByDestination[target.ip, default: 0] += bytes.count
        guard let near = sender.link(for: target) else { return }
        var source = SocketAddress(ip: near.end.ip, port: extraPort ?? sender.address.port)
        var destination = target.routed
        var site = sender.site
        if !sender.isOnLink(target.ip) {
            source = translate(source, leaving: near.gateway, to: destination)
            sender.traffic.countOnUplink(bytes)
            // A lost datagram has passed the sender's NAT, but never reaches the receiver's.
            guard passes(bytes, .outbound, near, of: sender), arrives else { return }
            if publicDHT?.contains(destination) == true {
                guard isOnline(sender) else { return }
                sender.traffic.dhtBytes += bytes.count + SimulatedTraffic.headerSize
                return transmit(
                    bytes, from: source, toDHTNode: destination,
                    through: uplinks[site] ?? SimulatedUplink())
            }
            guard let (far, link) = link(at: target.ip, seenFrom: sender), far.site != site,
                !isLost(from: sender, to: far)
            else { return }
            far.traffic.countOnUplink(bytes)
            guard passes(bytes, .inbound, link, of: far),
                let inner = translate(destination, entering: link.gateway, from: source)
            else { return }
            (destination, site) = (inner, far.site)
        }
        guard
            let receiver = machines.first(where: { machine in
                machine.site == site
                    && (machine.address.ip == destination.ip
                        || machine.extraLinks.contains { $0.end.ip == destination.ip })
            }),
            site == sender.site
                ? !isLost(from: sender, to: receiver) : !isCut(sender.index, receiver.index),
            !isLostInitiation(bytes, from: sender.index, to: receiver.index)
        else { return }
        if let link = receiver.extraLinks.first(where: { $0.end.ip == destination.ip }) {
            source = receiver.path(from: source, on: link)
        }
        let port = destination.port
        let copies = simulation.chance(simulation.faults.duplication) ? 2 : 1
        for _ in 0..<copies {
            let delay =
                simulation.random.duration(in: simulation.faults.delay)
                + uplink(from: sender, to: receiver).delay
            if port == receiver.address.port {
                simulation.after(delay) { [source] in $0.arrived(bytes, at: receiver, from: source)
                }
            } else {
                simulation.after(delay) { [source] in
                    $0.network.receive(bytes, at: receiver, extraPort: port, from: source.routed)
                }
            }
        }
    }

    /// Whether a machine exchanges UDP datagrams with hosts outside the mesh.
    private func isOnline(_ machine: SimulatedMachine) -> Bool {
        !withoutUDP.contains(machine.index) && !offlineSites.contains(machine.site)
    }

    /// Sends a datagram of a DHT node to a machine.
    func transmit(_ bytes: [UInt8], fromInternet source: SocketAddress, to target: SocketAddress) {
        guard let (far, link) = link(at: target.ip), isOnline(far) else { return }
        let uplink = uplinks[far.site] ?? SimulatedUplink()
        guard !simulation.chance(uplink.loss) else { return }
        far.traffic.countOnUplink(bytes)
        far.traffic.dhtBytes += bytes.count + SimulatedTraffic.headerSize
        guard passes(bytes, .inbound, link, of: far),
            let inner = translate(target, entering: link.gateway, from: source),
            let receiver = machines.first(where: {
                $0.site == far.site && $0.address.ip == inner.ip
            })
        else { return }
        simulation.after(uplink.delay) {
            if inner == receiver.address { return $0.arrived(bytes, at: receiver, from: source) }
            $0.network.receive(bytes, at: receiver, extraPort: inner.port, from: source)
        }
    }

    /// Whether a datagram gets through a machine's uplink and the filter on its router.
    private func passes(
        _ bytes: [UInt8], _ direction: RouterFilter.Direction, _ link: SimulatedLink,
        of machine: SimulatedMachine
    ) -> Bool {
        if link.end.interface != SimulatedMachine.mainInterface {
            machine.standbyBytes += bytes.count
        }
        return machine.carries(link) && machine.routerFilter?.drops(bytes, direction) != true
    }

    /// Returns the link that has this public address, and a machine behind it.
    ///
    /// A machine that is cut off from `sender` does not take its router with it.
    private func link(at ip: IPAddress, seenFrom sender: SimulatedMachine? = nil)
        -> (SimulatedMachine, SimulatedLink)?
    {
        let connected = sender.flatMap { sender in
            machines.first { $0.outerAddress == ip && !isCut(sender.index, $0.index) }
        }
        if let machine = connected ?? machine(at: ip) { return (machine, machine.mainLink) }
        for machine in machines {
            if let link = machine.extraLinks.first(where: { $0.outerAddress == ip }) {
                return (machine, link)
            }
        }
        return nil
    }

    private func isLostInitiation(_ bytes: [UInt8], from sender: Int, to target: Int) -> Bool {
        guard simulation.faults.losesFirstInitiations, let type = bytes.first,
            type == 1 || type == 5
        else {
            return false
        }
        return initiationsLost.insert([sender, target]).inserted
    }

    /// Returns a machine with this public address. The machines behind a NAT share one.
    func machine(at ip: IPAddress) -> SimulatedMachine? { machines.first { $0.outerAddress == ip } }

    /// Returns a datagram's source address after NAT.
    private func translate(
        _ source: SocketAddress, leaving gateway: SimulatedGateway, to target: SocketAddress
    ) -> SocketAddress {
        gateway.routers.indices.reduce(source) {
            gateway.routers[$1].outgoing(from: $0, to: target, at: now, random: &simulation.random)
        }
    }

    /// Returns a datagram's destination after NAT, or `nil` if it is filtered.
    private func translate(
        _ target: SocketAddress, entering gateway: SimulatedGateway, from source: SocketAddress
    ) -> SocketAddress? {
        var destination = target
        for index in gateway.routers.indices.reversed() {
            guard
                let inner = gateway.routers[index].incoming(
                    to: destination.port, from: source, at: now)
            else { return nil }
            destination = inner
        }
        return destination
    }

    func transmitMulticast(
        _ bytes: [UInt8], from sender: SimulatedMachine, to target: DiscoveryDestination
    ) {
        sender.traffic.count(bytes, kind: 0)
        var source = sender.address
        source.port = MulticastDNS.port
        let input = NodeInput.multicast(bytes, from: source, interface: 1, toGroup: true)
        for receiver in machines where receiver !== sender && receiver.site == sender.site {
            if case .unicast(let address, _) = target, address.ip != receiver.address.ip {
                continue
            }
            guard !isCut(sender.index, receiver.index), !simulation.chance(simulation.faults.loss)
            else { continue }
            simulation.after(simulation.random.duration(in: simulation.faults.delay)) {
                $0.step(receiver, input)
            }
        }
    }
}
