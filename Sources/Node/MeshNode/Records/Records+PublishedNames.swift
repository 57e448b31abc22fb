import DNS
import Ledger
import MeshBase

/// The reason why adding or deleting a DNS record failed.
package enum NameProblem: Error, Hashable, Sendable {
    /// Neither a name in the zone nor a pattern between slashes.
    case owner(String)
    case record(RecordSyntaxError)
    /// The TTL exceeds ``PublishedName/maximumTTL``.
    case ttl
    /// The name is another machine's hostname.
    case hostName(String)
    /// The name belongs to the cluster.
    case reserved(String, owner: String)
    /// A CNAME cannot coexist with other records of the same name.
    case alias(String)
    /// The name already has ``PublishedName/maximumRecords`` records.
    case full
    /// This node publishes no such record.
    case missing
    case ledger(LedgerWriteError)
}

/// A DNS record that a member publishes.
package struct NameRecord: Hashable, Sendable {
    /// The ledger key: a name relative to the zone, or a pattern.
    package var name: String
    package var record: PublishedRecord
    package var author: NodeID
    /// Whether the DNS server currently serves the record.
    package var isServed: Bool
    /// What the cluster has reserved the name for, if it has.
    package var shadowedBy: String?
}

/// Manages the DNS records that users publish.
extension Records {
    /// Publishes a DNS record owned by this node.
    ///
    /// - Parameters:
    ///   - name: relative to the zone or in it, `@`, `*.NAME`, or a pattern between slashes.
    ///   - data: in presentation format.
    /// - Returns: the ledger key.
    mutating func publishName(
        _ name: String, type: String, data: String, ttl: UInt32?, besides members: [NodeID: Member],
        _ context: inout StepContext
    ) throws(NameProblem) -> String {
        guard let owner = PublishedName.owner(name, zone: names.zone) else { throw .owner(name) }
        guard let type = RecordType(type) else { throw .record(.type(type)) }
        let ttl = ttl ?? NameTable.positiveTTL
        guard ttl <= PublishedName.maximumTTL else { throw .ttl }
        let parsed: RecordData
        do throws(RecordSyntaxError) {
            parsed = try RecordData(type, text: data, zone: names.zone)
        } catch {
            throw .record(error)
        }
        try checkOwner(owner, type, hostnames(among: members))
        let key = PublishedName.key(owner, zone: names.zone)
        var content = publishedNames(of: node)[key] ?? PublishedName(owner: owner, records: [])
        content.records.removeAll { $0.data == parsed }
        guard content.records.allSatisfy({ ($0.data.type == .cname) == (type == .cname) }),
            type != .cname || content.records.isEmpty
        else { throw .alias(key) }
        guard content.records.count < PublishedName.maximumRecords else { throw .full }
        content.records.append(PublishedRecord(parsed, ttl: ttl))
        do throws(LedgerWriteError) {
            try put(bucket: LedgerBucket.names, key: key, value: content.value, &context)
        } catch {
            throw .ledger(error)
        }
        return key
    }

    private func checkOwner(
        _ owner: PublishedOwner, _ type: RecordType, _ hostnames: [NodeID: String]
    ) throws(NameProblem) {
        guard case .name(let name) = owner else { return }
        let key = PublishedName.key(owner, zone: names.zone)
        if name == names.zone, type == .cname { throw .alias("@") }
        if key == Cluster.controlPlaneName { throw .hostName(key) }
        if let holder = names.reserved.owner(of: name) { throw .reserved(key, owner: holder) }
        guard let machine = hostnames.first(where: { DNSName($0.value) == DNSName(key) }) else {
            return
        }
        guard machine.key == node else { throw .hostName(key) }
        if type == .cname { throw .alias(key) }
    }

    /// Deletes this node's records under `name`: all of them, those of `type`, or the one with
    /// `data`.
    ///
    /// - Returns: the deleted records.
    package mutating func deleteNameRecords(
        _ name: String, type: String?, data: String?, _ context: inout StepContext
    ) throws(NameProblem) -> [NameRecord] {
        guard let owner = PublishedName.owner(name, zone: names.zone) else { throw .owner(name) }
        let key = PublishedName.key(owner, zone: names.zone)
        guard var content = publishedNames(of: node)[key] else { throw .missing }
        let type = try type.map { text throws(NameProblem) in
            guard let type = RecordType(text) else { throw .record(.type(text)) }
            return type
        }
        var parsed: RecordData?
        if let type, let data {
            do throws(RecordSyntaxError) {
                parsed = try RecordData(type, text: data, zone: names.zone)
            } catch {
                throw .record(error)
            }
        }
        let isMeant = { (record: PublishedRecord) in
            (type == nil || record.data.type == type) && (parsed == nil || record.data == parsed)
        }
        let gone = content.records.filter(isMeant)
        guard !gone.isEmpty else { throw .missing }
        content.records.removeAll(where: isMeant)
        do throws(LedgerWriteError) {
            if content.records.isEmpty {
                try delete(bucket: LedgerBucket.names, key: key, &context)
            } else {
                try put(bucket: LedgerBucket.names, key: key, value: content.value, &context)
            }
        } catch {
            throw .ledger(error)
        }
        return gone.map { NameRecord(name: key, record: $0, author: node, isServed: false) }
    }

    private func publishedNames(of author: NodeID) -> [String: PublishedName] {
        zoneContent.published.content(of: author, in: ledger, zone: names.zone)
    }

    /// Reports whose records are not served because the zone is full.
    func zoneProblem(among members: [NodeID: Member]) -> Diagnostic? {
        let authors = zoneContent.published.overBudgetAuthors
        guard let example = authors.contains(node) ? node : authors.min() else { return nil }
        let others = authors.count > 1 ? " and of \(authors.count - 1) more" : ""
        let name = hostnames(among: members)[example] ?? example.short
        let remove = Remedy(
            .local(.removeName, on: .described("the machines that added unused records"))
        )
        return Diagnostic(
            .dnsZoneFull,
            "the DNS zone is full, so the records of member \(example.short)\(others) are not served",
            remedy: example == node
                ? remove
                : remove.or(
                    .admin(.revoke(example)),
                    "if you no longer use \(name)"))
    }

    /// The records of this machine and of all members that fit the budget, by name and then author.
    package var nameRecords: [NameRecord] {
        var result: [NameRecord] = []
        let served = zoneContent.zone?.served ?? [:]
        for author in zoneContent.published.authors
        where author == node || !zoneContent.published.overBudgetAuthors.contains(author) {
            for (key, content) in publishedNames(of: author) {
                result += content.records.map {
                    NameRecord(
                        name: key, record: $0, author: author,
                        isServed: served[content.owner]?.contains($0.data) ?? false,
                        shadowedBy: names.reserved.owner(ofPublished: content.owner))
                }
            }
        }
        result.removeAll { hidden[$0.author] != nil }
        return result.sorted { ($0.name, $0.author) < ($1.name, $1.author) }
    }
}
