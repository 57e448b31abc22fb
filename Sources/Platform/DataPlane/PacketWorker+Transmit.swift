import AccessPolicy
import CLinux
import Glibc
import LinuxIO
import WireGuard

// Outbound path: read, route, filter, segment, encrypt, batch and send.
extension PacketWorker {
    /// Reads and sends packets from the interface. Returns whether there were any.
    @inline(never)
    mutating func drainDevice() -> Bool {
        var reads = 0
        var bytes = 0
        while reads < PacketWorker.readsPerRound, bytes < PacketWorker.bytesPerRound {
            let count = queue.read(into: readBuffer, capacity: PacketWorker.readCapacity)
            if count <= 0 {
                // The interface was deleted. Stop polling it, but keep handling control traffic.
                if count == Int(-EBADFD) { hasDevice = false }
                break
            }
            if reads == 0 { interfaceQueue.follow(at: now) }
            reads &+= 1
            bytes &+= count
            transmit(count)
        }
        moderation.count(sent: reads, bytes: bytes)
        if reads > 0 { flushOutgoing() }
        return reads > 0
    }

    /// Routes the contents of the read buffer: `count` bytes of virtio header and packet.
    @inline(__always)
    private mutating func transmit(_ count: Int) {
        let packet = readBuffer + VirtioHeader.count
        let length = count &- VirtioHeader.count
        guard length >= 20, var slot = destination(packet, count: length, in: view.matches) else {
            drop(.malformedFromDevice)
            return
        }
        if slot < 0 {
            switch steer(packet, count: length, match: slot, from: RouteTable.none) {
            case .pinned(let pinned): slot = pinned
            case .unpinned: slot = slots(of: packet, in: view.routes).target
            case .consumed: return
            }
            guard slot >= 0 else {
                drop(.noRoute)
                return
            }
        }
        if view.access != nil, !isAllowed(packet, count: length, from: RouteTable.none, to: slot) {
            return
        }
        if view.peers[Int(slot)].isSampled { sample(packet, count: length, to: slot) }
        if readBuffer[1] == VirtioHeader.none {
            transmitWhole(packet, count: length, to: slot)
        } else {
            transmitSegments(packet, count: length, to: slot)
        }
    }

    @inline(__always)
    func destination(_ packet: UnsafePointer<UInt8>, count: Int, in routes: RouteTable) -> Int32? {
        switch packet[0] >> 4 {
        case 4: return routes.slot4(packet.network32(16))
        case 6 where count >= 40: return routes.slot6(packet.network128(24))
        default: return nil
        }
    }

    @inline(__always)
    private mutating func transmitWhole(
        _ packet: UnsafeMutablePointer<UInt8>, count: Int, to slot: Int32
    ) {
        let limit = view.peers[Int(slot)].innerLimit
        let tcpLimit = view.peers[Int(slot)].tcpLimit
        if tcpLimit < mtu {
            clampMSS(
                packet, count: count, to: tcpLimit,
                hasFullChecksum: readBuffer[0] & VirtioHeader.needsChecksum == 0)
        }
        if readBuffer[0] & VirtioHeader.needsChecksum != 0 {
            guard completeChecksum(packet, count: count) else {
                drop(.malformedFromDevice)
                return
            }
        }
        if dropsForCongestion(packet, count: count, to: slot) { return }
        guard count <= limit else {
            transmitLarge(packet, count: count, to: slot)
            return
        }
        transmitComplete(packet, count: count, limit: limit, to: slot)
    }

    /// Sends a packet that has its checksums and is within `limit`.
    @inline(__always)
    mutating func transmitComplete(
        _ packet: UnsafeMutablePointer<UInt8>, count: Int, limit: Int, to slot: Int32
    ) {
        guard let session = sendingSession(slot), let counter = session.reserve(1) else {
            enqueue(packet, count: count, for: slot)
            return
        }
        let bytes = seal(
            packet, count: count, limit: limit, mark: mark(of: packet, to: slot), with: session,
            counter: counter, to: slot)
        recordSent(session, slot, packets: 1, bytes: UInt64(bytes))
    }

