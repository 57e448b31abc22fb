import MeshBase

/// What a part of the node gets with each input: the time, randomness, and a list for what it wants.
///
/// The order of the list is the order of effects: an action is carried out, and an event is heard
/// with everything that follows from it, before what stands behind it. Nobody hears an event before
/// the part that emitted it has returned.
struct StepContext: Sendable {
    /// The same for everything that follows from one input.
    var now: Now
    var random: SeededGenerator
    private var outputs: [StepOutput] = []
    /// What was dropped and why.
    private(set) var drops: [String: UInt64] = [:]
    /// Bytes of the datagrams that the node made, by what they say; those of the paths count there.
    private(set) var sentBytes: [String: UInt64] = [:]

    init(now: Now, random: SeededGenerator) {
        self.now = now
        self.random = random
    }

    /// Has the interpreter do something.
    mutating func act(_ action: NodeAction) { outputs.append(.action(action)) }

    /// Has others hear of something; Node+Events says who.
    mutating func emit(_ event: NodeEvent) { outputs.append(.event(event)) }

    mutating func log(_ level: LogLevel, _ text: String) { act(.log(level, text)) }

    mutating func drop(_ reason: String) { drops[reason, default: 0] += 1 }

    mutating func countSent(_ bytes: Int, as name: String) {
        sentBytes[name, default: 0] += UInt64(bytes)
    }

    mutating func takeOutputs() -> [StepOutput] {
        defer { outputs = [] }
        return outputs
    }
}

enum StepOutput: Sendable {
    case action(NodeAction)
    case event(NodeEvent)
}
