import SimulationSupport

/// What a link between two state machines does to their messages.
struct LinkFaults {
    /// 0...1: the probabilities that a message is lost, and that it arrives twice.
    var loss: Double
    var duplication: Double
    /// 0...1: the probability that a copy takes `slowDelay` instead of `delay`.
    var slowness: Double
    /// In milliseconds.
    var delay: ClosedRange<Int>
    var slowDelay: ClosedRange<Int>

    /// Returns the delay of each copy of a message that arrives, in milliseconds.
    func drawDelays(_ rng: inout SplitMix64) -> [Int] {
        guard !rng.chance(loss) else { return [] }
        return (0..<(rng.chance(duplication) ? 2 : 1)).map { _ in
            rng.span(rng.chance(slowness) ? slowDelay : delay)
        }
    }
}
