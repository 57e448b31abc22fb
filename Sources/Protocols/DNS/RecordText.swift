import MeshBase
import NetAddress

// The presentation format of records: RFC 1035 section 5.1, each type's own RFC, and the generic
// format of RFC 3597 section 5 for all other types.

/// An error in a record's presentation format.
package enum RecordSyntaxError: Error, Hashable, Sendable {
    /// The type is unknown or cannot be published.
    case type(String)
    /// The data does not match the given syntax.
    case form(String)
    /// A dotted name that is outside the zone and has no trailing dot.
    case ambiguousName(String)

    package var message: String {
        switch self {
        case .type(let text): "\(text) is not a supported record type"
        case .form(let form): "invalid record data: expected \(form)"
        case .ambiguousName(let name):
            "\(name) is ambiguous: it could be relative to the zone or fully qualified"
        }
    }

    package var fix: String {
        switch self {
        case .type: "use A, AAAA, CNAME, PTR, MX, TXT, SRV, NAPTR, CAA, TLSA, SVCB, HTTPS or TYPEn"
        case .form(let form): "specify \(form)"
        case .ambiguousName(let name): "for a fully qualified name, add a trailing dot: \(name)."
        }
    }
}

extension RecordType: CustomStringConvertible {
    private static let names: [(String, RecordType)] = [
        ("A", .a), ("NS", .ns), ("CNAME", .cname), ("SOA", .soa), ("PTR", .ptr),
        ("HINFO", .hinfo), ("MX", .mx), ("TXT", .txt), ("AAAA", .aaaa), ("SRV", .srv),
        ("NAPTR", .naptr), ("DNAME", .dname), ("OPT", .opt), ("DS", .ds), ("RRSIG", .rrsig),
        ("NSEC", .nsec), ("DNSKEY", .dnskey), ("NSEC3", .nsec3),
        ("NSEC3PARAM", .nsec3Parameters), ("TLSA", .tlsa), ("SVCB", .svcb), ("HTTPS", .https),
        ("IXFR", .ixfr), ("AXFR", .axfr), ("ANY", .any), ("CAA", .caa),
    ]

    package var description: String {
        RecordType.names.first { $0.1 == self }?.0 ?? "TYPE\(rawValue)"
    }

    package init?(_ text: String) {
        let upper = text.uppercased()
        if let known = RecordType.names.first(where: { $0.0 == upper }) {
            self = known.1
        } else if upper.hasPrefix("TYPE"), let number = UInt16(upper.dropFirst(4)) {
            self.init(rawValue: number)
        } else {
            return nil
        }
    }

    /// Whether users can publish this type. Excludes zone infrastructure, DNSSEC and meta types
    /// (RFC 6895 section 3.1).
    package var isPublishable: Bool {
        switch self {
        case .ns, .soa, .dname, .opt, .ds, .rrsig, .nsec, .dnskey, .nsec3, .nsec3Parameters: false
        default: rawValue != 0 && !(128...255).contains(rawValue)
        }
    }
}

extension RecordData {
    /// Parses the RDATA of a publishable record. Names without a trailing dot are relative to
    /// `zone`, unless they already end in it.
    package init(
        _ type: RecordType, text: String, zone: DNSName
    ) throws(RecordSyntaxError) {
        guard type.isPublishable else { throw .type("\(type)") }
        guard let words = RecordToken.split(text), !words.isEmpty else {
            throw .form("\(RecordData.form(of: type))")
        }
        var fields = RecordFields(words, zone: zone, form: RecordData.form(of: type))
        if fields.consumeGenericMarker() {
            let raw = try fields.rest { $0.hexBytes() }
            self = try RecordData(type, generic: raw, form: RecordData.genericForm)
            return
        }
        switch type {
        case .a, .aaaa:
            let ip = try fields.next { IPAddress($0.text) }
            guard ip.isIPv4 == (type == .a) else { throw fields.problem }
            self = .address(ip)
        case .cname: self = .cname(try fields.name())
        case .ptr: self = .ptr(try fields.name())
        case .mx: self = .mx(preference: try fields.number(), exchange: try fields.name())
        case .txt:
            var texts: [[UInt8]] = []
            repeat {
                let bytes = try fields.next { $0.bytes }
                // Long text is split into several strings, which clients concatenate (RFC 7208
                // section 3.3).
                for start in stride(from: 0, to: max(1, bytes.count), by: 255) {
                    texts.append(Array(bytes[start..<min(start + 255, bytes.count)]))
                }
            } while !fields.isAtEnd
            self = .txt(texts)
        case .srv:
            self = .srv(
                ServiceLocation(
                    priority: try fields.number(), weight: try fields.number(),
                    port: try fields.number(), target: try fields.name()))
        default: self = .opaque(type, try RecordData.composed(type, &fields))
        }
        guard fields.isAtEnd else { throw fields.problem }
    }

