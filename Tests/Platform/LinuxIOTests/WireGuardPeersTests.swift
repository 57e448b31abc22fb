import LinuxIO
import NetAddress
import Testing

/// Encodes a netlink attribute as the kernel does.
private func attribute(_ type: UInt16, _ value: [UInt8]) -> [UInt8] {
    let length = UInt16(value.count + 4)
    let head = [length, type].flatMap { withUnsafeBytes(of: $0) { Array($0) } }
    return head + value + [UInt8](repeating: 0, count: (4 - value.count % 4) % 4)
}

private func socketAddress(_ family: UInt16, _ rest: [UInt8]) -> [UInt8] {
    withUnsafeBytes(of: family) { Array($0) } + rest
}

@Test("WireGuard peer endpoints are parsed, and peers without one are skipped")
func wireGuardPeers() {
    let nested: UInt16 = 0x8000
    let first = socketAddress(2, [0xCA, 0x6C, 10, 1, 0, 7] + [UInt8](repeating: 0, count: 8))
    let second = socketAddress(
        10, [0xCA, 0x6C, 0, 0, 0, 0, 0xFD] + [UInt8](repeating: 0, count: 14) + [9, 0, 0, 0, 0])
    let peers =
        attribute(0 | nested, attribute(1, [UInt8](repeating: 7, count: 32)) + attribute(4, first))
        + attribute(1 | nested, attribute(1, [UInt8](repeating: 8, count: 32)))
        + attribute(2 | nested, attribute(4, second))
    let device = attribute(1, [3, 0, 0, 0]) + attribute(8 | nested, peers)
    let found = WireGuardPeers.addresses(in: NetlinkAttributes(device[...]))
    #expect(found == [.v4(0x0A01_0007), .v6(0xFD00_0000_0000_0000, 9)])
    for count in 0..<device.count {
        _ = WireGuardPeers.addresses(in: NetlinkAttributes(device[..<count]))
    }
}
