import DataPlane

/// A valid TCP or UDP packet, parameterized by one byte.
struct PacketTemplate {
    let payloadCount: Int
    var sequence = 0
    private let isIPv6: Bool
    private let isTCP: Bool
    private let flags: UInt8

    init(_ bits: UInt8) {
        isIPv6 = bits & 1 != 0
        isTCP = bits & 2 != 0
        // ACK, ACK with PSH, ACK with FIN, SYN.
        flags = [0x10, 0x18, 0x11, 0x02][Int(bits >> 2 & 3)]
        payloadCount = [9, 0, 1, 100, 900, 1_300, 1_392, 4_000][Int(bits >> 4 & 7)]
    }

    static func address(_ host: Int, isIPv6: Bool) -> [UInt8] {
        (isIPv6 ? [0xFD] + zeros(14) : [10, 0, 0]) + [UInt8(host)]
    }

    private var checksumOffset: Int { isTCP ? 16 : 6 }

    func packet(from source: Int, to destination: Int) -> [UInt8] {
        var body = bigEndian(1_000) + bigEndian(2_000)
        if isTCP {
            body += bigEndian(sequence >> 16) + bigEndian(sequence) + zeros(4)
            body += [0x60, flags] + zeros(6)
            // The MSS option.
            body += [2, 4] + bigEndian(1_380)
        } else {
            body += bigEndian(8 + payloadCount) + zeros(2)
        }
        body += zeros(payloadCount)
        let transport: UInt8 = isTCP ? 6 : 17
        var header: [UInt8] =
            isIPv6
            ? [0x60, 0, 0, 0] + bigEndian(body.count) + [transport, 64]
            : [0x45, 0] + bigEndian(20 + body.count) + [0, 0, 0x40, 0, 64, transport, 0, 0]
        header += Self.address(source, isIPv6: isIPv6) + Self.address(destination, isIPv6: isIPv6)
        let pseudo = InternetChecksum.pseudoHeader(
            header, isIPv6: isIPv6, transport: transport, count: body.count)
        let sum = ~InternetChecksum.fold(InternetChecksum.add(body, count: body.count, to: pseudo))
        body.withUnsafeMutableBytes {
            $0.storeBytes(of: sum, toByteOffset: checksumOffset, as: UInt16.self)
        }
        return header + body
    }

    /// - Parameter offloads: 0 for none, 1 for the checksum, 2 and 3 for segments of 512 and 1,280 bytes.
    func virtioHeader(offloads: UInt8) -> [UInt8] {
        guard offloads > 0 else { return zeros(10) }
        let start: UInt8 = isIPv6 ? 40 : 20
        let type: UInt8 = offloads == 1 ? 0 : !isTCP ? 5 : isIPv6 ? 4 : 1
        let headerCount = start + (isTCP ? 24 : 8)
        return [
            1, type, headerCount, 0, 0, offloads == 2 ? 2 : 5, start, 0, UInt8(checksumOffset), 0,
        ]
    }
}

func bigEndian(_ number: Int) -> [UInt8] { [UInt8(number >> 8 & 255), UInt8(number & 255)] }

private func zeros(_ count: Int) -> [UInt8] { [UInt8](repeating: 0, count: count) }
