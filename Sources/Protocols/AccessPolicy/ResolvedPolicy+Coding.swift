import MeshBase
import NetAddress

/// Why a policy cannot be encoded.
package enum PolicyProblem: Error, Hashable, Sendable, CustomStringConvertible {
    case tooManyRules
    case tooManyServices
    case tooManyRanges
    case invalidName
    case tooLarge

    package var description: String {
        switch self {
        case .tooManyRules:
            "a policy can have at most \(PolicyLimits.rules) rules; combine rules by using groups"
        case .tooManyServices:
            "a policy can list at most \(PolicyLimits.services) services; use port ranges"
        case .tooManyRanges:
            "a policy can have at most \(PolicyLimits.ranges) network ranges; use shorter prefixes"
        case .invalidName:
            "a group or network name must have 1 to \(PolicyLimits.nameLength) printable ASCII "
                + "characters and no spaces; rename it"
        case .tooLarge:
            "the encoded policy exceeds \(PolicyLimits.size) bytes; assign groups with "
                + "invitations instead of listing each machine"
        }
    }
}

// docs/development/protocols/access-policy.md has the layout. Names and keys are written once, in
// two tables, because the admin log keeps every version of the policy.
extension ResolvedPolicy {
    private static let layoutVersion: UInt8 = 1

    /// Returns the content of a `policy` entry. Equal policies have equal encodings.
    package func encoded() throws(PolicyProblem) -> [UInt8] {
        if let problem = exceededLimit { throw problem }
        var body = PolicyWriter()
        body.list(groups.sorted { $0.key < $1.key }) { body, group in
            body.name(group.key)
            body.list(group.value.sorted()) { $0.key($1.bytes) }
        }
        body.list(networks.sorted { $0.key < $1.key }) { body, network in
            body.name(network.key)
            body.list(network.value.ranges) { body, range in
                body.writer.write(short: range.address.bytes)
                body.writer.write(UInt8(clamping: range.length))
            }
            body.selectors(network.value.via)
        }
        body.list(guests.sorted { $0.key < $1.key }) { body, guest in
            body.key(guest.key)
            body.list(guest.value.groups.sorted()) { $0.name($1) }
            body.selectors(guest.value.via)
        }
        body.list(rules) { body, rule in
            body.selectors(rule.from)
            body.selectors(rule.to)
            body.list(rule.allow) { $0.service($1) }
            body.writer.write(UInt32(clamping: rule.line))
        }
        for role in [servers, agents, exits] { body.selectors(role) }
        let appendix = body.appendix(grants, settings)
        guard body.names.keys.allSatisfy({ Self.isValidName($0) && !$0.hasPrefix(appendixMark) })
        else { throw .invalidName }

        var head = PolicyWriter()
        head.writer.write(Self.layoutVersion)
        head.list(body.names.sorted { $0.value < $1.value }.map(\.key) + appendix) {
            $0.writer.write(shortText: $1)
        }
        head.list(body.keys.sorted { $0.value < $1.value }) { $0.writer.write($1.key) }
        let bytes = head.writer.bytes + body.writer.bytes
        guard !body.hasOverflowed, bytes.count <= PolicyLimits.size else { throw .tooLarge }
        return bytes
    }

    /// Rejects everything that it does not understand: a skipped field could be a restriction.
    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        guard bytes.count <= PolicyLimits.size else { throw .field("size") }
        var input = PolicyDecoder(reader: ByteReader(bytes))
        guard try input.reader.readByte() == Self.layoutVersion else {
            throw .field("layout version")
        }
        for _ in try input.items() { input.names.append(try input.reader.readShortText()) }
        guard input.names.allSatisfy(Self.isValidName) else { throw .field("name") }
        for _ in try input.items() { input.keys.append(try input.reader.readBytes32()) }

