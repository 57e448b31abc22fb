import MeshBase
import NetAddress

/// Encodes the prefix lists in a machine's facts:
///
///     each    size (1) of the rest; family (1: 4 or 6), prefix length (1), address (4 or 16)
///
/// Unknown families and bytes after the address are skipped.
extension MachineFacts {
    var routesWithoutNAT: Bool {
        get { self[.routesWithoutNAT] != nil }
        set { self[.routesWithoutNAT] = newValue ? [] : nil }
    }

    /// The maximum number of subnets that a machine advertises, which leaves room for other facts.
    package static let networkLimit = 16
    /// Kubernetes assigns a machine one pod CIDR per family.
    private static let podNetworkLimit = 4

    /// The subnet routes that the machine advertises.
    package var offeredNetworks: [IPPrefix] {
        get { networks(.offeredNetworks) }
        set { setNetworks(newValue, .offeredNetworks) }
    }

    /// The subnets that the machine is configured to route, but cannot forward to. It still
    /// advertises those that have a link.
    var failingNetworks: [IPPrefix] {
        get { networks(.failingNetworks) }
        set { setNetworks(newValue, .failingNetworks) }
    }

    /// The prefixes within which the machine accepts subnet routes.
    package var acceptedNetworks: [IPPrefix] {
        get { networks(.acceptedNetworks) }
        set { setNetworks(newValue, .acceptedNetworks) }
    }

    /// The machine's pod CIDRs, possibly empty; `nil` if its release does not support pod routes.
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
        while networks.count < Self.networkLimit, reader.remaining > 0,
            let bytes = try? reader.readShortBytes()
        {
            if let network = IPPrefix(fact: bytes), !networks.contains(network) {
                networks.append(network)
            }
        }
        return networks
    }

    private mutating func setNetworks(_ networks: [IPPrefix], _ tag: Tag) {
        var writer = ByteWriter(capacity: 64)
        for network in networks.prefix(Self.networkLimit) {
            writer.write(short: Self.entry(network))
        }
        self[tag] = writer.bytes.isEmpty ? nil : writer.bytes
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
