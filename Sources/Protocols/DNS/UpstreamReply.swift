import MeshBase
import NetAddress

/// An upstream's response, stored in wire format so that serving it costs one copy. The OPT record
/// is removed, and the TTL offsets are recorded.
struct UpstreamReply {
    private let bytes: [UInt8]
    private let questionEnd: Int
    let code: ResponseCode
    /// Where the TTL fields are.
    private let ttlOffsets: [UInt16]
    /// How long the reply can be cached, in seconds. 0 if it is not cacheable.
    let lifetime: UInt32
    /// The maximum TTL sent to clients. Negative answers have a lower limit.
    private let ttlLimit: UInt32
    /// The upstream validated it (RFC 4035 section 3.2.3).
    private let isAuthentic: Bool
    /// Whether the rebinding filter removed any records.
    private(set) var wasFiltered = false

    /// TTLs are capped at one day, as is common for resolvers (RFC 8767 section 4).
    static let maximumLifetime: UInt32 = 86_400
    /// RFC 2308 section 5 suggests a cap of one to three hours, but new machines should resolve
    /// sooner.
    static let maximumNegativeLifetime: UInt32 = 300
    /// SERVFAIL may be cached for at most five minutes (RFC 2308 section 7.1).
    static let failureLifetime: UInt32 = 5
    /// The TTL of stale records (RFC 8767 section 4).
    static let staleLifetime: UInt32 = 30

    var size: Int { bytes.count }

    /// Whether the reply contains the requested records.
    var isPositive: Bool { code == .noError && ttlLimit == UpstreamReply.maximumLifetime }

    /// Whether the reply is an error that another upstream might not return.
    var isFailure: Bool { code != .noError && code != .nameError }

    /// Whether the server resolves only its own zones, as opposed to blocking this name.
    var refusesRecursion: Bool {
        code == .refused
            && !DNSFlags(rawValue: loadUInt16(bytes, at: 2)).contains(.recursionAvailable)
    }

    /// Validates every record in `bytes`, a response to `question`, and throws if one is malformed.
    /// Removes records with an address that `isForbidden` matches.
    init(
        _ bytes: [UInt8], question: DNSQuestion, isForbidden: (IPAddress) -> Bool = { _ in false }
    ) throws(DecodingFailure) {
        var walk = ReplyScanner(question: question)
        try walk.walk(bytes, isForbidden)
        if walk.foundForbidden || walk.optionsEnd ?? bytes.count != bytes.count {
            // A filtered record, or an OPT record that is not last. Both are rare enough to
            // re-encode the message.
            var message = try DNSMessage(decoding: bytes)
            guard walk.extendedCode == 0 else { throw .field("extended response code") }
            message.edns = nil
            if walk.foundForbidden {
                message.flags.remove(.authenticData)
                message.remove { $0.reachableAddresses.contains(where: isForbidden) }
            }
            self = try UpstreamReply(message.encoded(), question: question)
            wasFiltered = walk.foundForbidden
            return
        }
        guard walk.extendedCode == 0 else { throw .field("extended response code") }
        var kept = Array(bytes[..<(walk.optionsStart ?? bytes.count)])
        if walk.optionsStart != nil {
            storeUInt16(loadUInt16(kept, at: 10) - 1, into: &kept, at: 10)
        }
        self.bytes = kept
        questionEnd = walk.questionEnd
        let flags = DNSFlags(rawValue: loadUInt16(bytes, at: 2))
        code = flags.code
        isAuthentic = flags.contains(.authenticData)
        ttlOffsets = walk.ttlOffsets
        (lifetime, ttlLimit) = walk.lifetime(code)
    }

    /// Creates a SERVFAIL for a query that no upstream answered, so that the failure can be cached
    /// (RFC 9520).
    init(failureFor question: DNSQuestion) {
        var writer = DNSWriter(id: 0, flags: DNSFlags.response.with(.serverFailure))
        writer.write(question)
        bytes = writer.bytes
        questionEnd = writer.count
        code = .serverFailure
        ttlOffsets = []
        lifetime = UpstreamReply.failureLifetime
        ttlLimit = 0
        isAuthentic = false
    }

    /// The response for `query`, `age` seconds after the reply arrived.
    func render(for query: ClientQuery, age: UInt32, stale: Bool, limit: Int) -> [UInt8] {
        var options = query.responseOptions()
        if stale { options?.extendedError = EDNS.staleAnswer }
        let trailerSize = options?.size ?? 0
        let wantsAuthentic =
            query.flags.contains(.authenticData) || query.edns?.dnssecOK ?? false
        guard query.aliases.isEmpty else {
            return renderAliased(query, options: options, age: age, stale: stale, limit: limit)
        }
        guard bytes.count + trailerSize <= limit else {
            let answers = message(age: age, stale: stale)?.answers ?? []
            return query.truncatedResponse(code, answers: answers, limit: limit)
        }
        var response = [UInt8]()
        response.reserveCapacity(bytes.count + trailerSize)
        response.append(contentsOf: bytes)
        storeUInt16(query.id, into: &response, at: 0)
        var flags = query.responseFlags(code)
        if isAuthentic, wantsAuthentic, !stale { flags.insert(.authenticData) }
        storeUInt16(flags.rawValue, into: &response, at: 2)
        // Echo the client's case, which it may use as a nonce.
        for index in DNSReader.headerSize..<questionEnd {
            response[index] = query.bytes[index]
        }
        updateTTLs(in: &response, age: age, stale: stale)
        options?.append(to: &response)
        return response
    }

