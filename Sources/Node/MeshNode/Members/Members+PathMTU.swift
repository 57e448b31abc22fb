import MeshBase
import NetAddress
import WireGuard

/// Discovers the path MTU to each member with probes inside the tunnel.
extension Members {
    /// Restarts the search for a new or changed path.
    mutating func searchPathMTU(of member: NodeID, _ context: inout StepContext) {
        guard let found = known[member], found.sending != nil, found.reassemblesFragments else {
            return
        }
        let full = Int(token.mtu) + SessionHandle.overhead
        // Larger probes do not fit the packet threads' ring buffer, so such a mesh trusts its
        // links.
        guard full - SessionHandle.overhead <= ControlFrame.probeBodyLimit else { return }
        if found.pathMTU == nil { known[member]?.pathMTU = PathMTUSearch(full: full) }
        var results: [PathMTUAction] = []
        known[member]?.pathMTU?.begin(at: context.now.boot, into: &results)
        apply(results, to: member, &context)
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
        for (member, found) in known.sorted(by: { $0.key < $1.key }) {
            guard let due = found.pathMTU?.deadline else { continue }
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
            case .limitChanged(let limit):
                context.act(.forwardingChanged)
                context.log(.info, "path MTU to member \(label(of: member)) is \(limit) bytes")
            }
        }
        pathMTUDeadline = earlier(pathMTUDeadline, known[member]?.pathMTU?.deadline)
    }

    /// Builds a probe of `size` bytes with request ID `number`. Returns it with its destination.
    func pathProbe(
        to member: NodeID, size: Int, number: UInt32, _ context: inout StepContext
    ) -> (datagram: [UInt8], endpoint: SocketAddress)? {
        guard let found = known[member], let endpoint = found.endpoint else { return nil }
        let plaintext = size - SessionHandle.overhead
        let body = [UInt8](repeating: 0, count: plaintext - ControlFrame.headerCount)
        let payload = ControlFrame(kind: .pathProbe, requestID: number, body: body).encode()
        let datagram = found.sending?.seal(payload, paddedTo: plaintext, at: context.now.boot)
        guard let datagram else { return nil }
        context.countSent(datagram.count, as: ControlFrame.name(of: payload))
        return (datagram, endpoint)
    }
}
