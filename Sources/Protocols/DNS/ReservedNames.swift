import NetAddress

/// The names of a zone that belong to its cluster. No record, wildcard or pattern of a member
/// applies to them, even while they have no address.
package struct ReservedNames: Hashable, Sendable {
    private var names: [DNSName: String] = [:]
    /// By the parent of a wildcard.
    private var subtrees: [DNSName: String] = [:]

    /// Clients look these up through the search list to find a proxy, a router or themselves.
    private static let implicitLabels: Set<String> = ["localhost", "wpad", "isatap"]

    package init() {}

    /// Reserves `name`, unless it has an owner. A wildcard also reserves the names that it covers,
    /// except directly under `zone`, where it would leave members no name.
    package mutating func reserve(_ name: DNSName, in zone: DNSName, for owner: String) {
        guard names[name] == nil else { return }
        names[name] = owner
        if name.labels.first == [UInt8(ascii: "*")], let parent = name.parent, parent != zone {
            subtrees[parent] = owner
        }
    }

    /// A name such as `_http._tcp.NAME` belongs to the owner of `NAME` (RFC 8552).
    package func owner(of name: DNSName) -> String? {
        guard !names.isEmpty else { return nil }
        var (current, isSameHost) = (name, true)
        while let parent = current.parent {
            if isSameHost, let owner = names[current] { return owner }
            if let owner = subtrees[parent] { return owner }
            isSameHost = isSameHost && current.isUnderscored
            current = parent
        }
        return nil
    }

    /// A pattern has no owner. It only does not apply to reserved names.
    package func owner(ofPublished published: PublishedOwner) -> String? {
        if case .name(let name) = published { owner(of: name) } else { nil }
    }

    /// Whether the records of `wildcard` apply to `name`, which it covers and which does not exist.
    func applies(_ wildcard: DNSName, to name: DNSName, in zone: DNSName) -> Bool {
        guard names[wildcard] != nil, wildcard.parent == zone else {
            return owner(of: name) == nil || owner(of: wildcard) != nil
        }
        // Pods append the zone to every name with fewer than five dots, such as example.com.
        guard name.parent == zone, let bytes = name.labels.first else { return false }
        let label = String(decoding: bytes.map(foldCase), as: UTF8.self)
        return label.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "-") }
            && !Self.implicitLabels.contains(label)
            && names[name] == nil
    }
}

extension DNSName {
    var isUnderscored: Bool { !isRoot && wire[1] == UInt8(ascii: "_") }
}

/// Looks up the names that an operator types: relative to the zone, or in it.
extension NameTable {
    /// Returns what the name is reserved for.
    package func owner(ofName text: String) -> String? {
        PublishedName.owner(text, zone: zone).flatMap(reserved.owner(ofPublished:))
    }

    package func addresses(ofName text: String) -> [IPAddress] {
        guard case .name(let name)? = PublishedName.owner(text, zone: zone) else { return [] }
        return [RecordType.a, .aaaa].flatMap { answer(DNSQuestion(name, $0))?.answers ?? [] }
            .compactMap { if case .address(let address) = $0.data { address } else { nil } }
    }
}