    /// Validates raw RDATA by decoding it as part of a message.
    private init(
        _ type: RecordType, generic raw: [UInt8], form: String
    ) throws(RecordSyntaxError) {
        var message = DNSMessage()
        message.answers = [ResourceRecord(.root, .opaque(type, raw), ttl: 0)]
        guard raw.count < 4096, let read = try? DNSMessage(decoding: message.encoded()),
            let record = read.answers.first
        else { throw .form(form) }
        self = record.data
    }

    private static func composed(
        _ type: RecordType, _ fields: inout RecordFields
    ) throws(RecordSyntaxError) -> [UInt8] {
        var writer = ByteWriter(capacity: 64)
        switch type {
        case .naptr:
            writer.write(try fields.number() as UInt16)
            writer.write(try fields.number() as UInt16)
            for _ in 0..<3 { writer.write(raw: try fields.characterString()) }
            writer.write(raw: try fields.name().wire)
        case .caa:
            writer.write(try fields.number() as UInt8)
            writer.write(raw: try fields.characterString())
            writer.write(raw: try fields.next { $0.bytes })
        case .tlsa:
            for _ in 0..<3 { writer.write(try fields.number() as UInt8) }
            writer.write(raw: try fields.rest { $0.hexBytes() })
        case .svcb, .https:
            writer.write(try fields.number() as UInt16)
            writer.write(raw: try fields.name().wire)
            writer.write(raw: try fields.serviceParameters())
        default: throw fields.problem
        }
        return writer.bytes
    }

    private static let genericForm = "\\# LENGTH HEX (RFC 3597)"

    private static func form(of type: RecordType) -> String {
        switch type {
        case .a: "an IPv4 address"
        case .aaaa: "an IPv6 address"
        case .cname, .ptr: "NAME"
        case .mx: "PREFERENCE NAME"
        case .txt: #""TEXT" ..."#
        case .srv: "PRIORITY WEIGHT PORT NAME"
        case .naptr: #"ORDER PREFERENCE "FLAGS" "SERVICE" "REGEXP" NAME"#
        case .caa: #"FLAGS TAG "VALUE""#
        case .tlsa: "USAGE SELECTOR MATCHING HEX"
        case .svcb, .https: "PRIORITY NAME [alpn=... port=... ipv4hint=... ipv6hint=...]"
        default: genericForm
        }
    }

    /// The presentation format, which round-trips through ``init(_:text:zone:)``.
    package var text: String {
        switch self {
        case .address(let ip): "\(ip)"
        case .ns(let name), .cname(let name), .ptr(let name): name.fullyQualifiedText
        case .soa(let soa):
            "\(soa.primary.fullyQualifiedText) \(soa.mailbox.fullyQualifiedText) \(soa.serial) \(soa.refresh) "
                + "\(soa.retry) \(soa.expire) \(soa.minimum)"
        case .mx(let preference, let exchange): "\(preference) \(exchange.fullyQualifiedText)"
        case .txt(let texts): texts.map(quotedText).joined(separator: " ")
        case .srv(let service):
            "\(service.priority) \(service.weight) \(service.port) \(service.target.fullyQualifiedText)"
        case .opaque(let type, let raw): opaqueText(type, raw)
        }
    }
}

extension DNSName {
    /// The name with a trailing dot.
    package var fullyQualifiedText: String { isRoot ? "." : "\(self)." }
}

/// One token of a record's text, with escapes resolved.
struct RecordToken {
    let bytes: [UInt8]
    /// The original text, for names, which have their own escaping.
    let text: String

