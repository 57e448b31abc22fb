import MeshBase
import MeshNode
import NetAddress
import PathDiscovery

/// The streams of one machine.
struct SimulatedStreams {
    struct Peer {
        var machine: Int
        /// The virtual address of the stream there.
        var virtual: SocketAddress
    }

    /// By the virtual address of the stream here.
    private(set) var peers: [SocketAddress: Peer] = [:]
    private var nextPort: UInt16 = 1

    mutating func reserve() -> SocketAddress {
        defer { nextPort += 1 }
        return SocketAddress(ip: .streamHost, port: nextPort)
    }

    mutating func open(_ virtual: SocketAddress, to peer: Peer) { peers[virtual] = peer }

    mutating func close(_ virtual: SocketAddress) -> Peer? { peers.removeValue(forKey: virtual) }
}

/// TCP as the machines use it. Who has a public address listens at the number of its UDP port; nobody
/// listens on 443. What is sent arrives in order and is never lost by chance, only while the network is
/// split.
extension Simulation {
    /// The networks of these machines let no UDP in or out, from now on.
    package func dropUDP(of machines: Set<Int>) {
        withoutUDP = machines
        tell("UDP is blocked at \(machines.sorted())")
    }

    /// How many streams there are.
    package var openStreams: Int { machines.reduce(0) { $0 + $1.streams.peers.count } / 2 }

    func connect(_ machine: SimulatedMachine, to address: SocketAddress, _ kind: StreamKind) {
        guard options.usesStreams, kind == .plain, let target = self.machine(at: address.ip),
            target.routers.isEmpty, target.address == address, target.isUp,
            !isCut(machine.index, target.index)
        else {
            report(.failed(address, kind), to: machine)
            return
        }
        tell("\(machine.name) opens a stream to \(target.name)")
        let near = machine.streams.reserve()
        let far = target.streams.reserve()
        machine.streams.open(near, to: .init(machine: target.index, virtual: far))
        target.streams.open(far, to: .init(machine: machine.index, virtual: near))
        let source = SocketAddress(ip: machine.outerAddress, port: near.port)
        report(.accepted(far, from: source), to: target, after: segmentDelay)
        report(.connected(near, to: address, kind), to: machine, after: segmentDelay * 2)
    }

    func sendInStream(_ bytes: [UInt8], from machine: SimulatedMachine, by virtual: SocketAddress) {
        machine.traffic.count(bytes, kind: bytes.first ?? 0)
        guard let peer = machine.streams.peers[virtual], !isCut(machine.index, peer.machine) else {
            return
        }
        add(
            .datagram(machine: peer.machine, bytes, source: peer.virtual), after: segmentDelay)
    }

    /// Ends a stream; the other end hears of it.
    func disconnect(_ virtual: SocketAddress, of machine: SimulatedMachine) {
        guard let peer = machine.streams.close(virtual) else { return }
        report(.ended(virtual), to: machine)
        let other = machines[peer.machine]
        if other.streams.close(peer.virtual) != nil {
            report(.ended(peer.virtual), to: other, after: segmentDelay)
        }
    }

    func endStreams(of machine: SimulatedMachine) {
        for virtual in machine.streams.peers.keys.sorted() { disconnect(virtual, of: machine) }
    }

    /// Always the slowest, so that nothing overtakes.
    private var segmentDelay: Duration { options.faults.delay.upperBound }
}
