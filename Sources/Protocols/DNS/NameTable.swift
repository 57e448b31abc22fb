import MeshBase
import NetAddress

/// An immutable snapshot of the mesh's DNS records. It is rebuilt when the ledger changes and
/// passed to the DNS server's thread.
///
/// It is authoritative for the zone and for the reverse zones of the overlay's prefixes (RFC 1035
/// section 3.5, RFC 3596 section 2.5). Queries for those zones are never forwarded.
package struct NameTable: Sendable {
    package let zone: DNSName
    /// Hostnames that could not be added to the zone, to report in a warning.
    package let rejectedHosts: [String]
    package let reserved: ReservedNames
    let reverseZones: [ReverseZone]
    let reverseHosts: [ReverseHost]
    /// The overlay's prefixes.
    let prefixes: [IPPrefix]
    /// Records by owner name. Empty non-terminals are included so that they exist (RFC 4592 section
    /// 2.2.2).
    private let owners: [DNSName: [ResourceRecord]]
    /// The fallback for names without records. The first matching pattern wins.
    private let patterns: [PatternRecords]
    private let startOfAuthority: StartOfAuthority
    private let nameServer: DNSName
    /// Whether an address is omitted from the responses to a client, which is `nil` on this machine.
    /// `owner` is what the address's name is reserved for, because Services can share an address.
    package var isHidden: (@Sendable (IPAddress, _ owner: String?, _ client: IPAddress?) -> Bool)?

    /// The TTL of positive answers in seconds. It is short because machines join and leave.
    package static let positiveTTL: UInt32 = 20
    /// The TTL of negative answers in seconds. It is short so that a new machine resolves quickly.
    package static let negativeTTL: UInt32 = 10
    /// The maximum length of a CNAME chain within the zone, which also stops loops.
    static let maximumAliases = 8
    /// The maximum number of name bytes matched against patterns per query: enough for the query
    /// name and one CNAME target.
    private static let maximumPatternInput = 2 * DNSName.maximumLength
    /// The limit on owner names: enough for 10,000 machines with services, in about 10 MB.
    static let maximumOwners = 65_536

    /// - Parameters:
    ///   - zone: For example `mesh.internal`.
    ///   - nameServer: This node's hostname in the zone, used for the NS record.
    ///   - serial: The SOA serial, which increases with every published change.
    ///   - prefixes: The overlay's prefixes, whose reverse zones the table serves.
    ///   - hosts: Names relative to the zone, with their overlay addresses.
    ///   - records: Other records in the zone (services, aliases, `*.` wildcards).
    ///   - patterns: Records for names that match no host, record or wildcard.
    ///   - reserved: The caller omits the members' records at these names.
    package init(
        zone: DNSName, nameServer: String, serial: UInt32, prefixes: [IPPrefix],
        hosts: [HostEntry], records: [ResourceRecord] = [], patterns: [PatternRecords] = [],
        reserved: ReservedNames = ReservedNames()
    ) {
        var builder = NameTableBuilder(zone: zone)
        for host in hosts { builder.add(host) }
        for record in records { builder.add(record) }
        let primary = DNSName(nameServer)?.appending(zone) ?? zone
        self.zone = zone
        self.nameServer = primary
        rejectedHosts = builder.rejected
        startOfAuthority = StartOfAuthority(
            primary: primary,
            mailbox: zone.prepending(Array("hostmaster".utf8)) ?? zone, serial: serial,
            refresh: 3600, retry: 600, expire: 86_400, minimum: NameTable.negativeTTL)
        owners = builder.owners
        self.patterns = patterns
        self.reserved = reserved
        self.prefixes = prefixes
        reverseZones = prefixes.sorted().flatMap(ReverseZone.zones)
        reverseHosts = builder.reverse.sorted()
    }

    /// Creates an empty zone, for use before any records are known.
    package init(zone: DNSName) {
        self.init(zone: zone, nameServer: "ns", serial: 1, prefixes: [], hosts: [])
    }

    /// The apexes of the reverse zones.
    package var reverseApexes: [DNSName] { reverseZones.map(\.apex) }

    /// Whether the table is authoritative for `name`. Such names are never forwarded.
    package func owns(_ name: DNSName) -> Bool {
        authority(over: name) != nil
    }

    /// The apex of the zone that holds `name`.
    private func authority(over name: DNSName) -> DNSName? {
        if name.isWithin(zone) { return zone }
        return reverseZones.first { name.isWithin($0.apex) }?.apex
    }

    /// Answers `question`, or returns `nil` if the table is not authoritative for it.
    ///
    /// - Parameter client: `nil` for a client on this machine.
    package func answer(_ question: DNSQuestion, for client: IPAddress? = nil) -> NameAnswer? {
        guard let apex = authority(over: question.name) else { return nil }
        var answer = NameAnswer()
        if question.type == .axfr || question.type == .ixfr {
            answer.code = .refused
            return answer
        }
        if apex == zone {
            resolve(question, for: client, into: &answer)
        } else {
            resolveReverse(question, apex: apex, for: client, into: &answer)
        }
        if answer.needsAuthority {
            answer.authorities.append(
                ResourceRecord(apex, .soa(startOfAuthority), ttl: NameTable.negativeTTL))
        }
        return answer
    }

    private func resolve(
        _ question: DNSQuestion, for client: IPAddress?, into answer: inout NameAnswer
    ) {
        var name = question.name
        var patternInput = 0
        for _ in 0..<NameTable.maximumAliases {
            var found = lookUp(name)
            if found == nil, !patterns.isEmpty, reserved.owner(of: name) == nil {
                patternInput += name.wire.count
                guard patternInput <= NameTable.maximumPatternInput else { break }
                found = matchPattern(name)
            }
            guard let records = found.flatMap({ visible($0, to: client) }),
                !records.isEmpty || !isAttributeOfHiddenHost(name, to: client)
            else {
                answer.code = .nameError
                answer.needsAuthority = true
                return
            }
            let matching = records.selected(by: question.type)
            if !matching.isEmpty {
                answer.answers += matching
                answer.additionals += visible(glue(for: matching), to: client) ?? []
                return
            }
            guard let alias = records.first(where: { $0.type == .cname }),
                case .cname(let target) = alias.data
            else {
                answer.needsAuthority = true
                return
            }
            answer.answers.append(alias)
            guard target.isWithin(zone) else {
                if !owns(target) { answer.externalTarget = target }
                return
            }
            name = target
        }
        answer.code = .serverFailure
        answer.answers = []
    }

    /// Records at `name`, through a wildcard when the name does not exist (RFC 4592); `nil` when
    /// neither exists.
    private func lookUp(_ name: DNSName) -> [ResourceRecord]? {
        if name == zone { return apexRecords(zone) + (owners[zone] ?? []) }
        if let records = owners[name] { return records }
        var ancestor = name.parent
        while let candidate = ancestor, candidate.isWithin(zone) {
            let wildcard = candidate.prepending([UInt8(ascii: "*")])
            if let wildcard, let records = owners[wildcard] {
                guard reserved.applies(wildcard, to: name, in: zone) else { return nil }
                return records.map {
                    ResourceRecord(name, $0.data, ttl: $0.ttl, recordClass: $0.recordClass)
                }
            }
            // Only the closest encloser's wildcard applies.
            if candidate == zone || owners[candidate] != nil { break }
            ancestor = candidate.parent
        }
        return nil
    }

    /// Omits hidden addresses and the records that point to a hidden host. Returns `nil` if the name
    /// has no other records, so that it appears not to exist.
    private func visible(_ records: [ResourceRecord], to client: IPAddress?) -> [ResourceRecord]? {
        guard isHidden != nil, !records.isEmpty else { return records }
        let shown = records.filter { record in
            switch record.data {
            case .address(let address): !hides(address, named: record.name, from: client)
            case .srv(let service): !hides(host: service.target, from: client)
            case .cname(let name), .mx(_, let name): !hides(host: name, from: client)
            case .ns, .ptr, .soa, .txt, .opaque: true
            }
        }
        return shown.isEmpty ? nil : shown
    }

    func hides(_ address: IPAddress, named name: DNSName, from client: IPAddress?) -> Bool {
        isHidden?(address, reserved.owner(of: name), client) == true
    }

    /// Whether the name has addresses, and all of them are hidden.
    private func hides(host: DNSName, from client: IPAddress?) -> Bool {
        var hasAddress = false
        for record in owners[host] ?? [] {
            guard case .address(let address) = record.data else { continue }
            guard hides(address, named: host, from: client) else { return false }
            hasAddress = true
        }
        return hasAddress
    }

    /// The empty name `_tcp.HOST` would reveal that the host exists.
    private func isAttributeOfHiddenHost(_ name: DNSName, to client: IPAddress?) -> Bool {
        guard isHidden != nil, name.isUnderscored, let host = name.parent else { return false }
        return hides(host: host, from: client)
    }

    private func matchPattern(_ name: DNSName) -> [ResourceRecord]? {
        let labels = name.labels.dropLast(zone.labels.count)
        let dotted = Array(labels.joined(separator: [UInt8(ascii: ".")]))
        return patterns.first { $0.pattern.matches(dotted) }?.records
            .map { ResourceRecord(name, $0.data, ttl: $0.ttl) }
    }

    func apexRecords(_ apex: DNSName) -> [ResourceRecord] {
        [
            ResourceRecord(apex, .soa(startOfAuthority), ttl: NameTable.positiveTTL),
            ResourceRecord(apex, .ns(nameServer), ttl: NameTable.positiveTTL),
        ]
    }

    /// Returns the address records of the targets of `records`, which saves the client a query.
    private func glue(for records: [ResourceRecord]) -> [ResourceRecord] {
        var result: [ResourceRecord] = []
        for record in records.prefix(8) {
            let target: DNSName
            switch record.data {
            case .srv(let service): target = service.target
            case .ns(let name), .mx(_, let name): target = name
            case .address, .cname, .ptr, .soa, .txt, .opaque: continue
            }
            result += (owners[target] ?? []).filter { $0.type == .a || $0.type == .aaaa }
        }
        return result
    }
}

