import MeshBase

/// Gives a node component the time, a random generator and an output queue for each input.
///
/// Outputs take effect in order: an action is executed, or an event is handled with all its
/// consequences, before the next output. No event is handled until the component that emitted it
/// has returned.
package struct StepContext: Sendable {
    /// Constant while one input and its consequences are handled.
    package internal(set) var now: Now
    var random: SeededGenerator
    var revisions = Revisions()
    private var outputs: [StepOutput] = []
    private var facts: [String: [UInt8]] = [:]
    /// Drop counters by reason.
    private(set) var drops: [String: UInt64] = [:]
    /// Control bytes sent, by message type. `PathFinder` counts its own.
    private(set) var sentBytes: [String: UInt64] = [:]

    init(now: Now, random: SeededGenerator) {
        self.now = now
        self.random = random
    }

    /// Queues an action for the interpreter.
    mutating func act(_ action: NodeAction) { outputs.append(.action(action)) }

    /// Queues an event for the handlers in Node+Events.
    mutating func emit(_ event: NodeEvent) { outputs.append(.event(event)) }

    /// Queues a write to the ledger bucket `cluster`. Events are handled depth first, so an earlier
    /// event can cause a later write to the same key. Only the last value is written.
    mutating func publishFact(_ key: String, _ value: [UInt8]) {
        facts[key] = value
        emit(.clusterFact(key: key))
    }

    mutating func takeFact(_ key: String) -> [UInt8]? { facts.removeValue(forKey: key) }

    mutating func log(_ level: LogLevel, _ text: String) { act(.log(level, text)) }

    mutating func drop(_ reason: String) { drops[reason, default: 0] += 1 }

    mutating func countSent(_ bytes: Int, as name: String) {
        sentBytes[name, default: 0] += UInt64(bytes)
    }

    /// Passes an input to a protocol core, which appends its actions to `actions`.
    @discardableResult
    mutating func run<Time: CoreTime, Action, Output, Failure>(
        into actions: inout [Action],
        _ body: (inout CoreContext<Time, Action>) throws(Failure) -> Output
    ) throws(Failure) -> Output {
        try withCoreContext(at: Time.of(now), random: &random, into: &actions, body)
    }

    /// Passes an input to a protocol core, and returns the core's actions.
    mutating func run<Time: CoreTime, Action>(
        _ body: (inout CoreContext<Time, Action>) -> Void
    ) -> [Action] {
        var actions: [Action] = []
        run(into: &actions, body)
        return actions
    }

    func isDue(_ deadline: BootInstant?) -> Bool { deadline ?? .distantFuture <= now.boot }

    var hasOutputs: Bool { !outputs.isEmpty }

    mutating func popOutput() -> StepOutput? { outputs.popLast() }
}

enum StepOutput: Sendable {
    case action(NodeAction)
    case event(NodeEvent)
}

/// The part of `Now` that a protocol core reads.
protocol CoreTime {
    static func of(_ now: Now) -> Self
}

extension Now: CoreTime {
    static func of(_ now: Now) -> Now { now }
}

extension BootInstant: CoreTime {
    static func of(_ now: Now) -> BootInstant { now.boot }
}
