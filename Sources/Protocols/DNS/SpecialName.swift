import NetAddress

/// Names that mean the same everywhere, so that no server outside of this machine is asked for them.
enum SpecialName: CaseIterable {
    /// `localhost` and the names below: loopback addresses (RFC 6761 section 6.3).
    case localhost
    /// No such name exists (RFC 6761 section 6.4).
    case invalid
    /// Tor's: no such name exists in the DNS (RFC 7686).
    case onion

    /// `nil` for all other names.
    init?(_ name: DNSName) {
        guard let zone = SpecialName.zones.first(where: { name.isWithin($0.apex) }) else {
            return nil
        }
        self = zone.name
    }

    private static let zones = allCases.compactMap { name in
        DNSName("\(name)").map { (apex: $0, name: name) }
    }

    /// Answers `question`, whose name is this one.
    func answer(_ question: DNSQuestion) -> NameAnswer {
        var answer = NameAnswer()
        answer.isForeign = true
        if self == .localhost {
            let addresses: [IPAddress] = [.v4(0x7F00_0001), .v6(0, 1)]
            answer.answers = addresses.map {
                ResourceRecord(question.name, .address($0), ttl: SpecialName.lifetime)
            }.selected(by: question.type)
        } else {
            answer.code = .nameError
        }
        if answer.answers.isEmpty { answer.authorities = authority }
        return answer
    }

    /// Seconds; these answers never change.
    private static let lifetime: UInt32 = 10_800

    /// Clients keep a negative answer only with an SOA record (RFC 2308 section 5).
    private var authority: [ResourceRecord] {
        SpecialName.zones.filter { $0.name == self }.map { apex, _ in
            let start = StartOfAuthority(
                primary: apex, mailbox: apex, serial: 1, refresh: 3600, retry: 1200,
                expire: 604_800, minimum: SpecialName.lifetime)
            return ResourceRecord(apex, .soa(start), ttl: SpecialName.lifetime)
        }
    }
}
