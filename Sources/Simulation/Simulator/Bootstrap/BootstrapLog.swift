import MeshBase

/// The events of one run as text that can be edited and replayed.
///
///     founding-world 1 SEED
///     NANOSECONDS [!ACTIONS+|-] EVENT WORDS...      one line for each event
///     end FINGERPRINT
///
/// `!2+` means that the machine crashed after two actions, and that the write in progress reached
/// its disk. Lines that begin with `#` are skipped. A truncated or edited log is replayed as far as
/// possible.
package struct BootstrapLog {
    package let seed: UInt64
    let events: [LoggedEvent]
    let end: UInt64?

    private static let title = "founding-world 1"

    /// Returns the log of a simulation that recorded its events.
    package static func lines(of world: BootstrapSimulation) -> [String] {
        ["\(title) \(world.seed)"] + world.log + ["end \(String(world.fingerprint, radix: 16))"]
    }

    package init(_ text: String) throws(BootstrapLogProblem) {
        var events: [LoggedEvent] = []
        var seed: UInt64?
        var end: UInt64?
        let lines = text.split(separator: "\n", omittingEmptySubsequences: false)
        for (index, line) in lines.enumerated() where !line.isEmpty && !line.hasPrefix("#") {
            if seed == nil {
                guard line.hasPrefix(Self.title + " "),
                    let number = UInt64(line.dropFirst(Self.title.count + 1))
                else { throw BootstrapLogProblem(line: index + 1) }
                seed = number
            } else if line.hasPrefix("end ") {
                guard let value = UInt64(line.dropFirst(4), radix: 16) else {
                    throw BootstrapLogProblem(line: index + 1)
                }
                end = value
            } else if let event = LoggedEvent(line) {
                events.append(event)
            } else {
                throw BootstrapLogProblem(line: index + 1)
            }
        }
        guard let seed else { throw BootstrapLogProblem(line: 1) }
        self.seed = seed
        self.events = events
        self.end = end
    }

    /// Replays at most `steps` events.
    ///
    /// - Returns: The simulation, and whether it reached the final state recorded in the log.
    package func replay(
        steps: Int = .max, keeping: BootstrapSimulation.Recording = .trace
    ) -> (world: BootstrapSimulation, isSame: Bool) {
        let world = BootstrapSimulation(
            scenario: .varied(seed), seed: seed, keeping: keeping, replays: true)
        for event in events.prefix(steps) {
            world.play(event)
            if world.violation != nil { break }
        }
        let isSame = world.fingerprint == end
        if isSame { world.checkEnd() }
        return (world, isSame)
    }
}

package struct BootstrapLogProblem: Error, Hashable, Sendable, CustomStringConvertible {
    /// The line number, starting at 1.
    package let line: Int

    package var description: String { "line \(line) is not a valid bootstrap log line" }
}
