import CNGHTTP2

/// The client's side of a gRPC connection, with one call at a time and without I/O.
package final class GRPCSession {
    package enum Outcome: Hashable, Sendable {
        case response([UInt8])
        /// The server's error message.
        case failure(String)
    }

    private struct Call {
        var stream: Int32 = 0
        var isStream: Bool = false
        var request: ArraySlice<UInt8> = []
        var body: [UInt8] = []
        var status: String?
        var statusMessage: String?
        var isClosed: Bool = false
    }

    private static var malformed: HostFailure { HostFailure("malformed gRPC response") }

    private var session: OpaquePointer?
    private var call: Call = Call()
    private var output: [UInt8] = []

    package init() throws(HostFailure) {
        var callbacks: OpaquePointer?
        guard nghttp2_session_callbacks_new(&callbacks) == 0 else {
            throw HostFailure("out of memory")
        }
        defer { nghttp2_session_callbacks_del(callbacks) }
        Self.fill(callbacks)
        let owner = Unmanaged.passUnretained(self).toOpaque()
        guard nghttp2_session_client_new(&session, callbacks, owner) == 0 else {
            throw HostFailure("out of memory")
        }
        // With the default window of 64 KiB, a snapshot would be limited to 64 KiB per round trip.
        let window = Int32(HTTPSClient.responseLimit)
        let settings = [
            (NGHTTP2_SETTINGS_ENABLE_PUSH, 0), (NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, window),
        ]
        .map { nghttp2_settings_entry(settings_id: Int32($0.rawValue), value: UInt32($1)) }
        nghttp2_submit_settings(session, 0, settings, settings.count)
        nghttp2_session_set_local_window_size(session, 0, 0, window)
    }

    deinit { nghttp2_session_del(session) }

    /// Whether the server accepts another call.
    package var isOpen: Bool { nghttp2_session_check_request_allowed(session) != 0 }

    /// - Parameter isStream: whether the server sends any number of messages; see ``takeMessages()``.
    package func begin(path: String, authority: String, message: [UInt8], isStream: Bool = false)
        throws(HostFailure)
    {
        call = Call(isStream: isStream, request: (Self.messageHeader(message.count) + message)[...])
        let fields = [
            (":method", "POST"), (":scheme", "https"), (":path", path), (":authority", authority),
            ("content-type", "application/grpc"), ("te", "trailers"),
        ]
        var provider = nghttp2_data_provider()
        provider.read_callback = { _, stream, buffer, capacity, flags, _, owner in
            var count = 0
            GRPCSession.update(stream, of: owner) { call in
                count = min(capacity, call.request.count)
                call.request.prefix(count).withUnsafeBytes {
                    UnsafeMutableRawBufferPointer(start: buffer, count: count).copyMemory(from: $0)
                }
                call.request = call.request.dropFirst(count)
                if call.request.isEmpty { flags?.pointee |= NGHTTP2_DATA_FLAG_EOF.rawValue }
            }
            return count
        }
        var text = fields.flatMap { Array($0.utf8) + $1.utf8 }
        call.stream = text.withUnsafeMutableBufferPointer { text in
            var next = text.baseAddress
            let headers = fields.map { name, value in
                let (nameCount, valueCount) = (name.utf8.count, value.utf8.count)
                defer { next = next?.advanced(by: nameCount + valueCount) }
                return nghttp2_nv(
                    name: next, value: next?.advanced(by: nameCount), namelen: nameCount,
                    valuelen: valueCount, flags: 0)
            }
            return nghttp2_submit_request(session, nil, headers, headers.count, &provider, nil)
        }
        guard call.stream > 0 else { throw HostFailure("the server closed the connection") }
        serialize()
    }

    /// Removes and returns the bytes to send.
    package func takeOutput() -> [UInt8] {
        defer { output = [] }
        return output
    }

    /// Removes and returns a stream's complete messages.
    package func takeMessages() -> [[UInt8]] {
        var (messages, rest) = ([[UInt8]](), call.body[...])
        while rest.count >= 5, rest.first == 0 {
            let size = rest.prefix(5).reduce(0) { $0 << 8 | Int($1) }
            let message = rest.dropFirst(5).prefix(size)
            guard message.count == size else { break }
            messages.append(Array(message))
            rest = rest[message.endIndex...]
        }
        if !messages.isEmpty { call.body = Array(rest) }
        return messages
    }

    /// - Returns: `nil` until the response is complete.
    package func receive(_ bytes: [UInt8]) throws(HostFailure) -> Outcome? {
        guard nghttp2_session_mem_recv(session, bytes, bytes.count) >= 0 else {
            throw Self.malformed
        }
        serialize()
        guard call.body.count <= HTTPSClient.responseLimit else {
            throw HostFailure("the response is too large")
        }
        guard call.isClosed else {
            guard nghttp2_session_want_read(session) != 0 else { throw Self.malformed }
            return nil
        }
        guard let status = call.status else {
            throw HostFailure(
                isOpen ? "the server canceled the request" : "the server closed the connection")
        }
        guard status == "0" else {
            return .failure(printable(call.statusMessage ?? "gRPC status \(status)"))
        }
        guard !call.isStream else { return .response([]) }
        let message = Array(call.body.dropFirst(5))
        guard call.body.starts(with: Self.messageHeader(message.count)) else {
            throw Self.malformed
        }
        return .response(message)
    }

    /// The library closes a stream or the session for a protocol error only when it sends that error.
    private func serialize() {
        var bytes: UnsafePointer<UInt8>?
        while case let count = nghttp2_session_mem_send(session, &bytes), count > 0 {
            output += UnsafeBufferPointer(start: bytes, count: count)
        }
    }

    private static func fill(_ callbacks: OpaquePointer?) {
        nghttp2_session_callbacks_set_on_header_callback(callbacks) {
            _, frame, name, nameCount, value, valueCount, _, owner in
            let name = UnsafeBufferPointer(start: name, count: nameCount)
            let value = String(
                decoding: UnsafeBufferPointer(start: value, count: valueCount), as: UTF8.self)
            GRPCSession.update(frame?.pointee.hd.stream_id, of: owner) { call in
                if name.elementsEqual("grpc-status".utf8) { call.status = value }
                if name.elementsEqual("grpc-message".utf8) { call.statusMessage = value }
            }
            return 0
        }
        nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks) {
            _, _, stream, bytes, count, owner in
            GRPCSession.update(stream, of: owner) {
                $0.body += UnsafeBufferPointer(start: bytes, count: count)
            }
            return 0
        }
        nghttp2_session_callbacks_set_on_stream_close_callback(callbacks) { _, stream, _, owner in
            GRPCSession.update(stream, of: owner) { $0.isClosed = true }
            return 0
        }
    }

    private static func update(
        _ stream: Int32?, of owner: UnsafeMutableRawPointer?, _ change: (inout Call) -> Void
    ) {
        guard let owner else { return }
        let session = Unmanaged<GRPCSession>.fromOpaque(owner).takeUnretainedValue()
        if stream == session.call.stream { change(&session.call) }
    }

    /// Precedes an uncompressed message.
    private static func messageHeader(_ size: Int) -> [UInt8] {
        [0] + [24, 16, 8, 0].map { UInt8(truncatingIfNeeded: size >> $0) }
    }
}