/// A machine's name and addresses.
package struct HostEntry: Hashable, Sendable {
    /// Relative to the zone: `node-1`, or `web.rack2`.
    package var name: String
    package var addresses: [IPAddress]
    /// The addresses also belong to another name, and reverse lookups return only that name.
    package var isAlias: Bool

    package init(name: String, addresses: [IPAddress], isAlias: Bool = false) {
        self.name = name
        self.addresses = addresses
        self.isAlias = isAlias
    }
}

/// The result of a lookup in a ``NameTable``.
package struct NameAnswer: Hashable, Sendable {
    package var code = ResponseCode.noError
    package var answers: [ResourceRecord] = []
    package var authorities: [ResourceRecord] = []
    package var additionals: [ResourceRecord] = []
    /// The name or the type does not exist, so the SOA record belongs in the authority section
    /// (RFC 2308 section 2).
    var needsAuthority = false
    /// The target of the last CNAME, if it is outside the table's zones.
    var externalTarget: DNSName?
    /// The name is outside our zones, so the response is not authoritative.
    var isForeign = false
}

extension [ResourceRecord] {
    /// Returns the records of type `asked`. ANY returns only the first RRset, to limit
    /// amplification (RFC 8482 section 4.1).
    func selected(by asked: RecordType) -> [ResourceRecord] {
        guard let type = asked == .any ? first?.type : asked else { return [] }
        return filter { $0.type == type }
    }
}

