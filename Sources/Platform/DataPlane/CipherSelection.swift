import Cryptography

/// The measured speed of one library for one cipher suite on this machine.
package struct CipherSpeed: Hashable, Sendable {
    package let suite: PacketSuite
    package let library: CipherLibrary
    /// The time to encrypt, and to decrypt, a packet of ``packetCount`` bytes.
    package var sealing = Duration.seconds(1)
    package var opening = Duration.seconds(1)
    /// The time to encrypt and decrypt a 64-byte packet.
    fileprivate var small = Duration.seconds(1)

    package static let packetCount = 1_420
}

/// The requested cipher library is not available on this machine.
package struct MissingCipherLibrary: Error, Hashable {
    package let library: CipherLibrary

    package init(library: CipherLibrary) {
        self.library = library
    }
}

/// Selects the cipher libraries with a benchmark that runs once, for a few milliseconds.
///
/// The fastest library depends on the CPU: IPsec-MB with AVX-512, BoringSSL with AVX2 and on ARM.
package enum CipherSelection {
    /// Selects the library that encrypts this process's packets. Call it before creating sessions,
    /// because their keys are expanded for one library.
    ///
    /// - Parameter library: The library to use, or `nil` for the fastest one for each suite.
    /// - Parameter allowsAES: `false` makes AES unavailable, as on a CPU that lacks it.
    /// - Returns: The selected library for each suite.
    @discardableResult
    package static func make(
        _ library: CipherLibrary? = nil, allowsAES: Bool = true
    ) throws(MissingCipherLibrary) -> [CipherSpeed] {
        let candidates = measure(library.map { [$0] } ?? CipherLibrary.allCases)
            .filter { allowsAES || $0.suite != .aes256GCM }
        if let library, candidates.isEmpty { throw MissingCipherLibrary(library: library) }
        var chosen: [CipherSpeed] = []
        for suite in PacketSuite.allCases {
            let best = candidates.filter { $0.suite == suite }.min { $0.cost < $1.cost }
            PacketCipher.use(
                best.flatMap { PacketCipher(suite, by: $0.library) }, for: suite)
            if let best { chosen.append(best) }
        }
        return chosen
    }

    /// Measures every available combination of suite and library that passes its self-test.
    package static func measure(
        _ libraries: [CipherLibrary] = CipherLibrary.allCases
    ) -> [CipherSpeed] {
        PacketSuite.allCases.flatMap { suite in
            libraries.compactMap { library in
                guard let cipher = PacketCipher(suite, by: library) else { return nil }
                CipherThread.start(for: cipher)
                defer { CipherThread.stop() }
                guard cipher.passesSelfTest(suite) else { return nil }
                return CipherSpeed(measuring: cipher, suite: suite, library: library)
            }
        }
    }
}

extension CipherSpeed {
    /// The score for comparing libraries: the time for one full-size and one small packet.
    fileprivate var cost: Duration { sealing + opening + small }

    fileprivate init(measuring cipher: PacketCipher, suite: PacketSuite, library: CipherLibrary) {
        self.suite = suite
        self.library = library
        let key = PacketKey(
            SecretBytes(copying: [UInt8](repeating: 1, count: 32)), for: cipher)
        withUnsafeTemporaryAllocation(of: UInt8.self, capacity: 4_096) { memory in
            guard let plain = memory.baseAddress else { return }
            memory.initialize(repeating: 0)
            let sealed = plain + 2_048
            let full = CipherSpeed.packetCount
            // Take the minimum, because preemption can only make a round slower.
            for _ in 0..<8 {
                sealing = min(sealing, time { $0.seal(counter: 1, plain, count: full, to: sealed) })
                opening = min(
                    opening,
                    time {
                        _ = $0.open(
                            counter: 1, sealed, count: full + PacketKey.tagCount, to: plain)
                    })
                small = min(
                    small,
                    time {
                        $0.seal(counter: 1, plain, count: 64, to: sealed)
                        _ = $0.open(counter: 1, sealed, count: 64 + PacketKey.tagCount, to: plain)
                    })
            }
        }

        func time(_ body: (PacketKeyHandle) -> Void) -> Duration {
            let handle = key.handle
            return ContinuousClock().measure { for _ in 0..<8 { body(handle) } } / 8
        }
    }
}
