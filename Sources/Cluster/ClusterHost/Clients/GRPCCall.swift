/// One gRPC call on an HTTP/2 connection (RFC 9113), without I/O.
///
/// Small requests, one at a time, need no multiplexing and no header table.
package struct GRPCCall {
    package enum Outcome: Hashable, Sendable {
        case response([UInt8])
        /// The server's error message.
        case failure(String)
    }

    /// What a completed call leaves to the next call on its connection.
    package struct Connection {
        fileprivate let stream: Int
        fileprivate let input: [UInt8]
        fileprivate let output: [UInt8]
        fileprivate let dataBytes: Int
    }

    private enum FrameType: UInt8 {
        case data = 0, headers = 1, reset = 3, settings = 4, ping = 6, goAway = 7
        case windowUpdate = 8, continuation = 9
    }

    private enum Flag {
        static let endStream: UInt8 = 1
        static let acknowledgment: UInt8 = 1
        static let endHeaders: UInt8 = 4
        static let padded: UInt8 = 8
        static let priority: UInt8 = 0x20
    }

    private static let frameHeaderSize: Int = 9
    /// The default of SETTINGS_MAX_FRAME_SIZE.
    private static let frameLimit: Int = 1 << 14
    private static var malformed: HostFailure { HostFailure("malformed gRPC response") }

    private let stream: Int
    private var output: [UInt8]
    private var input: [UInt8]
    private var isClosing: Bool = false
    private var receivedBytes: Int = 0
    private var body: [UInt8] = []
    private var headerBlock: [UInt8] = []
    private var isLastBlock: Bool = false
    private var dataBytes: Int = 0
    /// Whether the server sends any number of messages; see ``takeMessages()``.
    package var isStream: Bool = false

    /// - Parameters:
    ///   - message: must fit in one frame, or the server rejects the call.
    ///   - connection: `nil` for a new connection.
    package init(
        path: String, authority: String, message: [UInt8], on connection: Connection? = nil
    ) {
        stream = connection.map { $0.stream + 2 } ?? 1
        input = connection?.input ?? []
        output = connection?.output ?? Array("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".utf8)
        let window = connection?.dataBytes ?? HTTPSClient.responseLimit
        if connection == nil {
            // SETTINGS_HEADER_TABLE_SIZE, SETTINGS_ENABLE_PUSH and SETTINGS_INITIAL_WINDOW_SIZE.
            queue(.settings, [0, 1, 0, 0, 0, 0, 0, 2, 0, 0, 0, 0, 0, 4] + Self.bigEndian(window))
        }
        if window > 0 { queue(.windowUpdate, Self.bigEndian(window)) }
        let headers = HPACK.encode([
            (":method", "POST"), (":scheme", "https"), (":path", path), (":authority", authority),
            ("content-type", "application/grpc"), ("te", "trailers"),
        ])
        queue(.headers, headers, flags: Flag.endHeaders, stream: stream)
        queue(
            .data, Self.messageHeader(message.count) + message, flags: Flag.endStream,
            stream: stream)
    }

    /// The state after the response; `nil` if the server accepts no further call.
    package var connection: Connection? {
        isClosing
            ? nil : Connection(stream: stream, input: input, output: output, dataBytes: dataBytes)
    }

    /// Removes and returns the bytes to send.
    package mutating func takeOutput() -> [UInt8] {
        defer { output = [] }
        return output
    }

    /// Removes and returns a stream's complete messages, and lets the server send more.
    package mutating func takeMessages() -> [[UInt8]] {
        var (messages, rest) = ([[UInt8]](), body[...])
        while rest.count >= 5, rest.first == 0 {
            let size = Self.number(rest.prefix(5))
            let message = rest.dropFirst(5).prefix(size)
            guard message.count == size else { break }
            messages.append(Array(message))
            rest = rest[message.endIndex...]
        }
        guard !messages.isEmpty else { return [] }
        for stream in [0, stream] {
            queue(.windowUpdate, Self.bigEndian(dataBytes), stream: stream)
        }
        (body, dataBytes, receivedBytes) = (Array(rest), 0, rest.count)
        return messages
    }

    /// - Returns: `nil` until the response is complete.
    package mutating func receive(_ bytes: [UInt8]) throws(HostFailure) -> Outcome? {
        receivedBytes += bytes.count
        guard receivedBytes <= HTTPSClient.responseLimit else {
            throw HostFailure("the response is too large")
        }
        var rest = (input + bytes)[...]
        defer { input = Array(rest) }
        while rest.count >= Self.frameHeaderSize {
            let header = Array(rest.prefix(Self.frameHeaderSize))
            let size = Self.number(header.prefix(3))
            guard size <= Self.frameLimit else { throw Self.malformed }
            let payload = rest.dropFirst(Self.frameHeaderSize).prefix(size)
            guard payload.count == size else { break }
            rest = rest[payload.endIndex...]
            // A server may reset the previous call's stream after its response.
            let target = Self.number(header.suffix(4))
            guard let type = FrameType(rawValue: header[3]), target == 0 || target == stream
            else { continue }
            if let outcome = try handle(type, flags: header[4], payload) { return outcome }
        }
        return nil
    }

    private mutating func handle(_ type: FrameType, flags: UInt8, _ payload: ArraySlice<UInt8>)
        throws(HostFailure) -> Outcome?
    {
        switch type {
        case .data:
            guard flags & Flag.endStream == 0 else { throw Self.malformed }
            body += try Self.unpadded(payload, flags)
            dataBytes += payload.count
        case .headers:
            isLastBlock = flags & Flag.endStream != 0
            headerBlock = []
            let block = try Self.unpadded(payload, flags)
            return try handle(
                .continuation, flags: flags, block.dropFirst(flags & Flag.priority == 0 ? 0 : 5))
        case .continuation:
            headerBlock += payload
            if isLastBlock, flags & Flag.endHeaders != 0 { return try outcome() }
        case .settings, .ping:
            guard flags & Flag.acknowledgment == 0 else { break }
            queue(type, type == .ping ? Array(payload) : [], flags: Flag.acknowledgment)
        case .reset: throw HostFailure("the server canceled the request")
        case .goAway:
            // A server that shuts down gracefully still completes the streams that it has accepted.
            isClosing = true
            guard Self.number(payload.prefix(4)) >= stream else {
                throw HostFailure("the server closed the connection")
            }
        case .windowUpdate: break
        }
        return nil
    }

    private func outcome() throws(HostFailure) -> Outcome {
        guard let trailers = HPACK.literalFields(in: headerBlock),
            let status = trailers["grpc-status"]
        else { throw Self.malformed }
        guard status == "0" else {
            return .failure(printable(trailers["grpc-message"] ?? "gRPC status \(status)"))
        }
        guard !isStream else { return .response([]) }
        let message = Array(body.dropFirst(5))
        guard body.starts(with: Self.messageHeader(message.count)) else { throw Self.malformed }
        return .response(message)
    }

    private mutating func queue(
        _ type: FrameType, _ payload: [UInt8], flags: UInt8 = 0, stream: Int = 0
    ) {
        output += Self.bigEndian(payload.count).dropFirst()
        output += [type.rawValue, flags] + Self.bigEndian(stream) + payload
    }

    private static func unpadded(_ payload: ArraySlice<UInt8>, _ flags: UInt8) throws(HostFailure)
        -> ArraySlice<UInt8>
    {
        guard flags & Flag.padded != 0 else { return payload }
        guard let padding = payload.first, padding < payload.count else { throw malformed }
        return payload.dropFirst().dropLast(Int(padding))
    }

    /// Precedes an uncompressed message.
    private static func messageHeader(_ size: Int) -> [UInt8] { [0] + bigEndian(size) }

    private static func number(_ bigEndian: ArraySlice<UInt8>) -> Int {
        bigEndian.reduce(0) { $0 << 8 | Int($1) }
    }

    private static func bigEndian(_ value: Int) -> [UInt8] {
        [24, 16, 8, 0].map { UInt8(truncatingIfNeeded: value >> $0) }
    }
}
