import MeshBase

/// A fast, non-cryptographic generator for choosing faults (Steele, Lea, Flood, "Fast Splittable
/// Pseudorandom Number Generators", 2014).
package struct SplitMix64: RandomNumberGenerator {
    private var state: UInt64

    package init(_ seed: UInt64) { state = seed &* 0x9E37_79B9_7F4A_7C15 &+ 1 }

    package mutating func next() -> UInt64 {
        state &+= 0x9E37_79B9_7F4A_7C15
        var mixed = state
        mixed = (mixed ^ mixed >> 30) &* 0xBF58_476D_1CE4_E5B9
        mixed = (mixed ^ mixed >> 27) &* 0x94D0_49BB_1331_11EB
        return mixed ^ mixed >> 31
    }

    package mutating func pick(_ range: Range<Int>) -> Int {
        range.lowerBound + Int(next() % UInt64(range.count))
    }

    package mutating func span(_ range: ClosedRange<Int>) -> Int {
        range.lowerBound + Int(next() % UInt64(range.count))
    }

    package mutating func number(_ range: ClosedRange<Double>) -> Double {
        range.lowerBound + fraction() * (range.upperBound - range.lowerBound)
    }

    package mutating func pause(_ range: ClosedRange<Int>) -> Duration {
        .milliseconds(span(range))
    }
}

extension RandomNumberGenerator {
    /// Draws a number in 0..<1.
    @inlinable
    package mutating func fraction() -> Double { Double(next() >> 11) / 9_007_199_254_740_992 }

    /// Draws nothing for a probability of zero.
    @inlinable
    package mutating func chance(_ probability: Double) -> Bool {
        probability > 0 && fraction() < probability
    }
}
