import MeshBase
import MeshNode
import NetAddress
import PathDiscovery

/// A machine's extra UDP sockets and their flows.
struct SimulatedExtraSockets {
    struct Flow {
        var port: UInt16
        var remote: SocketAddress
    }

    var ports: [UInt32: UInt16] = [:]
    /// Keyed by virtual address.
    var flows: [SocketAddress: Flow] = [:]
    private var nextPort: UInt16 = 50_000
    private var nextFlow: UInt16 = 1

    mutating func open(_ id: UInt32, offset: UInt16) -> UInt16 {
        nextPort += 1
        ports[id] = nextPort - offset
        return nextPort - offset
    }

    /// - Returns: the virtual addresses of the socket's flows.
    mutating func close(_ id: UInt32) -> [SocketAddress] {
        guard let port = ports.removeValue(forKey: id) else { return [] }
        let gone = flows.filter { $0.value.port == port }.keys.sorted { $0.port < $1.port }
        for virtual in gone { flows[virtual] = nil }
        return gone
    }

    func virtualAddress(_ port: UInt16, _ remote: SocketAddress) -> SocketAddress? {
        flows.first { $0.value.port == port && $0.value.remote == remote }?.key
    }

    mutating func openFlow(_ port: UInt16, _ remote: SocketAddress) -> SocketAddress {
        let virtual = SocketAddress(ip: .extraSocketHost, port: nextFlow)
        nextFlow += 1
        flows[virtual] = Flow(port: port, remote: remote)
        return virtual
    }
}

/// Simulates the runtime's socket bridge.
extension SimulatedNetwork {
    func execute(_ command: SocketCommand, of machine: SimulatedMachine) {
        switch command {
        case .connect(let address, let kind):
            connect(machine, to: address, kind)
        case .disconnect(let virtual):
            disconnect(virtual, of: machine)
        case .openSocket(let id):
            // Like the main ports, those of a site's machines differ if the kernel chooses them.
            let offset = machine.address.port % 8 * 1_000
            let port = machine.extraSockets.open(
                id, offset: simulation.options.usesPublicDHT ? offset : 0)
            report(.socketOpened(id, port: port), to: machine)
        case .closeSocket(let id):
            for virtual in machine.extraSockets.close(id) { report(.ended(virtual), to: machine) }
        case .send(let bytes, let id, let target, let hops):
            guard let port = machine.extraSockets.ports[id] else { return }
            transmit(bytes, from: machine, to: target, extraPort: port, arrives: hops == nil)
        }
    }

    func report(
        _ event: SocketEvent, to machine: SimulatedMachine,
        after delay: Duration = .microseconds(100)
    ) {
        simulation.after(delay, on: machine) { $0.network.deliver(event, to: machine) }
    }

    /// Handles a datagram that arrived on an extra socket.
    func receive(
        _ bytes: [UInt8], at machine: SimulatedMachine, extraPort port: UInt16,
        from source: SocketAddress
    ) {
        guard machine.isUp,
            let id = machine.extraSockets.ports.first(where: { $0.value == port })?.key
        else { return }
        if let known = machine.extraSockets.virtualAddress(port, source) {
            simulation.deliver(bytes, to: machine, from: known)
            return
        }
        let virtual = machine.extraSockets.openFlow(port, source)
        simulation.step(machine, .socket(.flowOpened(virtual, socket: id, remote: source)))
        simulation.deliver(bytes, to: machine, from: virtual)
    }
}
