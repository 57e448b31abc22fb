import NetAddress

/// Selects which published records are served. The result is the same on all nodes that have the
/// same ledger and the same view of liveness.
///
/// - Only a machine itself can publish records at its hostname, and never a CNAME.
/// - At any other name, the records of all authors are merged. A CNAME excludes all other records
///   (RFC 1034 section 3.6.2), so in a conflict the author with the lowest ID wins.
/// - A record that points to an offline machine is omitted only while its name has another target. A
///   name without records would send clients on to their next search domain.
package struct PublishedZone: Hashable, Sendable {
    package private(set) var records: [ResourceRecord] = []
    package private(set) var patterns: [PatternRecords] = []

    /// The limit on the total size of all patterns, which bounds the steps per byte of an unknown
    /// name. A typical pattern has twenty instructions.
    private static let maximumPatternSize = 8 * NamePattern.maximumInstructions
    /// The limit on records per name across all authors: one address for each machine in a large
    /// mesh.
    static let maximumRecordsOfName = 1_024

    /// - Parameters:
    ///   - machines: Every machine, alive or not, with its name relative to the zone.
    ///   - publications: Sorted by author ID, then by key.
    package init(zone: DNSName, machines: [PublishedMachine], publications: [Publication]) {
        let hosts = MachineNames(zone: zone, machines: machines)
        var claimed: [DNSName: Claim] = [:]
        var order: [DNSName] = []
        for publication in publications {
            switch publication.content.owner {
            case .pattern(let pattern):
                patterns.append(
                    PatternRecords(
                        pattern: pattern, records: hosts.served(publication.content.records)))
            case .name(let name):
                if let machine = hosts.owner(of: name), machine != publication.author { continue }
                let isHost = hosts.owner(of: name) != nil
                for record in publication.content.records {
                    let isAlias = record.data.type == .cname
                    if isAlias, isHost || name == zone { continue }
                    if claimed[name] == nil { order.append(name) }
                    claimed[name, default: Claim(isAlias: isAlias)].add(record)
                }
            }
        }
        var room = PublishedZone.maximumPatternSize
        patterns.removeAll { rule in
            guard !rule.records.isEmpty, rule.pattern.size <= room else { return true }
            room -= rule.pattern.size
            return false
        }
        for name in order {
            records += hosts.served(claimed[name]?.records ?? []).map {
                ResourceRecord(name, $0.data, ttl: $0.ttl)
            }
        }
        records += browsingRecords(zone)
    }

    /// The served records by owner name or pattern.
    package var served: [PublishedOwner: Set<RecordData>] {
        var result: [PublishedOwner: Set<RecordData>] = [:]
        for record in records { result[.name(record.name), default: []].insert(record.data) }
        for rule in patterns {
            result[.pattern(rule.pattern), default: []].formUnion(rule.records.map(\.data))
        }
        return result
    }

    /// Returns the DNS-SD records for service type enumeration (RFC 6763 section 9) and browsing
    /// domains (section 11).
    private func browsingRecords(_ zone: DNSName) -> [ResourceRecord] {
        var types: Set<DNSName> = []
        for record in records where record.type == .ptr {
            let labels = record.name.labels.map { String(decoding: $0, as: UTF8.self).lowercased() }
            if labels.count == zone.labels.count + 2, labels[0].hasPrefix("_"),
                labels[1] == "_tcp" || labels[1] == "_udp"
            {
                types.insert(record.name)
            }
        }
        guard !types.isEmpty else { return [] }
        func below(_ text: String) -> DNSName? { DNSName(text)?.appending(zone) }
        var result: [ResourceRecord] = []
        if let all = below("_services._dns-sd._udp") {
            result += types.sorted().map {
                ResourceRecord(all, .ptr($0), ttl: NameTable.positiveTTL)
            }
        }
        for domain in ["b._dns-sd._udp", "lb._dns-sd._udp"].compactMap(below) {
            result.append(ResourceRecord(domain, .ptr(zone), ttl: NameTable.positiveTTL))
        }
        return result
    }

    /// The records of one name.
    private struct Claim {
        let isAlias: Bool
        var records: [PublishedRecord] = []
        var known: Set<RecordData> = []

        mutating func add(_ record: PublishedRecord) {
            guard (record.data.type == .cname) == isAlias, !(isAlias && !records.isEmpty),
                records.count < maximumRecordsOfName, known.insert(record.data).inserted
            else { return }
            records.append(record)
        }
    }
}

/// What one member publishes under one name.
package struct Publication: Hashable, Sendable {
    /// The author's index in the `machines` passed to
    /// ``PublishedZone/init(zone:machines:publications:)``.
    package var author: Int
    package var content: PublishedName

    package init(author: Int, content: PublishedName) {
        self.author = author
        self.content = content
    }
}

/// A machine's hostname, addresses and liveness.
package struct PublishedMachine: Hashable, Sendable {
    package var name: String
    package var addresses: [IPAddress]
    package var isAlive: Bool

    package init(name: String, addresses: [IPAddress], isAlive: Bool) {
        self.name = name
        self.addresses = addresses
        self.isAlive = isAlive
    }
}

/// Records for all names that a pattern matches.
package struct PatternRecords: Hashable, Sendable {
    let pattern: NamePattern
    let records: [PublishedRecord]
}

/// Maps hostnames to machines, and tracks the names and addresses of dead machines.
private struct MachineNames {
    private var owners: [DNSName: Int] = [:]
    private var deadNames: Set<DNSName> = []
    private var deadAddresses: Set<IPAddress> = []

    init(zone: DNSName, machines: [PublishedMachine]) {
        for (index, machine) in machines.enumerated() {
            guard let name = DNSName(machine.name)?.appending(zone) else { continue }
            owners[name] = index
            guard !machine.isAlive else { continue }
            deadNames.insert(name)
            deadAddresses.formUnion(machine.addresses)
        }
        for machine in machines where machine.isAlive {
            deadAddresses.subtract(machine.addresses)
        }
    }

    func owner(of name: DNSName) -> Int? { owners[name] }

    /// Omits the records of one name that point to an offline machine, if clients have an alternative.
    func served(_ records: [PublishedRecord]) -> [PublishedRecord] {
        let typesWithTarget = Set(records.filter { !isOffline($0.data) }.map(\.data.type))
        return records.filter { !isOffline($0.data) || !typesWithTarget.contains($0.data.type) }
    }

    private func isOffline(_ data: RecordData) -> Bool {
        switch data {
        case .address(let ip): deadAddresses.contains(ip)
        case .srv(let service): deadNames.contains(service.target)
        case .mx(_, let name): deadNames.contains(name)
        case .ptr, .cname, .ns, .soa, .txt, .opaque: false
        }
    }
}
