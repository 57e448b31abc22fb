import COpenSSL

/// Owns an object that OpenSSL allocated. Objects are not changed once they are shared.
final class OpenSSLObject: @unchecked Sendable {
    private let pointer: OpaquePointer
    private let free: (OpaquePointer?) -> Void

    init?(_ pointer: OpaquePointer?, free: @escaping (OpaquePointer?) -> Void) {
        guard let pointer else {
            ERR_clear_error()
            return nil
        }
        self.pointer = pointer
        self.free = free
    }

    deinit { free(pointer) }

    /// Parses untrusted bytes with a `d2i` function. Trailing bytes are an error.
    static func decode(
        _ der: [UInt8], free: @escaping (OpaquePointer?) -> Void,
        with parse: (UnsafeMutablePointer<UnsafePointer<UInt8>?>, Int) -> OpaquePointer?
    ) -> OpenSSLObject? {
        der.withUnsafeBufferPointer { bytes in
            guard let start = bytes.baseAddress else { return nil }
            var cursor: UnsafePointer<UInt8>? = start
            let object = OpenSSLObject(parse(&cursor, bytes.count), free: free)
            return cursor == start + bytes.count ? object : nil
        }
    }

    /// Keeps the object alive during `body`, and then empties the thread's error queue.
    func use<Value>(_ body: (OpaquePointer) -> Value) -> Value {
        defer { ERR_clear_error() }
        return withExtendedLifetime(self) { body(pointer) }
    }

    /// Serializes the object with an `i2d` function.
    func encode(
        with write: (OpaquePointer?, UnsafeMutablePointer<UnsafeMutablePointer<UInt8>?>?) -> Int32
    ) -> [UInt8]? {
        use { object in
            var bytes: UnsafeMutablePointer<UInt8>?
            let count = Int(write(object, &bytes))
            guard count > 0 else { return nil }
            defer { CRYPTO_clear_free(bytes, count, nil, 0) }
            return Array(UnsafeBufferPointer(start: bytes, count: count))
        }
    }
}

/// The text form of DER (RFC 7468).
enum PEM {
    /// Returns the text without a final line break. K3s hashes this exact layout.
    static func encode(_ der: [UInt8], label: String) -> String {
        let memory = BIO_new(BIO_s_mem())
        defer { BIO_free(memory) }
        PEM_write_bio(memory, label, "", der, der.count)
        var text = [UInt8](repeating: 0, count: BIO_ctrl_pending(memory))
        BIO_read(memory, &text, Int32(text.count))
        return String(decoding: text.dropLast(), as: UTF8.self)
    }

    /// Returns the content of the blocks whose label ends in `label`, up to the first damaged block.
    static func decode(_ text: String, label: String) -> [[UInt8]] {
        let memory = BIO_new(BIO_s_mem())
        defer { BIO_free(memory) }
        BIO_write(memory, text, Int32(clamping: text.utf8.count))
        // The end of the text is an error too, which a later TLS call would take for its own.
        defer { ERR_clear_error() }
        var blocks: [[UInt8]] = []
        var name: UnsafeMutablePointer<CChar>?
        var header: UnsafeMutablePointer<CChar>?
        var (bytes, count): (UnsafeMutablePointer<UInt8>?, Int) = (nil, 0)
        while PEM_read_bio(memory, &name, &header, &bytes, &count) == 1 {
            if let name, " \(String(cString: name))".hasSuffix(" \(label)") {
                blocks.append(Array(UnsafeBufferPointer(start: bytes, count: count)))
            }
            CRYPTO_free(name, nil, 0)
            CRYPTO_free(header, nil, 0)
            CRYPTO_clear_free(bytes, count, nil, 0)
        }
        return blocks
    }
}
