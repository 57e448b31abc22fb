import MeshBase

/// A machine's boot clock for one run, as a function of simulated time.
///
/// It restarts near zero with every run and may drift, which exposes any instant that leaks to
/// another run or another machine.
struct SimulatedClock {
    /// The simulated time at which this run began.
    var start = BootInstant.zero
    /// The machine's clock value at `start`.
    var origin = BootInstant.zero
    /// Machine seconds per simulated second.
    var rate = 1.0
    /// The wall clock error, in seconds.
    var wallError: Int64 = 0

    /// The wall time at the start of the simulation, in late 2023.
    private static let wallOrigin: Int64 = 1_700_000_000

    func local(_ time: BootInstant) -> BootInstant {
        BootInstant(nanoseconds: origin.nanoseconds + UInt64(scaled(time - start, by: rate)))
    }

    /// The first simulated moment at which the machine's clock has reached `instant`.
    func global(_ instant: BootInstant) -> BootInstant {
        guard instant > origin else { return start }
        return start + .nanoseconds(scaled(instant - origin, by: 1 / rate) + 1)
    }

    func now(_ time: BootInstant) -> Now {
        let wall = Int64(time.nanoseconds / 1_000_000_000) + Self.wallOrigin + wallError
        return Now(boot: local(time), wall: WallTime(seconds: wall))
    }

    private func scaled(_ duration: Duration, by factor: Double) -> Int64 {
        let nanoseconds = max(0, duration.clampedNanoseconds)
        // Clamp the result, because deadlines may be in the distant future.
        return Int64(min(Double(nanoseconds) * factor, 9e18))
    }
}
