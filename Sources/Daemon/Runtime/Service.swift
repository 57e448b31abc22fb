/// A long-running part of a node.
package protocol Service: Sendable {
    /// Runs until the task is cancelled, then cleans up and returns.
    func run() async throws
}

/// Runs services until one of them ends or the calling task is cancelled. Then stops them one at a
/// time, last to first, so that a service can use the ones before it until it has returned.
///
/// - Throws: the error of the service that ended first, or else the first error while stopping.
package func runServices(_ services: [any Service]) async throws {
    let (endings, ending) = AsyncStream<Int>.makeStream()
    // Child tasks would all be cancelled at once.
    let tasks: [Task<Void, any Error>] = services.enumerated().map { index, service in
        Task {
            defer { ending.yield(index) }
            try await service.run()
        }
    }
    if tasks.isEmpty { ending.finish() }
    let first = await endings.first { _ in true }
    var failure: (any Error)?
    for (index, task) in tasks.enumerated().reversed() {
        task.cancel()
        guard case .failure(let error) = await task.result, !(error is CancellationError) else {
            continue
        }
        if failure == nil || index == first { failure = error }
    }
    if let failure { throw failure }
}
