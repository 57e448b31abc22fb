import MeshBase

extension PacketCipher {
    /// Runs a known-answer test and checks that forged tags are rejected.
    ///
    /// This catches a bad build, library or CPU instruction before any traffic is encrypted.
    package func passesSelfTest(_ suite: PacketSuite) -> Bool {
        let key = PacketKey(SecretBytes(copying: SelfTest.pattern(32)), for: self)
        let sealed = key.seal(SelfTest.pattern(1420), counter: 1 << 40 | 7)
        guard Array(sealed.suffix(PacketKey.tagCount)) == SelfTest.tag(suite) else { return false }
        // Lengths around the block sizes of the wide implementations, and a full packet.
        return [0, 1, 16, 31, 64, 65, 255, 256, 512, 1023, 1420].allSatisfy { count in
            let plaintext = SelfTest.pattern(count)
            let counter: UInt64 = 0x0102_0304_0506_0708
            var sealed = key.seal(plaintext, counter: counter)
            guard key.open(sealed, counter: counter) == plaintext,
                key.open(sealed, counter: counter + 1) == nil
            else { return false }
            sealed[count / 2] ^= 0x20
            return key.open(sealed, counter: counter) == nil
        }
    }
}

private enum SelfTest {
    static func pattern(_ count: Int) -> [UInt8] {
        (0..<count).map { UInt8(truncatingIfNeeded: $0 &* 7 &+ 3) }
    }

    /// Computed with another implementation (OpenSSL, through Python's `cryptography`).
    static func tag(_ suite: PacketSuite) -> [UInt8] {
        switch suite {
        case .chaCha20Poly1305:
            [
                0x0b, 0x4f, 0xd3, 0xa1, 0xd8, 0x88, 0x61, 0xa2,
                0x9b, 0x30, 0xf4, 0xb3, 0xd2, 0x95, 0x45, 0xde,
            ]
        case .aes256GCM:
            [
                0x37, 0x44, 0x1f, 0x64, 0xeb, 0x53, 0xcf, 0x57,
                0x9f, 0xf9, 0xc8, 0x5a, 0x84, 0xef, 0xe6, 0x88,
            ]
        }
    }
}