    /// Builds a response that starts with the zone's CNAMEs. It is authoritative because the first
    /// owner name is ours (RFC 1035 section 4.1.1), and has the target's response code (RFC 6604
    /// section 3).
    private func renderAliased(
        _ query: ClientQuery, options: EDNS?, age: UInt32, stale: Bool, limit: Int
    ) -> [UInt8] {
        guard let message = message(age: age, stale: stale), !isFailure else {
            return query.emptyResponse(.serverFailure)
        }
        var writer = query.beginResponse(code)
        writer.setFlags(query.responseFlags(code).union(.authoritative))
        let answers = query.aliases + message.answers
        for record in answers { writer.write(record, in: .answer) }
        for record in message.authorities { writer.write(record, in: .authority) }
        guard writer.count + (options?.size ?? 0) <= limit else {
            return query.truncatedResponse(
                code, flags: .authoritative, answers: answers, limit: limit)
        }
        if let options { writer.write(options) }
        return writer.bytes
    }

    /// The reply, `age` seconds after it arrived.
    private func message(age: UInt32, stale: Bool) -> DNSMessage? {
        var aged = bytes
        updateTTLs(in: &aged, age: age, stale: stale)
        // The bytes were validated on receipt.
        return try? DNSMessage(decoding: aged)
    }

    /// Sets the TTLs in a copy of `bytes` to what remains of them after `age` seconds.
    private func updateTTLs(in message: inout [UInt8], age: UInt32, stale: Bool) {
        for offset in ttlOffsets {
            let ttl = loadUInt32(bytes, at: Int(offset))
            let capped = ttl > 0x7FFF_FFFF ? 0 : min(ttl, ttlLimit)
            let remaining = capped > age ? capped - age : 0
            let served = stale ? UpstreamReply.staleLifetime : remaining
            storeUInt32(served, into: &message, at: Int(offset))
        }
    }
}

extension DNSMessage {
    fileprivate mutating func remove(where shouldGo: (ResourceRecord) -> Bool) {
        answers.removeAll(where: shouldGo)
        authorities.removeAll(where: shouldGo)
        additionals.removeAll(where: shouldGo)
    }
}

/// Scans a reply in one pass to find its TTLs and OPT record and to classify the answer.
private struct ReplyScanner {
    let question: DNSQuestion
    var questionEnd = 0
    var ttlOffsets: [UInt16] = []
    var optionsStart: Int?
    var optionsEnd: Int?
    var extendedCode: UInt8 = 0
    var foundForbidden = false
    private var minimumTTL = UInt32.max
    private var negativeTTL: UInt32?
    private var answersQuestion = false

    init(question: DNSQuestion) {
        self.question = question
    }

    mutating func walk(
        _ bytes: [UInt8], _ isForbidden: (IPAddress) -> Bool
    ) throws(DecodingFailure) {
        var reader = DNSReader(bytes, at: DNSReader.headerSize)
        _ = try reader.readQuestion()
        questionEnd = reader.offset
        for _ in 0..<loadUInt16(bytes, at: 6) {
            try walkRecord(&reader, isAnswer: true, isForbidden)
        }
        for _ in 0..<loadUInt16(bytes, at: 8) {
            try walkRecord(&reader, isAnswer: false, isForbidden)
        }
        // OPT must be in the additional section (RFC 6891 section 6.1.1), because removing it
        // decrements ARCOUNT.
        guard optionsStart == nil else { throw .field("OPT record") }
        for _ in 0..<loadUInt16(bytes, at: 10) {
            try walkRecord(&reader, isAnswer: false, isForbidden)
        }
        guard reader.offset == bytes.count else { throw .trailingBytes }
    }

    private mutating func walkRecord(
        _ reader: inout DNSReader, isAnswer: Bool, _ isForbidden: (IPAddress) -> Bool
    ) throws(DecodingFailure) {
        let start = reader.offset
        let head = try reader.readRecordHeader()
        if head.type == .opt {
            guard optionsStart == nil, head.name.isRoot else { throw .field("OPT record") }
            optionsStart = start
            optionsEnd = head.dataEnd
            extendedCode = head.edns.extendedCode
            reader.offset = head.dataEnd
            return
        }
        guard let offset = UInt16(exactly: head.ttlOffset) else { throw .field("message length") }
        ttlOffsets.append(offset)
        minimumTTL = min(minimumTTL, head.lifetime)
        if isAnswer, head.type == question.type || question.type == .any {
            answersQuestion = true
        }
        let data = try reader.readData(head)
        let record = ResourceRecord(head.name, data, ttl: 0)
        if record.reachableAddresses.contains(where: isForbidden) { foundForbidden = true }
        if !isAnswer, case .soa(let soa) = data {
            negativeTTL = min(head.lifetime, soa.minimum)
        }
    }

    /// Returns how long the reply can be cached, and the cap on its TTLs.
    func lifetime(_ code: ResponseCode) -> (kept: UInt32, limit: UInt32) {
        if code == .noError, answersQuestion {
            let kept = min(minimumTTL, UpstreamReply.maximumLifetime)
            return (kept, UpstreamReply.maximumLifetime)
        }
        if code == .noError || code == .nameError {
            // A negative answer without an SOA record must not be cached (RFC 2308 section 5).
            guard let negativeTTL else { return (0, UpstreamReply.maximumLifetime) }
            let kept = min(min(negativeTTL, minimumTTL), UpstreamReply.maximumNegativeLifetime)
            return (kept, kept)
        }
        return (code == .serverFailure ? UpstreamReply.failureLifetime : 0, 0)
    }
}
