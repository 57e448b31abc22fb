import CLinux

/// The number of packet threads. Each has its own TUN queue and its own socket.
package enum ShardCount {
    /// Returns the configured number, or the default for this machine if `wanted` is 0.
    package static func resolve(_ wanted: Int) -> Int {
        wanted > 0 ? wanted : automatic(processors: Int(clinux_processor_count()))
    }

    /// Returns half the number of cores, at least 1 and at most 4.
    ///
    /// One thread forwards several gigabits per second. On two cores a second thread never helped
    /// in measurements, because applications and the kernel need the other core. A peer's packets
    /// all arrive on one socket, so more threads help only nodes with many busy peers, which can
    /// set the option.
    package static func automatic(processors: Int) -> Int {
        max(1, min(processors / 2, 4))
    }
}
