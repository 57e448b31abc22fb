import NetAddress

extension PrefixMapping {
    /// The advertised address of a LAN address; `nil` for other addresses.
    package func map(_ address: IPAddress) -> IPAddress? {
        guard lan.contains(address) else { return nil }
        let host = zip(address.bytes, lan.address.bytes).map { $0 ^ $1 }
        return IPAddress(bytes: zip(host, advertised.address.bytes).map { $0 | $1 })
    }

    /// Maps a reverse name. Returns `nil` unless every address under the name is in the LAN.
    fileprivate func map(_ name: DNSName) -> DNSName? {
        guard let block = reversePrefix(of: name), block.length >= lan.length,
            let address = map(block.address)
        else { return nil }
        return IPPrefix(address, length: block.length).flatMap(reverseName)
    }
}

/// Translates between a client, which knows the advertised prefixes, and a DNS server on the LAN.
extension [PrefixMapping] {
    /// The question as the server must receive it.
    func lanQuestion(_ question: DNSQuestion) -> DNSQuestion {
        var asked = question
        for mapping in self {
            let inverse = PrefixMapping(lan: mapping.advertised, advertised: mapping.lan)
            if let name = inverse.map(question.name) { asked.name = name }
        }
        return asked
    }

    /// The server's response as the client that sent `question` must receive it.
    func advertisedResponse(_ bytes: [UInt8], to question: DNSQuestion) -> [UInt8] {
        guard !isEmpty, let original = try? DNSMessage(decoding: bytes) else { return bytes }
        var message = original
        message.questions = [question]
        let sections: [WritableKeyPath<DNSMessage, [ResourceRecord]>] = [
            \.answers, \.authorities, \.additionals,
        ]
        for section in sections {
            message[keyPath: section] = original[keyPath: section].map { advertised(record: $0) }
        }
        guard message != original else { return bytes }
        // The signatures no longer match.
        message.flags.remove(.authenticData)
        for section in sections { message[keyPath: section].removeAll { $0.type == .rrsig } }
        return message.encoded()
    }

    private func advertised(record: ResourceRecord) -> ResourceRecord {
        var record = record
        record.name = advertised(name: record.name)
        switch record.data {
        case .address(let ip): record.data = .address(advertised(address: ip))
        case .cname(let target): record.data = .cname(advertised(name: target))
        case .opaque(let type, var data) where type == .svcb || type == .https:
            for range in addressHintRanges(data) {
                guard let ip = IPAddress(bytes: data[range]) else { continue }
                data.replaceSubrange(range, with: advertised(address: ip).bytes)
            }
            record.data = .opaque(type, data)
        case .ns, .ptr, .soa, .mx, .txt, .srv, .opaque: break
        }
        return record
    }

    private func advertised(address: IPAddress) -> IPAddress {
        compactMap { $0.map(address) }.first ?? address
    }

    private func advertised(name: DNSName) -> DNSName {
        compactMap { $0.map(name) }.first ?? name
    }
}
