/// Runs one computation at a time. Callers that arrive meanwhile share its result.
package actor SingleFlight<Value: Sendable> {
    private var running: Task<Value, Never>?
    /// The callers that are waiting for the running computation.
    package private(set) var callers: Int = 0

    package init() {}

    package func value(_ compute: @escaping @Sendable () async -> Value) async -> Value {
        callers += 1
        defer { callers -= 1 }
        if let running { return await running.value }
        let task = Task(operation: compute)
        running = task
        defer { running = nil }
        return await task.value
    }
}
