import MeshBase
import MeshNode
import NetAddress
import PathDiscovery

/// The streams of one machine.
struct SimulatedStreams {
    struct Peer {
        var machine: Int
        /// The stream's virtual address on the remote machine.
        var virtual: SocketAddress
    }

    /// Keyed by the stream's local virtual address.
    private(set) var peers: [SocketAddress: Peer] = [:]
    private var nextPort: UInt16 = 1
    /// When each stream that has received nothing yet was opened.
    var silentSince: [SocketAddress: BootInstant] = [:]

    mutating func reserve() -> SocketAddress {
        defer { nextPort += 1 }
        return SocketAddress(ip: .streamHost, port: nextPort)
    }

    mutating func open(_ virtual: SocketAddress, to peer: Peer) { peers[virtual] = peer }

    mutating func close(_ virtual: SocketAddress) -> Peer? { peers.removeValue(forKey: virtual) }
}

/// Simulated TCP. A machine with a public address listens on its UDP port number, and no machine
/// listens on 443. Data arrives in order, and is lost only during a partition.
extension SimulatedNetwork {
    /// Blocks all UDP to and from these machines.
    package func dropUDP(of machines: Set<Int>) {
        withoutUDP = machines
        simulation.tell("UDP is blocked at \(machines.sorted())")
    }

    /// The number of open streams.
    package var openStreams: Int { machines.reduce(0) { $0 + $1.streams.peers.count } / 2 }

    func connect(_ machine: SimulatedMachine, to address: SocketAddress, _ kind: StreamKind) {
        guard simulation.options.usesStreams, kind == .plain,
            let target = self.machine(at: address.ip),
            target.routers.isEmpty, target.address == address, target.isUp,
            target.settings.relayBudget != .off, exchangesSegments(machine.index, target.index)
        else {
            report(.failed(address, kind), to: machine)
            return
        }
        simulation.tell("\(machine.name) opens a stream to \(target.name)")
        let near = machine.streams.reserve()
        let far = target.streams.reserve()
        machine.streams.open(near, to: .init(machine: target.index, virtual: far))
        target.streams.open(far, to: .init(machine: machine.index, virtual: near))
        machine.streams.silentSince[near] = now
        let source = SocketAddress(ip: machine.outerAddress, port: near.port)
        let delay = segmentDelay(machine, target)
        report(.accepted(far, from: source), to: target, after: delay)
        report(.connected(near, to: address, kind), to: machine, after: delay * 2)
    }

    func sendInStream(_ bytes: [UInt8], from machine: SimulatedMachine, by virtual: SocketAddress) {
        machine.traffic.count(bytes, kind: bytes.first ?? 0)
        guard let peer = machine.streams.peers[virtual] else { return }
        guard exchangesSegments(machine.index, peer.machine) else {
            let since = machine.streams.silentSince[virtual] ?? now
            if now - since >= StreamTiming.firstResponse { disconnect(virtual, of: machine) }
            return
        }
        let other = machines[peer.machine]
        other.streams.silentSince[peer.virtual] = nil
        for end in [machine, other] where machine.site != other.site {
            end.traffic.countOnUplink(bytes)
        }
        simulation.after(segmentDelay(machine, other)) {
            $0.arrived(bytes, at: other, from: peer.virtual)
        }
    }

    /// Closes a stream and notifies both ends.
    func disconnect(_ virtual: SocketAddress, of machine: SimulatedMachine) {
        guard let peer = machine.streams.close(virtual) else { return }
        report(.ended(virtual), to: machine)
        let other = machines[peer.machine]
        if other.streams.close(peer.virtual) != nil {
            report(.ended(peer.virtual), to: other, after: segmentDelay(machine, other))
        }
    }

    /// A stream can close before its opening is reported, but a node must see the end last.
    func deliver(_ event: SocketEvent, to machine: SimulatedMachine) {
        simulation.step(machine, .socket(event))
        switch event {
        case .connected(let virtual, _, _), .accepted(let virtual, _):
            if machine.streams.peers[virtual] == nil { report(.ended(virtual), to: machine) }
        default: break
        }
    }

    func endStreams(of machine: SimulatedMachine) {
        for virtual in machine.streams.peers.keys.sorted() { disconnect(virtual, of: machine) }
    }

    /// Always the maximum delay, so that segments are never reordered.
    private func segmentDelay(_ first: SimulatedMachine, _ second: SimulatedMachine) -> Duration {
        simulation.faults.delay.upperBound + uplink(from: first, to: second).delay
    }

    /// TCP needs both directions.
    private func exchangesSegments(_ first: Int, _ second: Int) -> Bool {
        !isCut(first, second) && !isCut(second, first) && !machines[first].isMainUplinkDown
            && !machines[second].isMainUplinkDown
    }
}
