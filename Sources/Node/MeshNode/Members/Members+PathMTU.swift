import MeshBase
import NetAddress
import WireGuard

/// Discovers the path MTU to each member with probes inside the tunnel.
extension Members {
    /// Restarts the search for a new or changed path. In a large mesh, most sessions carry only
    /// control frames, which fit any path, so the search waits for data.
    mutating func searchPathMTU(of member: NodeID, _ context: inout StepContext) {
        known[member]?.isPathMeasured = false
        guard let found = known[member], found.sending != nil, found.reassemblesFragments else {
            return
        }
        let full = Int(token.mtu) + SessionHandle.overhead
        // Larger probes do not fit the packet threads' ring buffer, so such a mesh trusts its
        // links.
        guard full - SessionHandle.overhead <= ControlFrame.probeBodyLimit else { return }
        let now = context.now.boot
        let hasData = found.activity?.sent.map { now - $0 < Self.searchInterval } ?? false
        guard isSmall || hasData || found.hasQueuedPackets else {
            known[member]?.pathMTU?.end()
            return
        }
        if found.pathMTU == nil { known[member]?.pathMTU = PathMTUSearch(full: full) }
        known[member]?.isPathMeasured = true
        var results: [PathMTUAction] = []
        known[member]?.pathMTU?.begin(at: context.now.boot, into: &results)
        apply(results, to: member, &context)
    }

    /// Continues the search that ended with a neighbor's previous session.
    mutating func resumePathMTU(of member: NodeID, _ context: inout StepContext) {
        guard let found = known[member], found.pathMTU?.deadline == nil else { return }
        guard found.isPathMeasured else { return searchPathMTU(of: member, &context) }
        known[member]?.pathMTU?.resume(at: context.now.boot)
        pathMTUDeadline = earlier(pathMTUDeadline, known[member]?.pathMTU?.deadline)
    }

    /// Handles the response to a path MTU probe or a Members+Segmentation probe.
    mutating func receivePathAnswer(
        _ number: UInt32, from member: NodeID, _ context: inout StepContext
    ) {
        var results: [PathMTUAction] = []
        known[member]?.pathMTU?.receive(
            answerTo: number, at: context.now.boot, into: &results)
        apply(results, to: member, &context)
        receiveSegmentationAnswer(number, from: member, &context)
    }

    mutating func runPathMTUTimers(_ context: inout StepContext) {
        let now = context.now.boot
        guard let due = pathMTUDeadline, due <= now else { return }
        pathMTUDeadline = nil
        for member in connected.sorted() {
            guard let found = known[member], let due = found.pathMTU?.deadline else { continue }
            guard due <= now else {
                pathMTUDeadline = earlier(pathMTUDeadline, due)
                continue
            }
            var results: [PathMTUAction] = []
            known[member]?.pathMTU?.timeout(
                at: now, bytesSent: found.traffic.sent, into: &results)
            apply(results, to: member, &context)
        }
    }

    private mutating func apply(
        _ results: [PathMTUAction], to member: NodeID, _ context: inout StepContext
    ) {
        for result in results {
            switch result {
            case .probe(let size, let number):
                guard let probe = pathProbe(to: member, size: size, number: number, &context)
                else { continue }
                context.emit(.sendUnfragmented(probe.datagram, to: probe.endpoint))
            case .unusable:
                // A relay at its rate limit drops the large datagrams first.
                guard known[member]?.endpoint?.isDirect == true, swim.lag.grace == .zero else {
                    continue
                }
                context.emit(.tunnelFailed(member))
            case .limitChanged(let limit):
                // A member that has failed loses the probes of every size.
                let isAlive = known[member]?.state == .alive
                context.log(
                    isAlive ? .info : .debug,
                    "path MTU to member \(label(of: member)) is \(limit) bytes")
            }
        }
        pathMTUDeadline = earlier(pathMTUDeadline, known[member]?.pathMTU?.deadline)
    }

    /// Builds a probe of `size` bytes with request ID `number`. Returns it with its destination.
    mutating func pathProbe(
        to member: NodeID, size: Int, number: UInt32, _ context: inout StepContext
    ) -> (datagram: [UInt8], endpoint: SocketAddress)? {
        guard let found = known[member], let endpoint = found.endpoint else { return nil }
        known[member]?.noteFrame(isBackground: true, at: context.now.boot)
        let plaintext = size - SessionHandle.overhead
        let body = [UInt8](repeating: 0, count: plaintext - ControlFrame.headerCount)
        let payload = ControlFrame(kind: .pathProbe, requestID: number, body: body).encode()
        let datagram = found.sending?.seal(payload, paddedTo: plaintext, at: context.now.boot)
        guard let datagram else { return nil }
        context.countSent(datagram.count, as: ControlFrame.name(of: payload))
        return (datagram, endpoint)
    }
}
