/// A LAN and the prefix under which the mesh reaches it. With 1:1 NAT, that is another prefix of the
/// same family and length.
package struct PrefixMapping: Codable, Hashable, Sendable {
    package let lan: IPPrefix
    package let advertised: IPPrefix

    private enum CodingKeys: String, CodingKey {
        case lan = "network"
        case advertised
    }

    package init(lan: IPPrefix, advertised: IPPrefix) {
        self.lan = lan
        self.advertised = advertised
    }

    package var isMapped: Bool { lan != advertised }

    /// The value of `--route`: `LAN`, or `LAN=ADVERTISED` for 1:1 NAT.
    package var text: String { isMapped ? "\(lan)=\(advertised)" : "\(lan)" }
}
