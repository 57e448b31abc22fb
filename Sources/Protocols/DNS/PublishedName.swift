import MeshBase

/// The owner of published records: a name in the zone, or every name that matches a pattern.
package enum PublishedOwner: Hashable, Sendable {
    /// A fully qualified name.
    case name(DNSName)
    case pattern(NamePattern)
}

package struct PublishedRecord: Hashable, Sendable {
    /// Seconds.
    package var ttl: UInt32
    package var data: RecordData

    package init(_ data: RecordData, ttl: UInt32 = NameTable.positiveTTL) {
        self.ttl = ttl
        self.data = data
    }
}

/// The records that one member publishes under one name, stored as an entry in the ledger's `dns`
/// bucket.
///
/// The key is the name relative to the zone (`@` for the apex, a `*.` prefix for a wildcard), or a
/// pattern between slashes. The value has one record per line: `TTL TYPE DATA` in presentation
/// format.
package struct PublishedName: Hashable, Sendable {
    package let owner: PublishedOwner
    package var records: [PublishedRecord]

    /// One day, the longest that resolvers cache a record.
    package static let maximumTTL: UInt32 = 86_400
    /// More would not fit in a UDP response or in a 4 KiB ledger value.
    package static let maximumRecords = 64

    package init(owner: PublishedOwner, records: [PublishedRecord]) {
        self.owner = owner
        self.records = records
    }

    /// Parses `text`. Returns `nil` if it is neither a name in `zone` nor a pattern.
    package static func owner(_ text: String, zone: DNSName) -> PublishedOwner? {
        if text.utf8.count >= 2, text.hasPrefix("/"), text.hasSuffix("/") {
            return NamePattern(String(text.dropFirst().dropLast())).map { .pattern($0) }
        }
        if text == "@" { return .name(zone) }
        guard let name = DNSName(text), !name.isRoot else { return nil }
        if name.isWithin(zone) { return .name(name) }
        guard !text.hasSuffix(".") else { return nil }
        return name.appending(zone).map { .name($0) }
    }

    /// Returns the canonical ledger key for `owner`.
    package static func key(_ owner: PublishedOwner, zone: DNSName) -> String {
        switch owner {
        case .pattern(let pattern): return "/\(pattern.text)/"
        case .name(let name):
            guard name != zone else { return "@" }
            let labels = name.labels.dropLast(zone.labels.count).map { $0.map(foldCase) }
            return DNSName(labels: labels)?.description ?? "@"
        }
    }

    package var value: [UInt8] {
        Array(
            records.map { "\($0.ttl) \($0.data.type) \($0.data.text)" }.joined(separator: "\n").utf8
        )
    }

    /// Parses a ledger entry. Invalid lines are skipped, so that record types from a newer version
    /// do not invalidate the rest. Returns `nil` if no record remains.
    package init?(key: String, value: [UInt8], zone: DNSName) {
        guard let owner = PublishedName.owner(key, zone: zone),
            PublishedName.key(owner, zone: zone) == key
        else { return nil }
        var records: [PublishedRecord] = []
        for line in String(decoding: value, as: UTF8.self).split(separator: "\n")
        where records.count < PublishedName.maximumRecords {
            if let record = PublishedRecord(line: line, zone: zone), !records.contains(record) {
                records.append(record)
            }
        }
        guard !records.isEmpty else { return nil }
        self.init(owner: owner, records: records)
    }
}

extension PublishedName {
    /// An upper estimate of the memory needed to serve it, in bytes. It includes the name's
    /// ancestors, and a second copy for when the table is replaced.
    package var footprint: Int {
        let ofOwner =
            switch owner {
            case .name(let name): name.labels.count * (64 + name.wire.count)
            case .pattern(let pattern): 48 * pattern.size
            }
        return records.reduce(256 + ofOwner) { $0 + 512 + $1.data.heapBytes }
    }
}

extension RecordData {
    /// Each array has about 64 bytes of overhead.
    fileprivate var heapBytes: Int {
        switch self {
        case .address, .soa: 0
        case .ns(let name), .cname(let name), .ptr(let name), .mx(_, let name): 64 + name.wire.count
        case .srv(let service): 64 + service.target.wire.count
        case .txt(let strings): strings.reduce(0) { $0 + 64 + $1.count }
        case .opaque(_, let bytes): 64 + bytes.count
        }
    }
}

extension PublishedRecord {
    /// `[TTL] TYPE DATA`.
    init?(line: Substring, zone: DNSName) {
        var words = line.split(separator: " ", maxSplits: 1)
        var ttl = NameTable.positiveTTL
        if let number = words.first.flatMap({ UInt32($0) }) {
            guard words.count == 2, number <= PublishedName.maximumTTL else { return nil }
            ttl = number
            words = words[1].split(separator: " ", maxSplits: 1)
        }
        guard words.count == 2, let type = RecordType(String(words[0])),
            let data = try? RecordData(type, text: String(words[1]), zone: zone)
        else { return nil }
        self.init(data, ttl: ttl)
    }
}
