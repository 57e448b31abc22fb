import DNS
import MeshBase
import MeshNode
import NetAddress
import PathDiscovery

/// The virtual network: loss, delay and address translation.
extension Simulation {
    func isCut(_ first: Int, _ second: Int) -> Bool {
        partition.contains(first) != partition.contains(second)
            || separated.contains(first) && separated.contains(second)
    }

    private func hasNoUDP(_ first: Int, _ second: Int) -> Bool {
        withoutUDP.contains(first) || withoutUDP.contains(second)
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
        let source = outside(of: sender, to: target, extraPort: extraPort)
        // A lost datagram has passed the sender's NAT, but never reaches the receiver's.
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

    /// Returns the machine with this public address.
    func machine(at ip: IPAddress) -> SimulatedMachine? {
        if let known = machineByAddress[ip], machines[known].outerAddress == ip {
            return machines[known]
        }
        let found = machines.first { $0.outerAddress == ip }
        machineByAddress[ip] = found?.index
        return found
    }

    /// Returns a datagram's source address after NAT.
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

    /// Returns a datagram's destination port after NAT, or `nil` if it is filtered.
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