/// Collects the records of a table while it is built.
private struct NameTableBuilder {
    let zone: DNSName
    var owners: [DNSName: [ResourceRecord]] = [:]
    var reverse: [ReverseHost] = []
    var rejected: [String] = []

    mutating func add(_ host: HostEntry) {
        guard let relative = DNSName(host.name), !relative.isRoot,
            let name = relative.appending(zone), reserve(name)
        else {
            rejected.append(host.name)
            return
        }
        for address in host.addresses.sorted() {
            let record = ResourceRecord(name, .address(address), ttl: NameTable.positiveTTL)
            owners[name, default: []].append(record)
            if !host.isAlias { reverse.append(ReverseHost(address: address, name: name)) }
        }
    }

    mutating func add(_ record: ResourceRecord) {
        guard record.name.isWithin(zone), reserve(record.name) else {
            rejected.append(record.name.description)
            return
        }
        owners[record.name, default: []].append(record)
    }

    /// Creates `name` and its ancestors in the zone.
    private mutating func reserve(_ name: DNSName) -> Bool {
        guard owners.count < NameTable.maximumOwners else { return false }
        var current: DNSName? = name
        while let existing = current, existing != zone, owners[existing] == nil {
            owners[existing] = []
            current = existing.parent
        }
        return true
    }
}
