import MeshBase
import NetAddress

/// Networks in the facts of a machine:
///
///     each    size (1) of the rest; family (1: 4 or 6), prefix length (1), address (4 or 16)
///
/// Those of unknown families, and what stands behind an address, are skipped.
extension MachineFacts {
    /// As many as a machine offers at most, so that the facts have room for others.
    package static let networkLimit = 16
    /// Kubernetes gives a machine one of each family.
    private static let podNetworkLimit = 4

    /// Behind the machine, for the others.
    package var offeredNetworks: [IPPrefix] {
        get { networks(.offeredNetworks) }
        set { setNetworks(newValue, .offeredNetworks) }
    }

    /// The blocks in which the machine takes the networks of others.
    package var acceptedNetworks: [IPPrefix] {
        get { networks(.acceptedNetworks) }
        set { setNetworks(newValue, .acceptedNetworks) }
    }

    /// The networks of the machine's own pods, perhaps none; `nil` where its release does not know
    /// routes to pods.
    package var podNetworks: [IPPrefix]? {
        get { self[.podNetworks].map { _ in networks(.podNetworks) } }
        set {
            setNetworks(Array((newValue ?? []).prefix(Self.podNetworkLimit)), .podNetworks)
            if newValue == [] { self[.podNetworks] = [] }
        }
    }

    private func networks(_ tag: Tag) -> [IPPrefix] {
        var reader = ByteReader(self[tag] ?? [])
        var networks: [IPPrefix] = []
        while networks.count < Self.networkLimit, let bytes = try? reader.readShortBytes() {
            if let network = IPPrefix(fact: bytes), !networks.contains(network) {
                networks.append(network)
            }
        }
        return networks
    }

    private mutating func setNetworks(_ networks: [IPPrefix], _ tag: Tag) {
        var writer = ByteWriter(capacity: 64)
        for network in networks.prefix(Self.networkLimit) {
            let family: UInt8 = network.address.isIPv4 ? 4 : 6
            writer.write(short: [family, UInt8(clamping: network.length)] + network.address.bytes)
        }
        self[tag] = writer.bytes.isEmpty ? nil : writer.bytes
    }
}

extension [IPPrefix] {
    /// Whether a network lies in one of these blocks.
    func cover(_ network: IPPrefix) -> Bool {
        contains { $0.covers(network) }
    }
}

extension IPPrefix {
    fileprivate init?(fact bytes: [UInt8]) {
        var reader = ByteReader(bytes)
        guard let family = try? reader.readByte(), let length = try? reader.readByte(),
            let size = [4: 4, 6: 16][family], let raw = try? reader.readBytes(size),
            let address = IPAddress(bytes: raw)
        else { return nil }
        self.init(address, length: Int(length))
    }
}
