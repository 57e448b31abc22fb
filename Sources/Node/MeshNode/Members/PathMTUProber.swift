import MeshBase
import NetAddress
import WireGuard

/// Discovers the path MTU to each member with probes inside the tunnel.
struct PathMTUProber: Sendable {
    /// The size of a datagram that carries a packet of the mesh's MTU.
    private let full: Int
    /// A lower bound on the deadlines of the members' searches.
    private(set) var deadline: BootInstant?

    init(mtu: Int) {
        full = mtu + SessionHandle.overhead
    }

    /// Restarts the search for a new or changed path. In a large mesh, most sessions carry only
    /// control frames, which fit any path, so the search waits for data.
    mutating func search(
        for member: NodeID, in known: inout MemberTable, _ load: MeshLoad,
        _ context: inout StepContext
    ) {
        known[member]?.isPathMeasured = false
        guard let found = known[member], found.sending != nil, found.reassemblesFragments else {
            return
        }
        // Larger probes do not fit the packet threads' ring buffer, so such a mesh trusts its
        // links.
        guard full - SessionHandle.overhead <= ControlFrame.probeBodyLimit else { return }
        let now = context.now.boot
        let hasData = found.lastDemand.map { now - $0 < MemberSearchSchedule.interval } ?? false
        guard load.isSmall || hasData || found.hasQueuedPackets else {
            known[member]?.pathMTU?.end()
            return
        }
        if found.pathMTU == nil { known[member]?.pathMTU = PathMTUSearch(full: full) }
        known[member]?.isPathMeasured = true
        var results: [PathMTUAction] = []
        known[member]?.pathMTU?.begin(at: context.now.boot, into: &results)
        apply(results, to: member, in: &known, load, &context)
    }

    /// Continues the search that ended with a neighbor's previous session.
    mutating func resume(
        for member: NodeID, in known: inout MemberTable, _ load: MeshLoad,
        _ context: inout StepContext
    ) {
        guard let found = known[member], found.pathMTU?.deadline == nil else { return }
        guard found.isPathMeasured else { return search(for: member, in: &known, load, &context) }
        known[member]?.pathMTU?.resume(at: context.now.boot)
        deadline = earlier(deadline, known[member]?.pathMTU?.deadline)
    }

    mutating func receive(
        answerTo number: UInt32, from member: NodeID, in known: inout MemberTable, _ load: MeshLoad,
        _ context: inout StepContext
    ) {
        var results: [PathMTUAction] = []
        known[member]?.pathMTU?.receive(
            answerTo: number, at: context.now.boot, into: &results)
        apply(results, to: member, in: &known, load, &context)
    }

    mutating func runTimers(
        in known: inout MemberTable, _ load: MeshLoad, _ context: inout StepContext
    ) {
        let now = context.now.boot
        guard let due = deadline, due <= now else { return }
        deadline = nil
        for member in known.connected.sorted() {
            guard let found = known[member], let due = found.pathMTU?.deadline else { continue }
            guard due <= now else {
                deadline = earlier(deadline, due)
                continue
            }
            var results: [PathMTUAction] = []
            known[member]?.pathMTU?.timeout(
                at: now, bytesSent: found.traffic.sent, into: &results)
            apply(results, to: member, in: &known, load, &context)
        }
    }

    private mutating func apply(
        _ results: [PathMTUAction], to member: NodeID, in known: inout MemberTable,
        _ load: MeshLoad, _ context: inout StepContext
    ) {
        for result in results {
            switch result {
            case .probe(let size, let number):
                guard let probe = known.pathProbe(to: member, size: size, number: number, &context)
                else { continue }
                context.emit(.sendUnfragmented(probe.datagram, to: probe.endpoint))
            case .unusable:
                // A relay at its rate limit drops the large datagrams first.
                guard known[member]?.endpoint?.isDirect == true, load.grace == .zero else {
                    continue
                }
                context.emit(.tunnelFailed(member))
            case .limitChanged(let limit):
                // A member that has failed loses the probes of every size.
                let isAlive = known[member]?.state == .alive
                context.log(
                    isAlive ? .info : .debug,
                    "path MTU to member \(known.all.label(of: member)) is \(limit) bytes")
            }
        }
        deadline = earlier(deadline, known[member]?.pathMTU?.deadline)
    }
}

extension MemberTable {
    /// Builds a probe of `size` bytes with request ID `number`. Returns it with its destination.
    func pathProbe(
        to member: NodeID, size: Int, number: UInt32, _ context: inout StepContext
    ) -> (datagram: [UInt8], endpoint: SocketAddress)? {
        guard let found = self[member], let endpoint = found.endpoint else { return nil }
        let plaintext = size - SessionHandle.overhead
        let body = [UInt8](repeating: 0, count: plaintext - ControlFrame.headerCount)
        let payload = ControlFrame(kind: .pathProbe, requestID: number, body: body).encode()
        let datagram = found.sending?.seal(payload, paddedTo: plaintext, at: context.now.boot)
        guard let datagram else { return nil }
        context.countSent(datagram.count, as: ControlFrame.name(of: payload))
        return (datagram, endpoint)
    }
}
