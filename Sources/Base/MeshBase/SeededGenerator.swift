import CSodium

/// A deterministic random number generator with a 32-byte seed: the ChaCha20 block function (RFC
/// 8439 section 2.3) with fast key erasure after every refill.
///
/// The interpreter seeds it from the kernel and adds fresh entropy with ``stir(_:)``. The simulator
/// uses a fixed seed so that runs are reproducible. Past output cannot be recovered from the
/// current state.
package struct SeededGenerator: RandomNumberGenerator, Sendable {
    private var key: [UInt8]
    private var buffer: [UInt8]
    private var position: Int

    package init(seed: Bytes32) {
        key = seed.bytes
        buffer = []
        position = 0
    }

    /// A generator for tests and simulations, from a small number.
    package init(seed: UInt64) {
        self.init(seed: Bytes32(word0: seed, word1: 0, word2: 0, word3: 0))
    }

    /// Mixes fresh entropy into the state: the new key depends on the old key and on `entropy`.
    package mutating func stir(_ entropy: Bytes32) {
        for (index, byte) in entropy.bytes.enumerated() { key[index] ^= byte }
        refill()
    }

    package mutating func next() -> UInt64 {
        var value: UInt64 = 0
        for _ in 0..<8 { value = value << 8 | UInt64(nextByte()) }
        return value
    }

    package mutating func bytes(_ count: Int) -> [UInt8] {
        var result = [UInt8]()
        result.reserveCapacity(count)
        for _ in 0..<count { result.append(nextByte()) }
        return result
    }

    package mutating func bytes32() -> Bytes32 {
        Bytes32(word0: next(), word1: next(), word2: next(), word3: next())
    }

    /// Returns a duration chosen uniformly from `range`.
    package mutating func duration(in range: ClosedRange<Duration>) -> Duration {
        let low = range.lowerBound.clampedNanoseconds
        let high = range.upperBound.clampedNanoseconds
        return .nanoseconds(Int64.random(in: low...high, using: &self))
    }

    private mutating func nextByte() -> UInt8 {
        if position == buffer.count { refill() }
        defer {
            buffer[position] = 0
            position += 1
        }
        return buffer[position]
    }

    /// Four blocks: the first 32 bytes become the next key, the rest is output.
    private mutating func refill() {
        buffer = [UInt8](repeating: 0, count: 256)
        crypto_stream_chacha20_ietf(&buffer, 256, [UInt8](repeating: 0, count: 12), key)
        for index in 0..<32 { (key[index], buffer[index]) = (buffer[index], 0) }
        position = 32
    }
}
