import MeshBase

/// A parsed and validated client query.
struct ClientQuery {
    let bytes: [UInt8]
    let id: UInt16
    let flags: DNSFlags
    let question: DNSQuestion
    /// The end offset of the question. Bytes 12..<questionEnd are echoed in the response.
    let questionEnd: Int
    let edns: EDNS?
    /// The COOKIE option of the response; empty when the query had none.
    var cookie: [UInt8] = []
    /// The CNAME chain in the zone that ends at ``target``, which is resolved upstream.
    var aliases: [ResourceRecord] = []
    var target: DNSName?
    /// See ``ResolverConfiguration/hostServer``.
    var isForHostServer: Bool = false

    /// The maximum size of a UDP response in bytes.
    var payloadLimit: Int {
        guard let edns else { return EDNS.classicPayloadSize }
        let offered = max(Int(edns.payloadSize), EDNS.classicPayloadSize)
        return min(offered, Int(EDNS.advertisedPayloadSize))
    }

    /// Flags of a response to this query.
    func responseFlags(_ code: ResponseCode) -> DNSFlags {
        let copied = flags.intersection([.recursionDesired, .checkingDisabled])
        return copied.union([.response, .recursionAvailable]).with(code)
    }

    /// A response that repeats the question and holds no records.
    func emptyResponse(_ code: ResponseCode) -> [UInt8] {
        var writer = beginResponse(code)
        finish(&writer, code)
        return writer.bytes
    }

    /// Returns a truncated (TC) response with as many of `answers` as fit, because some clients
    /// cannot retry over TCP (musl before 1.2.4).
    func truncatedResponse(
        _ code: ResponseCode = .noError, flags: DNSFlags = [],
        answers: [ResourceRecord] = [], limit: Int = 0
    ) -> [UInt8] {
        var writer = beginResponse(code)
        writer.setFlags(responseFlags(code).union(flags).union(.truncated))
        writer.write(answers, in: .answer, limit: limit - trailerSize)
        finish(&writer, code)
        return writer.bytes
    }

    func beginResponse(_ code: ResponseCode) -> DNSWriter {
        DNSWriter(
            id: id, flags: responseFlags(code), questionOf: bytes, questionEnd: questionEnd)
    }

    /// Appends an OPT record if the query had one.
    func finish(_ writer: inout DNSWriter, _ code: ResponseCode = .noError) {
        guard let options = responseOptions(code) else { return }
        writer.write(options)
    }

    /// Returns the EDNS options of the response, or `nil` if the query had no OPT record.
    func responseOptions(_ code: ResponseCode = .noError) -> EDNS? {
        guard let edns else { return nil }
        var result = EDNS(
            extendedCode: UInt8(code.rawValue >> 4), dnssecOK: edns.dnssecOK)
        result.cookie = cookie
        return result
    }

    /// Bytes of the OPT record that ``finish(_:_:)`` adds.
    var trailerSize: Int { responseOptions()?.size ?? 0 }
}

/// The result of parsing a query.
enum QueryParseResult {
    case query(ClientQuery)
    /// Send this error response.
    case refuse([UInt8])
    /// Drop the message without a response.
    case ignore(DNSDropReason)
}

/// Parses a query. Responses are dropped, which prevents a packet loop between two servers.
func parseQuery(_ bytes: [UInt8]) -> QueryParseResult {
    guard bytes.count >= DNSReader.headerSize else { return .ignore(.tooShort) }
    let flags = DNSFlags(rawValue: loadUInt16(bytes, at: 2))
    guard !flags.contains(.response) else { return .ignore(.unexpectedResponse) }
    guard flags.opcode == 0 else { return .refuse(headerOnlyResponse(to: bytes, .notImplemented)) }
    guard loadUInt16(bytes, at: 4) == 1, loadUInt16(bytes, at: 6) == 0 else {
        return .refuse(headerOnlyResponse(to: bytes, .formatError))
    }
    do {
        let query = try decodeQuery(bytes, flags: flags)
        if let edns = query.edns, edns.version > 0 {
            return .refuse(query.emptyResponse(.badVersion))
        }
        return .query(query)
    } catch {
        return .refuse(headerOnlyResponse(to: bytes, .formatError))
    }
}

private func decodeQuery(
    _ bytes: [UInt8], flags: DNSFlags
) throws(DecodingFailure) -> ClientQuery {
    var reader = DNSReader(bytes, at: DNSReader.headerSize)
    let question = try reader.readQuestion()
    let questionEnd = reader.offset
    for _ in 0..<loadUInt16(bytes, at: 8) {
        reader.offset = try reader.readRecordHeader().dataEnd
    }
    var edns: EDNS?
    for _ in 0..<loadUInt16(bytes, at: 10) {
        let head = try reader.readRecordHeader()
        if head.type == .opt {
            guard edns == nil, head.name.isRoot else { throw .field("OPT record") }
            var options = head.edns
            try options.readOptions(&reader, to: head.dataEnd)
            edns = options
        }
        reader.offset = head.dataEnd
    }
    guard reader.offset == bytes.count else { throw .trailingBytes }
    return ClientQuery(
        bytes: bytes, id: loadUInt16(bytes, at: 0), flags: flags, question: question,
        questionEnd: questionEnd, edns: edns)
}

/// Returns a header-only response, for messages whose question cannot be parsed.
private func headerOnlyResponse(to bytes: [UInt8], _ code: ResponseCode) -> [UInt8] {
    let opcode = DNSFlags(rawValue: loadUInt16(bytes, at: 2) & 0x7800)
    let copied = DNSFlags(rawValue: loadUInt16(bytes, at: 2)).intersection(.recursionDesired)
    let flags = opcode.union(copied).union(.response).with(code)
    return DNSWriter(id: loadUInt16(bytes, at: 0), flags: flags, capacity: 12).bytes
}
