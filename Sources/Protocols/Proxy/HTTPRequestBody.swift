/// Finds the end of a request's body as it passes through (RFC 9112 sections 6 and 7.1).
struct HTTPRequestBody: Sendable {
    private enum State: Sendable {
        /// Bytes that remain of a body with a `Content-Length`, or of a chunk.
        case content(Int, isChunk: Bool)
        /// `nil` before the first digit.
        case chunkSize(Int?)
        case chunkExtension(size: Int)
        case chunkEnd
        case trailer(isEmpty: Bool)
        case complete
    }

    private var state: State
    /// Whether the last byte was the CR of a line ending.
    private var expectsLineFeed = false

    /// Larger than any real body, and small enough that one more digit cannot overflow.
    private static let sizeLimit = Int.max >> 5
    private static let invalidChunk = HTTPRejection.badRequest(
        "the chunked request body is invalid")

    /// - Throws: if the head does not state one unambiguous framing.
    init(_ head: HTTPHead) throws(HTTPRejection) {
        let codings = head.elements(of: "transfer-encoding")
        let lengths = Set(head.values(of: "content-length"))
        guard codings.isEmpty else {
            guard codings.last == "chunked", lengths.isEmpty, !head.startLine.hasSuffix("/1.0")
            else {
                throw .badRequest(
                    "Transfer-Encoding must end in chunked, and requires HTTP/1.1 without "
                        + "Content-Length")
            }
            state = .chunkSize(nil)
            return
        }
        let digits = lengths.first ?? "0"
        guard lengths.count <= 1, digits.allSatisfy(\.isNumber), let declared = Int(digits) else {
            throw .badRequest("Content-Length must be one decimal number")
        }
        state = declared == 0 ? .complete : .content(declared, isChunk: false)
    }

    /// Returns how many of the next bytes from the client belong to the body.
    mutating func consume(_ bytes: UnsafeBufferPointer<UInt8>) throws(HTTPRejection) -> Int {
        var offset = 0
        while offset < bytes.count {
            switch state {
            case .complete: return offset
            case .content(let remaining, let isChunk):
                let count = min(remaining, bytes.count - offset)
                offset += count
                let next: State = isChunk ? .chunkEnd : .complete
                state = count == remaining ? next : .content(remaining - count, isChunk: isChunk)
            case .chunkSize, .chunkExtension, .chunkEnd, .trailer:
                try consumeFraming(bytes[offset])
                offset += 1
            }
        }
        return offset
    }

    private mutating func consumeFraming(_ byte: UInt8) throws(HTTPRejection) {
        guard expectsLineFeed == (byte == .lineFeed) else { throw Self.invalidChunk }
        expectsLineFeed = byte == .carriageReturn
        if expectsLineFeed { return }
        guard let next = byte == .lineFeed ? stateAfterLine : stateAfter(byte) else {
            throw Self.invalidChunk
        }
        state = next
    }

    private var stateAfterLine: State? {
        switch state {
        case .chunkSize(let size?), .chunkExtension(let size):
            size == 0 ? .trailer(isEmpty: true) : .content(size, isChunk: true)
        case .chunkEnd: .chunkSize(nil)
        case .trailer(let isEmpty): isEmpty ? .complete : .trailer(isEmpty: true)
        case .chunkSize, .content, .complete: nil
        }
    }

    private func stateAfter(_ byte: UInt8) -> State? {
        guard !byte.isControl else { return nil }
        switch state {
        case .chunkSize(let size):
            guard let digit = Character(Unicode.Scalar(byte)).hexDigitValue else {
                return "; \t".utf8.contains(byte) ? size.map { .chunkExtension(size: $0) } : nil
            }
            let sum = (size ?? 0) * 16 + digit
            return sum <= Self.sizeLimit ? .chunkSize(sum) : nil
        case .chunkExtension: return state
        case .trailer: return .trailer(isEmpty: false)
        case .chunkEnd, .content, .complete: return nil
        }
    }
}
