import FuzzInput

/// Fuzzes one packet worker with tunneled packets from a member and a guest, raw datagrams from
/// non-members, and packets from the kernel.
///
/// The kernel must receive only complete packets from peer addresses, and the next valid packet
/// must arrive. The packet path uses unsafe pointers, so also run this with `SANITIZER=address`.
package func fuzzPackets(_ input: [UInt8]) {
    let tunnel = FuzzedTunnel.shared
    tunnel.renewSessions()
    var sequence = 0
    for step in Step.all(in: input, shorterThan: 16) {
        var template = PacketTemplate(step.number)
        template.sequence = sequence
        let peer = Int(step.kind >> 7)
        let toOtherPeer = step.kind & 64 != 0
        let inbound = template.packet(from: 2 + peer, to: toOtherPeer ? 3 - peer : 1)
        switch step.kind % 8 {
        case 0, 1:
            tunnel.send(tunnel.seal(step.edit(inbound), as: peer))
            sequence += template.payloadCount
        case 2:
            let pieces = pieces(of: inbound).map { tunnel.seal(step.edit($0), as: peer) }
            for piece in step.kind & 8 == 0 ? pieces : pieces.reversed() { tunnel.send(piece) }
        case 3:
            tunnel.send(step.edit(tunnel.seal(inbound, as: peer)))
        case 4:
            let relayHeader = [0xEB, 0x56, 1, 4, 0, 0, 0, step.kind >> 3 & 3]
            tunnel.send(step.edit(relayHeader + tunnel.seal(inbound, as: peer)))
        case 5, 6:
            let header = template.virtioHeader(offloads: step.kind >> 3 & 3)
            tunnel.submit(step.edit(header + template.packet(from: 1, to: 2 + peer)))
        default: tunnel.run().forEach(check)
        }
    }
    tunnel.run().forEach(check)
    let good = PacketTemplate(0).packet(from: 2, to: 1)
    tunnel.send(tunnel.seal(good, as: 0))
    precondition(tunnel.delivers(good), "a good packet is lost")
}

/// The libFuzzer entry point that `.scripts/fuzz` links.
@_cdecl("fuzz_packets")
package func fuzzOnePacket(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> Int32 {
    fuzzPackets(Array(UnsafeBufferPointer(start: bytes, count: count)))
    return 0
}

private func pieces(of packet: [UInt8]) -> [[UInt8]] {
    let middle = packet.count / 2
    return [(0xF0, packet[..<middle]), (0xF1, packet[middle...])].map { marker, half in
        [marker, 0] + bigEndian(half.count) + half
    }
}

private func check(delivered packet: [UInt8]) {
    let isIPv6 = packet[0] >> 4 == 6
    let length = isIPv6 ? packet[4..<6] : packet[2..<4]
    precondition(
        Array(length) == bigEndian(packet.count - (isIPv6 ? 40 : 0)), "a packet is not whole")
    let source = Array(isIPv6 ? packet[8..<24] : packet[12..<16])
    precondition(
        [2, 3].contains { source == PacketTemplate.address($0, isIPv6: isIPv6) },
        "a packet from \(source) passes")
}
