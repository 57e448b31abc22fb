import DNS
import MeshBase
import MeshNode
import NetAddress
import PathDiscovery

/// The virtual network: which datagrams arrive, when, and from which address they seem to come.
extension Simulation {
    func isCut(_ first: Int, _ second: Int) -> Bool {
        partition.contains(first) != partition.contains(second)
            || separated.contains(first) && separated.contains(second)
    }

    private func hasNoUDP(_ first: Int, _ second: Int) -> Bool {
        withoutUDP.contains(first) || withoutUDP.contains(second)
    }

    /// - Parameters:
    ///   - extraPort: the port of the extra socket from which it goes.
    ///   - arrives: otherwise it opens the NAT for what comes back, and dies on the way.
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
        let source = outside(of: sender, to: target, extraPort: extraPort)
        // What is lost beyond the routers was let out by the first and never seen by the second.
        guard arrives, let place = machine(at: target.ip),
            !isCut(sender.index, place.index), !hasNoUDP(sender.index, place.index),
            !chance(faults.loss),
            !isLostInitiation(bytes, from: sender.index, to: place.index),
            let port = innerPort(of: place, at: target, from: source)
        else { return }
        let copies = chance(faults.duplication) ? 2 : 1
        for _ in 0..<copies {
            let delay = random.duration(in: faults.delay)
            if port == place.address.port {
                add(.datagram(machine: place.index, bytes, source: source), after: delay)
            } else {
                add(
                    .extraSocketDatagram(machine: place.index, bytes, port: port, source: source),
                    after: delay)
            }
        }
    }

    private func isLostInitiation(_ bytes: [UInt8], from sender: Int, to target: Int) -> Bool {
        guard faults.losesFirstInitiations, let type = bytes.first, type == 1 || type == 5 else {
            return false
        }
        return initiationsLost.insert([sender, target]).inserted
    }

    /// The machine to which this address leads.
    func machine(at ip: IPAddress) -> SimulatedMachine? {
        if let known = places[ip], machines[known].outerAddress == ip { return machines[known] }
        let found = machines.first { $0.outerAddress == ip }
        places[ip] = found?.index
        return found
    }

    /// Where a datagram of the machine is seen to come from.
    private func outside(of machine: SimulatedMachine, to target: SocketAddress, extraPort: UInt16?)
        -> SocketAddress
    {
        var source = SocketAddress(ip: machine.address.ip, port: extraPort ?? machine.address.port)
        for index in machine.routers.indices {
            source = machine.routers[index].outgoing(
                from: source, to: target, at: now, random: &random)
        }
        return source
    }

    /// The machine's own port to which the datagram comes, if it is let in.
    private func innerPort(
        of machine: SimulatedMachine, at target: SocketAddress, from source: SocketAddress
    ) -> UInt16? {
        var place = target
        for index in machine.routers.indices.reversed() {
            guard place.ip == machine.routers[index].address,
                let inner = machine.routers[index].incoming(to: place.port, from: source, at: now)
            else { return nil }
            place = inner
        }
        return place.ip == machine.address.ip || machine.routers.isEmpty ? place.port : nil
    }

    func transmitMulticast(
        _ bytes: [UInt8], from sender: SimulatedMachine, to target: DiscoveryDestination
    ) {
        sender.traffic.count(bytes, kind: 0)
        var source = sender.address
        source.port = 5_353
        for receiver in machines where receiver.index != sender.index {
            if case .unicast(let address, _) = target, address.ip != receiver.address.ip {
                continue
            }
            guard !isCut(sender.index, receiver.index), !chance(faults.loss) else { continue }
            add(
                .multicast(machine: receiver.index, bytes, source: source),
                after: random.duration(in: faults.delay))
        }
    }
}
