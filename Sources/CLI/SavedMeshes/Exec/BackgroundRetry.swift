import HTTPAPI

/// Repeats an API request in the background until it succeeds or is refused.
package struct BackgroundRetry<Value: Sendable>: Sendable {
    private let interval: Duration
    private let request: @Sendable () async throws -> Value

    package init(every interval: Duration, _ request: @escaping @Sendable () async throws -> Value)
    {
        self.interval = interval
        self.request = request
    }

    /// Makes the first attempt, and passes its result to `store`, or `nil` if it fails.
    ///
    /// - Returns: the task that passes on a later result. The caller cancels it.
    package func start(store: @escaping @Sendable (Value?) throws -> Void) async throws
        -> Task<Void, any Error>?
    {
        let first = await attempt()
        try store(first.value)
        guard !first.isFinal else { return nil }
        return Task {
            var result = first
            while !result.isFinal {
                try await Task.sleep(for: interval)
                result = await attempt()
            }
            try Task.checkCancellation()
            try store(result.value)
        }
    }

    private func attempt() async -> (value: Value?, isFinal: Bool) {
        do {
            return (try await request(), true)
        } catch APIClientError.answered(let problem) {
            return (nil, problem.kind == .refused)
        } catch {
            return (nil, false)
        }
    }
}
