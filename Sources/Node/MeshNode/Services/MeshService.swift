import MeshBase
import NetAddress

/// What the servers publish about a Kubernetes object; see docs/development/protocols/services.md.
package struct MeshService: Hashable, Sendable {
    package enum Kind: UInt8, Sendable {
        /// A Service whose address the mesh routes.
        case balanced = 1
        /// A Service that the mesh does not serve. Its names resolve to another load balancer.
        case external
        case ingress
        /// The range of ClusterIPs, followed by the address of the cluster's DNS server.
        case clusterIPs
    }

    package struct Port: Hashable, Sendable {
        package let name: String
        package let isUDP: Bool
        package let number: UInt16
        /// 0 if Kubernetes has allocated none.
        package var nodePort: UInt16 = 0

        package init(name: String, isUDP: Bool, number: UInt16, nodePort: UInt16 = 0) {
            (self.name, self.isUDP, self.number, self.nodePort) = (name, isUDP, number, nodePort)
        }
    }

    /// What the hosts need to know to close the Service's NodePorts.
    package struct Exposure: OptionSet, Hashable, Sendable {
        package let rawValue: UInt8
        /// `loadBalancerSourceRanges` is set.
        package static let restrictedSources: Exposure = Exposure(rawValue: 1)
        /// Another load balancer serves it too, at ``MeshService/otherAddresses``.
        package static let otherBalancer: Exposure = Exposure(rawValue: 2)

        package init(rawValue: UInt8) { self.rawValue = rawValue }
    }

    package let kind: Kind
    package let namespace: String
    package let name: String
    package var prefixes: [IPPrefix] = []
    /// Further names, relative to the zone.
    package var aliases: [String] = []
    package var ports: [Port] = []
    /// The first eight bytes of the IDs of the machines that can serve it.
    package var machines: [UInt64] = []
    package var exposure: Exposure = []
    /// Whether an item of kind ``Kind/ingress`` is an HTTPRoute.
    package var isRoute: Bool = false
    /// The addresses in another load balancer's status.
    package var otherAddresses: [IPAddress] = []

    package init(kind: Kind, namespace: String, name: String) {
        (self.kind, self.namespace, self.name) = (kind, namespace, name)
    }

    /// The limit of each list.
    static let listLimit: Int = 255
    /// The alias for every name of one label in the zone.
    package static let wildcard: String = "*"

    package var addresses: [IPAddress] { prefixes.map(\.address) }
    /// Relative to the zone.
    package var dnsName: String? {
        kind == .balanced || kind == .external ? "\(name).\(namespace).svc" : nil
    }

    /// Whether `name` consists of host labels, after an optional wildcard, and is outside `svc`.
    static func isValidAlias(_ name: String) -> Bool {
        guard name != wildcard else { return true }
        let labels = name.dropFirst(name.hasPrefix("*.") ? 2 : 0).split(
            separator: ".", omittingEmptySubsequences: false)
        return name.utf8.count <= 200 && labels.last != "svc" && name == name.lowercased()
            && labels.allSatisfy { MachineRecord.isValidHostname(String($0)) }
    }

    package var encoded: [UInt8] {
        var writer = ByteWriter()
        func list<Item>(_ items: [Item], _ write: (Item) -> Void) {
            writer.write(UInt8(clamping: min(items.count, Self.listLimit)))
            items.prefix(Self.listLimit).forEach(write)
        }
        writer.write(kind.rawValue)
        writer.write(shortText: namespace, limit: 63)
        writer.write(shortText: name, limit: 253)
        list(prefixes) { writer.write(short: $0.address.bytes + [UInt8(clamping: $0.length)]) }
        // 0.3.0 would skip an item that lists the wildcard.
        list(aliases.filter { $0 != Self.wildcard }) { writer.write(shortText: $0, limit: 255) }
        list(ports) {
            writer.write(shortText: $0.name, limit: 63)
            writer.write(UInt8($0.isUDP ? 1 : 0))
            writer.write($0.number)
        }
        list(machines) { writer.write($0) }
        writer.write((aliases.contains(Self.wildcard) ? 1 : 0) | (isRoute ? 2 : 0) as UInt8)
        writer.write(exposure.rawValue)
        ports.prefix(Self.listLimit).forEach { writer.write($0.nodePort) }
        list(otherAddresses) { writer.write(short: $0.bytes) }
        var framed = ByteWriter()
        framed.write(long: writer.bytes)
        return framed.bytes
    }
}

extension MeshService {
    /// Skips the items that this release cannot read.
    package static func list(decoding bytes: [UInt8]) -> [MeshService] {
        var (reader, services) = (ByteReader(bytes), [MeshService]())
        while let item = try? reader.readLongBytes() {
            if let service = try? MeshService(decoding: item) { services.append(service) }
        }
        return services
    }

    private init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        let kind: Kind = try reader.readCase("kind")
        self.init(
            kind: kind, namespace: try reader.readShortText(), name: try reader.readShortText())
        guard kind == .ingress || [namespace, name].allSatisfy(MachineRecord.isValidHostname) else {
            throw .field("name")
        }
        for _ in 0..<(try reader.readByte()) {
            let field = try reader.readShortBytes()
            guard let address = IPAddress(bytes: Array(field.dropLast())),
                let prefix = IPPrefix(address, length: Int(field.last ?? 0))
            else { throw .field("address") }
            prefixes.append(prefix)
        }
        for _ in 0..<(try reader.readByte()) { aliases.append(try reader.readShortText()) }
        guard aliases.allSatisfy(Self.isValidAlias) else { throw .field("alias") }
        for _ in 0..<(try reader.readByte()) {
            ports.append(
                Port(
                    name: try reader.readShortText(), isUDP: try reader.readByte() == 1,
                    number: try reader.readUInt16()))
        }
        for _ in 0..<(try reader.readByte()) { machines.append(try reader.readUInt64()) }
        // The items of 0.3.0 end here.
        guard let flags = try? reader.readByte() else { return }
        if flags & 1 != 0 { aliases.append(Self.wildcard) }
        isRoute = flags & 2 != 0
        exposure = Exposure(rawValue: try reader.readByte())
        for index in ports.indices { ports[index].nodePort = try reader.readUInt16() }
        for _ in 0..<(try reader.readByte()) {
            guard let address = IPAddress(bytes: try reader.readShortBytes()) else {
                throw .field("address")
            }
            otherAddresses.append(address)
        }
    }
}
