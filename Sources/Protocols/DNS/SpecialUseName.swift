import NetAddress

/// Special-use domain names, which are answered locally and never forwarded.
enum SpecialUseName: CaseIterable {
    /// `localhost` and its subdomains resolve to loopback (RFC 6761 section 6.3).
    case localhost
    /// Always NXDOMAIN (RFC 6761 section 6.4).
    case invalid
    /// Tor names. Always NXDOMAIN (RFC 7686).
    case onion

    /// `nil` for all other names.
    init?(_ name: DNSName) {
        guard let zone = SpecialUseName.zones.first(where: { name.isWithin($0.apex) }) else {
            return nil
        }
        self = zone.name
    }

    private static let zones = allCases.compactMap { name in
        DNSName("\(name)").map { (apex: $0, name: name) }
    }

    /// Answers `question`, which must be for a name in this domain.
    func answer(_ question: DNSQuestion) -> NameAnswer {
        var answer = NameAnswer()
        answer.isForeign = true
        if self == .localhost {
            let addresses: [IPAddress] = [.v4(0x7F00_0001), .v6(0, 1)]
            answer.answers = addresses.map {
                ResourceRecord(question.name, .address($0), ttl: SpecialUseName.lifetime)
            }.selected(by: question.type)
        } else {
            answer.code = .nameError
        }
        if answer.answers.isEmpty { answer.authorities = authority }
        return answer
    }

    /// The TTL in seconds. These answers never change.
    private static let lifetime: UInt32 = 10_800

    /// Clients cache a negative answer only if it has an SOA record (RFC 2308 section 5).
    private var authority: [ResourceRecord] {
        SpecialUseName.zones.filter { $0.name == self }.map { apex, _ in
            let start = StartOfAuthority(
                primary: apex, mailbox: apex, serial: 1, refresh: 3600, retry: 1200,
                expire: 604_800, minimum: SpecialUseName.lifetime)
            return ResourceRecord(apex, .soa(start), ttl: SpecialUseName.lifetime)
        }
    }
}
