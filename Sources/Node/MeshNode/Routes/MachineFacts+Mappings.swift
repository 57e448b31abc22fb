import DNS
import MeshBase
import NetAddress

extension MachineFacts {
    /// The real LAN of each of ``offeredNetworks`` that is advertised under another prefix.
    ///
    /// The LAN's address follows the advertised address in the same entry, where earlier releases skip
    /// it. Set this after ``offeredNetworks``.
    package var mappedNetworks: [IPPrefix: IPPrefix] {
        get {
            var reader = ByteReader(self[.offeredNetworks] ?? [])
            let offered = offeredNetworks
            var mapped: [IPPrefix: IPPrefix] = [:]
            while reader.remaining > 0, let entry = try? reader.readShortBytes() {
                guard let network = offered.first(where: { entry.starts(with: Self.entry($0)) })
                else {
                    continue
                }
                let size = network.address.bytes.count
                let field = entry.dropFirst(2 + size).prefix(size)
                guard field.count == size, let address = IPAddress(bytes: field) else { continue }
                mapped[network] = IPPrefix(address, length: network.length)
            }
            return mapped
        }
        set {
            var writer = ByteWriter(capacity: 64)
            for network in offeredNetworks {
                writer.write(short: Self.entry(network) + (newValue[network]?.address.bytes ?? []))
            }
            self[.offeredNetworks] = writer.bytes.isEmpty ? nil : writer.bytes
        }
    }

    /// ``mappedNetworks`` in the order of their advertised prefixes.
    var prefixMappings: [PrefixMapping] { PrefixMapping.list(mappedNetworks) }

    static func entry(_ network: IPPrefix) -> [UInt8] {
        [network.address.isIPv4 ? 4 : 6, UInt8(clamping: network.length)] + network.address.bytes
    }
}

extension PrefixMapping {
    /// - Parameter networks: the real LAN of each advertised prefix.
    static func list(_ networks: [IPPrefix: IPPrefix]) -> [PrefixMapping] {
        networks.sorted { $0.key < $1.key }.map { PrefixMapping(lan: $0.value, advertised: $0.key) }
    }
}
