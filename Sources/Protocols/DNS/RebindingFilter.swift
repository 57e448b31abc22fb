import NetAddress

/// Whether `address` is private, so that a public name must not resolve to it. Otherwise a web page
/// could use DNS rebinding to make a browser reach hosts on the user's network.
package func isPrivateAddress(_ address: IPAddress) -> Bool {
    let ip = address.unmapped
    if ip.isUnspecified || ip.isLoopback || ip.isLinkLocal || ip.isInternal {
        return true
    }
    switch ip {
    case .v4(let value):
        // Linux treats 0.0.0.0/8 as local.
        return value >> 24 == 0
    case .v6(0x0064_FF9B_0000_0000, let low) where low >> 32 == 0:
        // An IPv4 address behind NAT64 (RFC 6052 section 2.1).
        return isPrivateAddress(.v4(UInt32(truncatingIfNeeded: low)))
    case .v6: return false
    }
}

extension ResourceRecord {
    /// The addresses that a client may connect to because of this record.
    var reachableAddresses: [IPAddress] {
        switch data {
        case .address(let ip): return [ip]
        case .opaque(let type, let bytes) where type == .svcb || type == .https:
            return addressHintRanges(bytes).compactMap { IPAddress(bytes: bytes[$0]) }
        case .ns, .cname, .ptr, .soa, .mx, .txt, .srv, .opaque: return []
        }
    }
}

/// The position of each address in the `ipv4hint` and `ipv6hint` of a service binding (RFC 9460
/// section 7.3), as far as it can be read.
func addressHintRanges(_ data: [UInt8]) -> [Range<Int>] {
    var result: [Range<Int>] = []
    var offset = 2
    while offset < data.count, data[offset] != 0 { offset += 1 + Int(data[offset]) }
    offset += 1
    while offset + 4 <= data.count {
        let key = loadUInt16(data, at: offset)
        let start = offset + 4
        let end = start + Int(loadUInt16(data, at: offset + 2))
        guard end <= data.count else { break }
        let step = key == 4 ? 4 : 16
        if key == 4 || key == 6 {
            for location in stride(from: start, through: end - step, by: step) {
                result.append(location..<location + step)
            }
        }
        offset = end
    }
    return result
}
