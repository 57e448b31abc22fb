import MeshBase
import NetAddress

/// The datagrams that a busy machine has not processed yet. Models the data plane's ring between
/// the packet thread and the node.
struct SimulatedInbox {
    private typealias Entry = (bytes: [UInt8], source: SocketAddress, arrival: BootInstant)

    private var entries = BoundedDeque<Entry>(capacity: EventRingLimits.capacity)
    private var limit = SojournLimit()
    /// Whether the machine is busy, and will check the inbox when it is done.
    var isServing = false

    mutating func put(_ bytes: [UInt8], from source: SocketAddress, at now: BootInstant) {
        guard entries.count < EventRingLimits.capacity else { return }
        entries.append((bytes, source, now))
    }

    /// Returns the oldest datagram that is not stale.
    mutating func take(at now: BootInstant) -> (bytes: [UInt8], source: SocketAddress)? {
        while let entry = entries.popFirst() {
            guard limit.admits(from: entry.arrival, at: now) else { continue }
            return (entry.bytes, entry.source)
        }
        limit.emptied()
        return nil
    }
}

extension Simulation {
    /// Delivers a datagram, or queues it if the simulation models processing time.
    func arrived(_ bytes: [UInt8], at machine: SimulatedMachine, from source: SocketAddress) {
        guard machine.serviceTime > .zero else { return deliver(bytes, to: machine, from: source) }
        guard machine.isUp else { return }
        machine.inbox.put(bytes, from: source, at: now)
        guard !machine.inbox.isServing else { return }
        machine.inbox.isServing = true
        after(machine.serviceTime, on: machine) { $0.serve(machine) }
    }

    private func serve(_ machine: SimulatedMachine) {
        machine.inbox.isServing = false
        guard let (bytes, source) = machine.inbox.take(at: now) else { return }
        machine.inbox.isServing = true
        after(machine.serviceTime, on: machine) { $0.serve(machine) }
        deliver(bytes, to: machine, from: source)
    }
}