        self.init()
        for _ in try input.items() {
            let name = try input.name()
            var members: Set<NodeID> = []
            for _ in try input.items() { members.insert(NodeID(try input.key())) }
            guard groups.updateValue(members, forKey: name) == nil else { throw .field("group") }
        }
        for _ in try input.items() {
            let name = try input.name()
            var ranges: [IPPrefix] = []
            for _ in try input.items() { ranges.append(try input.range()) }
            let network = PolicyNetwork(ranges: ranges, via: try input.selectors())
            guard networks.updateValue(network, forKey: name) == nil else {
                throw .field("network")
            }
        }
        for _ in try input.items() {
            let key = try input.key()
            var names: Set<String> = []
            for _ in try input.items() { names.insert(try input.name()) }
            let guest = PolicyGuest(groups: names, via: try input.selectors())
            guard guests.updateValue(guest, forKey: key) == nil else { throw .field("guest") }
        }
        for _ in try input.items() {
            var rule = AccessRule(from: try input.selectors(), to: try input.selectors(), allow: [])
            for _ in try input.items() { rule.allow.append(try input.service()) }
            rule.line = Int(clamping: try input.reader.readUInt32())
            rules.append(rule)
        }
        servers = try input.selectors()
        agents = try input.selectors()
        exits = try input.selectors()
        try input.reader.finish()
        (grants, settings) = try input.appendix()
        guard exceededLimit == nil else { throw .field("size") }
    }

    private var exceededLimit: PolicyProblem? {
        if rules.count > PolicyLimits.rules { return .tooManyRules }
        if rules.lazy.flatMap(\.allow).count > PolicyLimits.services { return .tooManyServices }
        let ranges = networks.values.lazy.flatMap(\.ranges).count
        return ranges > PolicyLimits.ranges ? .tooManyRanges : nil
    }

    private static func isValidName(_ name: String) -> Bool {
        (1...PolicyLimits.nameLength).contains(name.utf8.count)
            && name.utf8.allSatisfy { (0x21...0x7E).contains($0) }
    }
}

/// Starts the entries of the name table that hold the grants and settings, in base64. Earlier releases
/// reject new fields and then deny all traffic, but they skip unused names.
private let appendixMark: String = "+"

private struct PolicyWriter {
    var writer = ByteWriter()
    /// The position of each name and key in its table.
    var names: [String: Int] = [:]
    var keys: [Bytes32: Int] = [:]
    /// A count or a position did not fit its two bytes.
    var hasOverflowed = false

    mutating func list<Item>(_ items: [Item], _ write: (inout PolicyWriter, Item) -> Void) {
        number(items.count)
        for item in items { write(&self, item) }
    }

    mutating func name(_ name: String) {
        let position = names[name] ?? names.count
        names[name] = position
        number(position)
    }

    mutating func key(_ key: Bytes32) {
        let position = keys[key] ?? keys.count
        keys[key] = position
        number(position)
    }

    mutating func selectors(_ selectors: [AccessSelector]) {
        list(selectors) { $0.selector($1) }
    }

    private mutating func selector(_ selector: AccessSelector) {
        switch selector {
        case .everyone: tag(1)
        case .group(let group):
            tag(2)
            name(group)
        case .machine(let node):
            tag(3)
            key(node.bytes)
        case .guest(let guest):
            tag(4)
            key(guest)
        case .network(let network):
            tag(5)
            name(network)
        case .internet: tag(6)
        }
    }

    mutating func service(_ service: AccessService) {
        switch service {
        case .all: tag(1)
        case .ping: tag(2)
        case .tcp(let ports), .udp(let ports):
            tag(service == .tcp(ports) ? 3 : 4)
            writer.write(ports.lowerBound)
            writer.write(ports.upperBound)
        case .ipProtocol(let number):
            tag(5)
            writer.write(number)
        }
    }