    @inline(never)
    private mutating func transmitSegments(
        _ packet: UnsafeMutablePointer<UInt8>, count: Int, to slot: Int32
    ) {
        guard
            let segmentation = Segmentation(
                header: readBuffer, packet: packet, count: count, template: template)
        else {
            drop(.malformedFromDevice)
            return
        }
        let packets = segmentation.count
        guard let session = sendingSession(slot), let first = session.reserve(UInt64(packets))
        else {
            for index in 0..<packets {
                let (start, length) = segmentation.write(index)
                enqueue(start, count: length, for: slot)
            }
            return
        }
        let limit = view.peers[Int(slot)].innerLimit
        let mark = mark(of: packet, to: slot)
        var index = 0
        var bytes = 0
        while index < packets {
            let (start, length) = segmentation.write(index)
            defer { index &+= 1 }
            if dropsForCongestion(start, count: length, to: slot) { continue }
            if length <= limit {
                let counter = first &+ UInt64(truncatingIfNeeded: index)
                bytes &+= seal(
                    start, count: length, limit: limit, mark: mark, with: session,
                    counter: counter, to: slot)
            } else {
                transmitLarge(start, count: length, to: slot)
            }
        }
        recordSent(session, slot, packets: UInt64(packets), bytes: UInt64(bytes))
    }

    /// Completes an offloaded checksum. The field already holds the pseudo-header sum.
    @inline(__always)
    private func completeChecksum(_ packet: UnsafeMutablePointer<UInt8>, count: Int) -> Bool {
        let start = VirtioHeader.checksumStart(readBuffer)
        let field = start &+ VirtioHeader.checksumOffset(readBuffer)
        guard start >= 20, field &+ 2 <= count else { return false }
        var sum = ~InternetChecksum.fold(
            InternetChecksum.add(packet + start, count: count &- start, to: 0))
        if sum == 0 { sum = 0xFFFF }
        UnsafeMutableRawPointer(packet + field).storeBytes(of: sum, as: UInt16.self)
        return true
    }

    /// Returns the sending session, if the peer has both a usable session and an endpoint.
    @inline(__always)
    func sendingSession(_ slot: Int32) -> SessionHandle? {
        let index = Int(slot)
        guard peers[index].hasEndpoint, let session = view.peers[index].session,
            session.isUsable(at: now)
        else { return nil }
        return session
    }

    @inline(__always)
    func recordSent(
        _ session: SessionHandle, _ slot: Int32, packets: UInt64, bytes: UInt64
    ) {
        session.noteSent(.packets, bytes: bytes, at: now)
        counters[Int(slot)].sentPackets.add(packets)
        counters[Int(slot)].sentBytes.add(bytes)
    }

    /// Returns the outer ECN field for a packet (RFC 6040 section 4.1): a copy of the inner field
    /// if the peer propagates it, otherwise Not-ECT.
    @inline(__always)
    func mark(of packet: UnsafePointer<UInt8>, to slot: Int32) -> UInt8 {
        let index = Int(slot)
        guard view.peers[index].propagatesECN || peers[index].peerSendsECN,
            peers[index].channel == 0
        else { return ECNField.notCapable }
        return ECNField.of(packet)
    }

    /// Encrypts a packet into the batch and returns the datagram's size. Borrows the 15 bytes after
    /// the packet for padding, and restores them.
    @inline(__always)
    mutating func seal(
        _ packet: UnsafeMutablePointer<UInt8>, count: Int, limit: Int, mark: UInt8,
        with session: SessionHandle, counter: UInt64, to slot: Int32
    ) -> Int {
        // Pad to a multiple of 16, but not beyond the MTU ("WireGuard" section 5.4.6).
        let padded = max(count, min((count &+ 15) & ~15, limit))
        let total = padded &+ SessionHandle.overhead
        let address = endpoints + Int(slot)
        let channel = peers[Int(slot)].channel
        let header = channel == 0 ? 0 : RelayHeader.count
        var room = outgoing.append(total &+ header, mark: mark, to: slot, at: address)
        if room == nil {
            flushOutgoing()
            room = outgoing.append(total &+ header, mark: mark, to: slot, at: address)
        }
        guard let room else { return 0 }
        if channel != 0 { RelayHeader.write(channel, to: room) }
        let output = room + header
        if padded == count {
            session.seal(counter: counter, packet, count: count, to: output)
        } else {
            let tail = UnsafeMutableRawPointer(packet + count)
            let saved = tail.loadUnaligned(as: SIMD16<UInt8>.self)
            var offset = 0
            while count &+ offset < padded {
                packet[count &+ offset] = 0
                offset &+= 1
            }
            session.seal(counter: counter, packet, count: padded, to: output)
            tail.storeBytes(of: saved, as: SIMD16<UInt8>.self)
        }
        return total
    }

