import DataPlane
import MeshBase
import NetAddress
import Testing

@Suite("Route table")
struct RoutingTests {
    /// Finds the longest match by linear search. The last of equal prefixes wins.
    func reference(_ routes: [(IPPrefix, Int32)], _ address: IPAddress) -> Int32 {
        var best: (length: Int, slot: Int32) = (-1, RouteTable.none)
        for (prefix, slot) in routes where prefix.contains(address) {
            if prefix.length >= best.length { best = (prefix.length, slot) }
        }
        return best.slot
    }

    func check(_ routes: [(IPPrefix, Int32)], _ addresses: [IPAddress]) {
        let table = RouteTable(routes.map { (prefix: $0.0, slot: $0.1) })
        defer { table.deallocate() }
        for address in addresses {
            let found: Int32
            switch address {
            case .v4(let value): found = table.slot4(value)
            case .v6(let high, let low): found = table.slot6(UInt128(high) << 64 | UInt128(low))
            }
            let expected = reference(routes, address)
            #expect(found == expected, "\(address) among \(routes.count) prefixes")
        }
    }

    @Test("Lookups match a linear search on random prefixes", arguments: 1...6)
    func lookupMatchesLinearSearch(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        var routes: [(IPPrefix, Int32)] = []
        var addresses: [IPAddress] = [
            .v4(0), .v4(.max), .v6(0, 0), .v6(.max, .max), .v4(0x8000_0000),
        ]
        for slot in 0..<Int32(120) {
            // Few significant bits, so that prefixes nest and touch.
            let value = UInt32(random.next() & 0x0F) << 28 | UInt32(random.next() & 3)
            let length = Int(random.next() % 33)
            let address = IPAddress.v4(value).masked(to: length)
            routes.append((try #require(IPPrefix(address, length: length)), slot % 7))
            let high = random.next() & 0xF000_0000_0000_0003
            let length6 = Int(random.next() % 129)
            let address6 = IPAddress.v6(high, random.next() & 3).masked(to: length6)
            routes.append((try #require(IPPrefix(address6, length: length6)), slot % 5))
        }
        for (prefix, _) in routes {
            switch prefix.address {
            case .v4(let value):
                let last = UInt32(truncatingIfNeeded: UInt64(1) << UInt64(32 - prefix.length) - 1)
                addresses += [
                    .v4(value), .v4(value &- 1), .v4(value | last), .v4((value | last) &+ 1),
                ]
            case .v6(let high, let low):
                addresses += [.v6(high, low), .v6(high, low ^ 1), .v6(high ^ 1, low)]
            }
        }
        for _ in 0..<500 {
            addresses.append(.v4(UInt32(truncatingIfNeeded: random.next())))
            addresses.append(.v6(random.next(), random.next()))
        }
        check(routes, addresses)
    }

    @Test("The table holds 10,000 routes of both families")
    func tableHolds10000Routes() throws {
        var routes: [(IPPrefix, Int32)] = []
        for index in UInt32(0)..<5000 {
            routes.append((IPPrefix(host: .v4(0x0A01_0000 + index * 3)), Int32(index)))
            let address = IPAddress.v6(0xFD00 << 48, UInt64(index) &* 0x9E37_79B9_7F4A_7C15)
            routes.append((IPPrefix(host: address), Int32(index)))
        }
        let table = RouteTable(routes.map { (prefix: $0.0, slot: $0.1) })
        defer { table.deallocate() }
        for (prefix, slot) in routes {
            switch prefix.address {
            case .v4(let value):
                #expect(table.slot4(value) == slot)
                #expect(table.slot4(value + 1) == RouteTable.none)
            case .v6(let high, let low):
                #expect(table.slot6(UInt128(high) << 64 | UInt128(low)) == slot)
            }
        }
    }

    @Test("An empty table matches no address")
    func emptyTableMatchesNothing() {
        check([], [.v4(0), .v4(.max), .v6(0, 0), .v6(.max, .max)])
    }
}

@Suite("Internet checksum")
struct ChecksumTests {
    @Test("The checksum matches the reference at every length and alignment")
    func reference() {
        let bytes = pattern(1600)
        bytes.withUnsafeBufferPointer { buffer in
            guard let base = buffer.baseAddress else { return }
            for offset in 0..<8 {
                for count in 0...300 {
                    let slice = Array(bytes[offset..<offset + count])
                    let sum = InternetChecksum.add(base + offset, count: count, to: 0)
                    let value = UInt16(bigEndian: ~InternetChecksum.fold(sum))
                    #expect(value == referenceChecksum(slice))
                }
            }
        }
    }

    @Test("Carries are folded correctly for a maximum-size packet of 0xFF bytes")
    func checksumFoldsCarries() {
        let bytes = [UInt8](repeating: 0xFF, count: 65_535)
        bytes.withUnsafeBufferPointer { buffer in
            guard let base = buffer.baseAddress else { return }
            let sum = InternetChecksum.add(base, count: bytes.count, to: 0)
            #expect(UInt16(bigEndian: ~InternetChecksum.fold(sum)) == referenceChecksum(bytes))
        }
    }
}

@Suite("Segmentation of super-packets")
struct SegmentationTests {
    /// Segments a packet, copying each segment before the next one overwrites its end.
    func cut(_ header: [UInt8], _ packet: [UInt8]) -> [[UInt8]]? {
        var bytes = packet + [UInt8](repeating: 0xAA, count: 64)
        var template = [UInt8](repeating: 0, count: Segmentation.templateCapacity)
        return bytes.withUnsafeMutableBufferPointer { buffer in
            template.withUnsafeMutableBufferPointer { space in
                guard let start = buffer.baseAddress, let scratch = space.baseAddress,
                    let segmentation = Segmentation(
                        header: header, packet: start, count: packet.count, template: scratch)
                else { return nil }
                var packets: [[UInt8]] = []
                for index in 0..<segmentation.count {
                    let (first, count) = segmentation.write(index)
                    packets.append(Array(UnsafeBufferPointer(start: first, count: count)))
                }
                return packets
            }
        }
    }

    @Test(
        "Segmentation produces the packets that the kernel would have sent",
        arguments: [false, true],
        [true, false])
    func segmentationMatchesKernel(isIPv6: Bool, isTCP: Bool) throws {
        var template = PacketTemplate(isIPv6: isIPv6, isTCP: isTCP)
        template.flags = 0x19 | 0x80
        for (count, size) in [(5000, 1368), (1368, 1368), (1369, 1368), (10, 3), (60_000, 999)] {
            let payload = pattern(count)
            let packets = try #require(cut(template.superHeader(size), template.packet(payload)))
            #expect(packets.count == (count + size - 1) / size)
            for (index, packet) in packets.enumerated() {
                var expected = template
                let isLast = index == packets.count - 1
                expected.sequence &+= UInt32(index * size)
                expected.identification = (template.identification + index) & 0xFFFF
                expected.flags =
                    0x10 | (isLast ? 0x09 : 0) | (index == 0 ? 0x80 : 0)
                let part = Array(payload[(index * size)..<min(count, (index + 1) * size)])
                #expect(packet == expected.packet(part), "packet \(index) of \(packets.count)")
                #expect(transportChecksum(packet) == 0)
            }
        }
    }

    @Test("Segmentation does not crash on random virtio headers")
    func segmentationSurvivesRandomHeaders() {
        var random = SeededGenerator(seed: 9)
        let packets = [
            PacketTemplate().packet(pattern(300)),
            PacketTemplate(isIPv6: true).packet(pattern(300)),
            PacketTemplate(isTCP: false).packet(pattern(300)),
        ]
        var refused = 0
        for round in 0..<20_000 {
            var header = random.bytes(10)
            // Make most headers plausible, so that they pass the first checks.
            if round % 2 == 0 { header[1] = [1, 4, 5][round / 2 % 3] }
            if round % 4 < 3 { header[7] = 0 }
            var packet = packets[round % 3]
            packet[Int(random.next() % UInt64(packet.count))] = UInt8(random.next() & 255)
            let short = Array(packet.prefix(20 + Int(random.next() % 300)))
            if cut(header, short) == nil { refused += 1 }
        }
        #expect(refused > 0 && refused < 20_000)
    }
}
