import Cryptography

/// How fast one library does one packet suite on this machine.
package struct CipherSpeed: Hashable, Sendable {
    package let suite: PacketSuite
    package let library: CipherLibrary
    /// To seal and to open a packet of ``packetCount`` bytes.
    package var sealing = Duration.seconds(1)
    package var opening = Duration.seconds(1)
    /// To seal and open one of 64 bytes.
    fileprivate var small = Duration.seconds(1)

    package static let packetCount = 1_420
}

/// The library that this machine lacks, where one was asked for by name.
package struct MissingCipherLibrary: Error, Hashable {
    package let library: CipherLibrary

    package init(library: CipherLibrary) {
        self.library = library
    }
}

/// Which library is the fastest depends on the processor: IPsec-MB with AVX-512, BoringSSL with AVX2
/// and on ARM. So they are measured once, for a few milliseconds.
package enum CipherChoice {
    /// Decides which library encrypts the packets of this process. Call it before there are
    /// sessions: their keys are made for one library.
    ///
    /// - Parameter library: the one to take; `nil` for the fastest of each suite.
    /// - Returns: what does each suite from now on.
    @discardableResult
    package static func make(
        _ library: CipherLibrary? = nil
    ) throws(MissingCipherLibrary) -> [CipherSpeed] {
        let candidates = measure(library.map { [$0] } ?? CipherLibrary.allCases)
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

    /// The speed of every suite and library that this machine has and that passes its self-test.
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
    /// What libraries are compared by: a full packet and a small one.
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
            // Whatever interrupts this thread makes a round longer, never shorter.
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
