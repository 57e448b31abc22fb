import CSodium

// Hexadecimal and base64 (RFC 4648). libsodium converts in constant time, so these may hold secrets.

extension Collection where Element == UInt8 {
    /// Lower-case hexadecimal digits.
    package var hex: String {
        text(capacity: 2 * count + 1) { sodium_bin2hex($0, $1, Array(self), count) }
    }

    /// Base64 with the URL-safe alphabet and no padding.
    package var base64URL: String { base64(variant: sodium_base64_VARIANT_URLSAFE_NO_PADDING) }

    /// Base64 with the standard alphabet and padding, as WireGuard keys use.
    package var base64: String { base64(variant: sodium_base64_VARIANT_ORIGINAL) }

    private func base64(variant: Int32) -> String {
        text(capacity: sodium_base64_encoded_len(count, variant)) {
            sodium_bin2base64($0, $1, Array(self), count, variant)
        }
    }
}

extension [UInt8] {
    /// Parses hexadecimal digits of either case; `nil` for an odd count or another character.
    package init?(hex text: some StringProtocol) {
        self.init(decoding: String(text)) { sodium_hex2bin($0, $1, $2, $3, nil, $4, nil) }
    }

    /// Parses unpadded base64url in canonical form only. Returns `nil` for an invalid character, a
    /// dangling digit or non-zero trailing bits.
    package init?(base64URL text: some StringProtocol) {
        self.init(decoding: String(text)) {
            sodium_base642bin(
                $0, $1, $2, $3, nil, $4, nil, sodium_base64_VARIANT_URLSAFE_NO_PADDING)
        }
    }

    /// Parses padded standard base64 in canonical form only.
    package init?(base64 text: some StringProtocol) {
        self.init(decoding: String(text)) {
            sodium_base642bin($0, $1, $2, $3, nil, $4, nil, sodium_base64_VARIANT_ORIGINAL)
        }
    }

    private init?(decoding text: String, with decode: Decoder) {
        // libsodium 1.0.18 reads a byte above 127 as the last digit of base64.
        guard text.utf8.allSatisfy({ $0 < 0x80 }) else { return nil }
        let size = text.utf8.count
        var (bytes, count) = ([UInt8](repeating: 0, count: size + 1), 0)
        guard decode(&bytes, size, text, size, &count) == 0 else { return nil }
        self.init(bytes.prefix(count))
    }
}

/// Takes the output and its capacity, the text and its length, and a place for the output's length.
private typealias Decoder = (
    UnsafeMutablePointer<UInt8>, Int, UnsafePointer<CChar>, Int, UnsafeMutablePointer<Int>
) -> Int32

/// - Parameter capacity: the text's length, plus 1 for the terminator that `encode` writes.
private func text(
    capacity: Int, _ encode: (UnsafeMutablePointer<CChar>, Int) -> UnsafeMutablePointer<CChar>?
) -> String {
    String(unsafeUninitializedCapacity: capacity) { buffer in
        buffer.withMemoryRebound(to: CChar.self) { _ = $0.baseAddress.map { encode($0, capacity) } }
        return capacity - 1
    }
}
