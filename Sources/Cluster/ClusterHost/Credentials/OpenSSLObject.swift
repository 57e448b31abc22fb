import COpenSSL
import FoundationEssentials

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
        let lines = stride(from: 0, to: der.count, by: 48).map {
            Data(der.dropFirst($0).prefix(48)).base64EncodedString()
        }
        return (["-----BEGIN \(label)-----"] + lines + ["-----END \(label)-----"])
            .joined(separator: "\n")
    }

    /// Returns the content of every complete block whose label ends in `label`.
    static func decode(_ text: String, label: String) -> [[UInt8]] {
        var blocks: [[UInt8]] = []
        var base64: String?
        for line in text.split(whereSeparator: \.isNewline) {
            if line.hasPrefix("-----BEGIN ") {
                base64 = line.hasSuffix(" \(label)-----") ? "" : nil
            } else if line.hasPrefix("-----END ") {
                if let data = base64.flatMap({ Data(base64Encoded: $0) }) {
                    blocks.append(Array(data))
                }
                base64 = nil
            } else {
                base64? += line
            }
        }
        return blocks
    }
}