    /// Splits at unquoted whitespace. Returns `nil` for an unterminated quote or escape.
    static func split(_ text: String) -> [RecordToken]? {
        var words: [RecordToken] = []
        let all = Array(text.utf8)
        var rest = all[...]
        while true {
            rest = rest.drop { $0 == UInt8(ascii: " ") || $0 == UInt8(ascii: "\t") }
            guard !rest.isEmpty else { return words }
            let start = rest.startIndex
            var bytes: [UInt8] = []
            var isQuoted = false
            while let byte = rest.first {
                if !isQuoted, byte == UInt8(ascii: " ") || byte == UInt8(ascii: "\t") { break }
                rest.removeFirst()
                switch byte {
                case UInt8(ascii: "\""): isQuoted.toggle()
                case UInt8(ascii: "\\") where !rest.isEmpty && rest.first != UInt8(ascii: "#"):
                    guard let escaped = DNSName.unescape(&rest) else { return nil }
                    bytes.append(escaped)
                case UInt8(ascii: "\n"), UInt8(ascii: "\r"), 0: return nil
                default: bytes.append(byte)
                }
            }
            guard !isQuoted else { return nil }
            let written = all[start..<rest.startIndex]
            words.append(RecordToken(bytes: bytes, text: String(decoding: written, as: UTF8.self)))
        }
    }

    func hexBytes() -> [UInt8]? { [UInt8](hex: String(decoding: bytes, as: UTF8.self)) }
}

/// A cursor over the tokens of one record.
struct RecordFields {
    private var words: ArraySlice<RecordToken>
    private let zone: DNSName
    private let form: String

    init(_ words: [RecordToken], zone: DNSName, form: String) {
        self.words = words[...]
        self.zone = zone
        self.form = form
    }

    var isAtEnd: Bool { words.isEmpty }
    var problem: RecordSyntaxError { .form(form) }

    mutating func next<Value>(_ read: (RecordToken) -> Value?) throws(RecordSyntaxError) -> Value {
        guard let word = words.popFirst(), let value = read(word) else { throw problem }
        return value
    }

    mutating func number<Number: FixedWidthInteger>() throws(RecordSyntaxError) -> Number {
        try next { $0.text.utf8.allSatisfy { (48...57).contains($0) } ? Number($0.text) : nil }
    }

    mutating func characterString() throws(RecordSyntaxError) -> [UInt8] {
        try next { $0.bytes.count <= 255 ? [UInt8($0.bytes.count)] + $0.bytes : nil }
    }

    /// Parses all remaining tokens and concatenates the results.
    mutating func rest(_ read: (RecordToken) -> [UInt8]?) throws(RecordSyntaxError) -> [UInt8] {
        var result: [UInt8] = []
        while !isAtEnd { result += try next(read) }
        return result
    }

    /// Consumes the `\# LENGTH` marker of RFC 3597, if present and if the length matches the data.
    mutating func consumeGenericMarker() -> Bool {
        guard words.first?.text == "\\#", words.count >= 2,
            let length = Int(words[words.startIndex + 1].text)
        else { return false }
        let digits = words.dropFirst(2).reduce(0) { $0 + $1.bytes.count }
        // Divide instead of multiplying: the length is untrusted, and doubling it could overflow.
        guard digits.isMultiple(of: 2), digits / 2 == length else { return false }
        words = words.dropFirst(2)
        return true
    }

    mutating func name() throws(RecordSyntaxError) -> DNSName {
        let text = try next { $0.text }
        return try DNSName(dataText: text, zone: zone, problem: problem)
    }

    /// `key=value` pairs of a service binding (RFC 9460 section 2.1), in the order of their keys.
    mutating func serviceParameters() throws(RecordSyntaxError) -> [UInt8] {
        var parameters: [UInt16: [UInt8]] = [:]
        while !isAtEnd {
            let (key, value) = try next { ServiceParameter.read($0.bytes) }
            guard value.count <= Int(UInt16.max), parameters.updateValue(value, forKey: key) == nil
            else { throw problem }
        }
        var writer = ByteWriter(capacity: 64)
        for (key, value) in parameters.sorted(by: { $0.key < $1.key }) {
            writer.write(key)
            writer.write(UInt16(value.count))
            writer.write(raw: value)
        }
        return writer.bytes
    }
}

extension DNSName {
    /// Parses a name in RDATA. Rejects a dotted name that is neither in the zone nor a service
    /// name: it is probably meant as fully qualified, but zone file rules would make it relative.
    init(dataText text: String, zone: DNSName, problem: RecordSyntaxError)
        throws(RecordSyntaxError)
    {
        guard !text.isEmpty, let name = DNSName(text) else { throw problem }
        if text.hasSuffix(".") || name.isWithin(zone) {
            self = name
            return
        }
        if text == "@" {
            self = zone
            return
        }
        let last = name.labels.last.map { String(decoding: $0, as: UTF8.self).lowercased() }
        guard name.labels.count == 1 || last == "_tcp" || last == "_udp" else {
            throw .ambiguousName(text)
        }
        guard let absolute = name.appending(zone) else { throw problem }
        self = absolute
    }
}
