import Glibc

// The fallback for kernels that reject coalesced packets.
extension PacketWorker {
    /// Writes a flow's packets one by one after the kernel rejected the coalesced packet (EINVAL),
    /// and disables coalescing on this queue.
    ///
    /// Linux 6.1.103, 6.6.44 and 6.10.3 reject coalesced packets whose last segment is short.
    @inline(never)
    mutating func writeSegmentsAfterRejection(_ index: Int) {
        rejectsCoalesced = true
        let flow = flows.flows + index
        restoreHead(flow)
        let header = flow.pointee.headerCount
        writeUncoalesced(flow.pointee.head, count: header &+ flow.pointee.segmentSize)
        // The other packets were decrypted in place, so their headers still precede their payloads.
        let vectors = flows.vectors(index)
        var position = 2
        while position < flow.pointee.vectorCount {
            let payload = vectors[position]
            if let start = payload.iov_base?.assumingMemoryBound(to: UInt8.self) {
                writeUncoalesced(start - header, count: header &+ payload.iov_len)
            }
            position &+= 1
        }
    }

    /// Restores the first packet's original headers. Only the last packet of a flow can have PSH
    /// set.
    private func restoreHead(_ flow: UnsafeMutablePointer<CoalescedFlow>) {
        let head = flow.pointee.head
        let transport = flow.pointee.transport
        let isTCP = flow.pointee.isTCP
        let count = flow.pointee.headerCount &+ flow.pointee.segmentSize
        writeLengths(flow, total: count)
        if isTCP { head[transport &+ 13] &= ~TransportProtocol.push }
        let field = transport &+ (isTCP ? 16 : 6)
        head.storeNetwork(UInt16(0), at: field)
        let pseudo = InternetChecksum.pseudoHeader(
            head, isIPv6: flow.pointee.isIPv6,
            transport: isTCP ? TransportProtocol.tcp : TransportProtocol.udp,
            count: count &- transport)
        let sum = ~InternetChecksum.fold(
            InternetChecksum.add(head + transport, count: count &- transport, to: pseudo))
        // In UDP, zero means that there is no checksum (RFC 768).
        UnsafeMutableRawPointer(head + field).storeBytes(
            of: sum == 0 && !isTCP ? 0xFFFF : sum, as: UInt16.self)
    }
}
