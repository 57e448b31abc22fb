import MeshBase
import NetAddress

/// The addresses that a node tries first at its next start: a count, then each address.
package enum PeerCache {
    private static let addressLimit = 64

    static func encode(_ addresses: [SocketAddress]) -> [UInt8] {
        let kept = addresses.prefix(addressLimit)
        var writer = ByteWriter()
        writer.write(UInt8(kept.count))
        for address in kept { address.encode(into: &writer) }
        return writer.bytes
    }

    /// Returns the addresses up to the first one that is damaged.
    static func decode(_ bytes: [UInt8]) -> [SocketAddress] {
        var reader = ByteReader(bytes)
        guard let count = try? reader.readByte() else { return [] }
        var addresses: [SocketAddress] = []
        while addresses.count < count, let address = try? SocketAddress(from: &reader) {
            addresses.append(address)
        }
        return addresses
    }

    /// Returns `cache` with `address` in front, if that address stays valid across restarts.
    package static func adding(_ address: SocketAddress, to cache: [UInt8]?) -> [UInt8] {
        let isLasting = !address.isVirtual && !address.ip.isLinkLocal
        return encode((isLasting ? [address] : []) + decode(cache ?? []).filter { $0 != address })
    }
}