    // MARK: - Sampling

    /// Short enough that a datastore's retransmissions do not hide an application's packets.
    private static var sampleInterval: UInt64 { 100_000_000 }

    @inline(never)
    mutating func sample(_ packet: UnsafePointer<UInt8>, count: Int, to slot: Int32) {
        let state = peers + Int(slot)
        guard now &- state.pointee.sampledAt >= Self.sampleInterval else { return }
        state.pointee.sampledAt = now
        let header = EventHeader(
            .packetSampled, peer: PeerSlot(index: slot, generation: state.pointee.generation),
            count: MemoryLayout<ParsedPacket>.size)
        withUnsafeBytes(of: ParsedPacket(packet, count: count)) {
            _ = report(header, $0.baseAddress?.assumingMemoryBound(to: UInt8.self))
        }
    }

    // MARK: - Waiting for a session

    @inline(never)
    mutating func enqueue(_ packet: UnsafePointer<UInt8>, count: Int, for slot: Int32) {
        let index = Int(slot)
        let queue = queues + index
        if queue.pointee.count > 0, now &- queue.pointee.since > PacketWorker.queueTimeout {
            waiting.removeAll(of: queue, slot: slot)
        }
        if waiting.isFull { evictOldestQueue() }
        if !waiting.append(packet, count: count, to: queue, of: slot, at: now) {
            drop(.waitingQueueFull)
        }
        let state = peers + index
        if state.pointee.wantedAt != 0,
            now &- state.pointee.wantedAt < PacketWorker.sessionRequestInterval
        {
            return
        }
        let peer = PeerSlot(index: slot, generation: state.pointee.generation)
        if report(EventHeader(.sessionWanted, peer: peer)) { state.pointee.wantedAt = now }
    }

    /// Drops the queue of the peer that has waited longest, so that unreachable peers cannot fill
    /// the pool.
    private mutating func evictOldestQueue() {
        var stalest: Int32 = -1
        var since = UInt64.max
        for position in 0..<waiting.waitingCount {
            let slot = waiting.waiting[position]
            let candidate = queues[Int(slot)].since
            if candidate < since {
                since = candidate
                stalest = slot
            }
        }
        guard stalest >= 0 else { return }
        let queue = queues + Int(stalest)
        drop(.waitingQueueFull, UInt64(queue.pointee.count))
        waiting.removeAll(of: queue, slot: stalest)
    }

    /// Sends the queued packets of peers that now have a session.
    mutating func sendStagedPackets() {
        var position = 0
        while position < waiting.waitingCount {
            let slot = waiting.waiting[position]
            guard let session = sendingSession(slot) else {
                position += 1
                continue
            }
            // Emptying a queue puts another slot at this position.
            let queue = queues + Int(slot)
            let isStale = now &- queue.pointee.since > PacketWorker.queueTimeout
            while let (packet, count) = waiting.popFirst(of: queue, slot: slot) {
                if !isStale, view.access != nil, !isStillAllowed(packet, count: count, to: slot) {
                    continue
                }
                let limit = view.peers[Int(slot)].innerLimit
                if !isStale, count > limit {
                    transmitLarge(packet, count: count, to: slot)
                    continue
                }
                guard !isStale, let counter = session.reserve(1) else { continue }
                let bytes = seal(
                    packet, count: count, limit: limit, mark: mark(of: packet, to: slot),
                    with: session, counter: counter, to: slot)
                recordSent(session, slot, packets: 1, bytes: UInt64(bytes))
            }
            peers[Int(slot)].wantedAt = 0
        }
        flushOutgoing()
    }

    /// REKEY_ATTEMPT_TIME: queued packets are dropped after 90 s without a session.
    private static var queueTimeout: UInt64 { 90_000_000_000 }
    /// In case the event is lost, the first packet after one second repeats it.
    private static var sessionRequestInterval: UInt64 { 1_000_000_000 }
}
