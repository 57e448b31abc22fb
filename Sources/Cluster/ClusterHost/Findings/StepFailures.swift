import Synchronization

/// The steps that are failing now. The executor's thread writes them, and `doctor` reads them.
final class StepFailures: Sendable {
    private let failures: Mutex<[HostConcern: (cause: String, count: Int)]> = Mutex([:])

    /// - Returns: whether this failure begins a finding.
    func note(_ concern: HostConcern, cause: String) -> Bool {
        failures.withLock { failures in
            let earlier = failures[concern]?.count ?? 0
            failures[concern] = (cause, min(earlier + 1, concern.failureThreshold))
            return earlier + 1 == concern.failureThreshold
        }
    }

    func clear(where isOver: (HostConcern) -> Bool) {
        failures.withLock { $0 = $0.filter { !isOver($0.key) } }
    }

    var problems: [HostProblem] {
        let current = failures.withLock { $0 }
        return HostConcern.allCases.compactMap { concern in
            guard let (cause, count) = current[concern], count == concern.failureThreshold
            else { return nil }
            return .failedStep(concern, cause: cause)
        }
    }
}

extension DatastoreHost {
    /// Runs a step. Its failure is logged once, and is a finding until the step succeeds.
    func attend(to concern: HostConcern, _ step: () throws(HostFailure) -> Void) {
        do throws(HostFailure) {
            try step()
            failures.clear { $0 == concern }
        } catch {
            // A command that stops the datastore also aborts the step's requests.
            guard !mailbox.isInterrupted(within: 0) else { return }
            if failures.note(concern, cause: error.description) {
                log("\(concern.summary): \(error)")
            }
        }
    }

    func maintainHost(_ record: HostRecord) {
        for step in driver.hostSteps(record) { attend(to: step.concern, step.run) }
    }
}

extension ClusterExecutor {
    /// What is wrong around the datastore on this machine. It does not wait for the running command.
    package var problems: [HostProblem] {
        let file = HostPaths(directory: directory).hookProblem
        let hook = (try? readText(file)).map {
            HostProblem.failedHook(cause: String($0.prefix { !$0.isNewline }), file: file)
        }
        let isPaused = DatastorePause(in: directory)?.kind == .requested
        return (isPaused ? [.paused] : failures.problems) + [hook].compactMap(\.self)
    }
}