    mutating func appendix(_ grants: [PolicyGrant], _ settings: [PolicySetting]) -> [String] {
        guard !grants.isEmpty || !settings.isEmpty else { return [] }
        let main = writer
        writer = ByteWriter()
        defer { writer = main }
        list(grants) { body, grant in
            body.selectors(grant.from)
            body.selectors(grant.to)
            body.writer.write(grant.access.rawValue)
        }
        list(settings) { body, setting in
            body.selector(setting.target)
            body.name(setting.option)
            body.list(setting.values) {
                $0.writer.write(shortText: $1, limit: PolicySetting.valueLimit)
            }
        }
        let bytes = writer.bytes
        return stride(from: 0, to: bytes.count, by: 45).map {
            appendixMark + bytes[$0...].prefix(45).base64
        }
    }

    private mutating func tag(_ tag: UInt8) {
        writer.write(tag)
    }

    private mutating func number(_ value: Int) {
        if value > UInt16.max { hasOverflowed = true }
        writer.write(UInt16(clamping: value))
    }
}

private struct PolicyDecoder {
    var reader: ByteReader
    var names: [String] = []
    var keys: [Bytes32] = []

    /// Reads a list's count. Every item consumes input, which bounds the work.
    mutating func items() throws(DecodingFailure) -> Range<UInt16> {
        0..<(try reader.readUInt16())
    }

    mutating func name() throws(DecodingFailure) -> String {
        let position = Int(try reader.readUInt16())
        guard position < names.count, !names[position].hasPrefix(appendixMark) else {
            throw .field("name")
        }
        return names[position]
    }

    mutating func key() throws(DecodingFailure) -> Bytes32 {
        let position = Int(try reader.readUInt16())
        guard position < keys.count else { throw .field("key") }
        return keys[position]
    }

    mutating func range() throws(DecodingFailure) -> IPPrefix {
        guard let address = IPAddress(bytes: try reader.readShortBytes()),
            let range = IPPrefix(address, length: Int(try reader.readByte()))
        else { throw .field("range") }
        return range
    }

    mutating func selectors() throws(DecodingFailure) -> [AccessSelector] {
        var selectors: [AccessSelector] = []
        for _ in try items() { selectors.append(try selector()) }
        return selectors
    }

    private mutating func selector() throws(DecodingFailure) -> AccessSelector {
        switch try reader.readByte() {
        case 1: .everyone
        case 2: .group(try name())
        case 3: .machine(NodeID(try key()))
        case 4: .guest(try key())
        case 5: .network(try name())
        case 6: .internet
        default: throw .field("selector")
        }
    }

    /// Skips trailing bytes, because the appendix holds no restrictions.
    mutating func appendix() throws(DecodingFailure) -> ([PolicyGrant], [PolicySetting]) {
        var bytes: [UInt8] = []
        for name in names where name.hasPrefix(appendixMark) {
            guard let part = [UInt8](base64: String(name.dropFirst())) else {
                throw .field("appendix")
            }
            bytes += part
        }
        guard !bytes.isEmpty else { return ([], []) }
        reader = ByteReader(bytes)
        var (grants, settings): ([PolicyGrant], [PolicySetting]) = ([], [])
        for _ in try items() {
            grants.append(
                PolicyGrant(
                    from: try selectors(), to: try selectors(),
                    access: MachineAccess(rawValue: try reader.readByte())))
        }
        for _ in try items() {
            let (target, option) = (try selector(), try name())
            var values: [String] = []
            for _ in try items() { values.append(try reader.readShortText()) }
            settings.append(PolicySetting(target: target, option: option, values: values))
        }
        return (grants, settings)
    }

    mutating func service() throws(DecodingFailure) -> AccessService {
        switch try reader.readByte() {
        case 1: return .all
        case 2: return .ping
        case 3: return .tcp(try ports())
        case 4: return .udp(try ports())
        case 5: return .ipProtocol(try reader.readByte())
        default: throw .field("service")
        }
    }

    private mutating func ports() throws(DecodingFailure) -> ClosedRange<UInt16> {
        let (low, high) = (try reader.readUInt16(), try reader.readUInt16())
        guard low <= high else { throw .field("ports") }
        return low...high
    }
}
