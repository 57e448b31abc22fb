import MeshBase
import Synchronization

/// A step that the node repeats, and that changes nothing if all is in order.
struct HostStep {
    let concern: FindingCode
    let run: () throws(HostFailure) -> Void

    init(_ concern: FindingCode, _ run: @escaping () throws(HostFailure) -> Void) {
        self.concern = concern
        self.run = run
    }
}

/// The steps that are failing now. The executor's thread writes them, and `doctor` reads them.
final class StepFailures: Sendable {
    private let failures: Mutex<[String: (finding: Diagnostic, since: BootInstant)]> = Mutex([:])

    /// - Returns: whether this failure begins a finding.
    func note(_ concern: FindingCode, cause: String, at now: BootInstant) -> Bool {
        failures.withLock { failures in
            let earlier = failures[concern.name]
            let since = earlier?.since ?? now
            var finding = Diagnostic(concern, cause: cause)
            finding.streak = Diagnostic.Streak(
                now - since, checks: (earlier?.finding.streak.checks ?? 0) + 1)
            failures[concern.name] = (finding, since)
            return finding.hasLasted && earlier?.finding.hasLasted != true
        }
    }

    /// Whether the step has failed for long enough to be a finding.
    func has(_ concern: FindingCode) -> Bool {
        failures.withLock { $0[concern.name]?.finding.hasLasted == true }
    }

    func clear(where isOver: (FindingCode) -> Bool) {
        failures.withLock { $0 = $0.filter { !isOver($0.value.finding.declaration) } }
    }

    var problems: [Diagnostic] {
        failures.withLock { $0.values.map(\.finding) }.filter(\.hasLasted)
            .sorted { $0.code < $1.code }
    }
}

extension DatastoreHost {
    /// Runs a step. Its failure is logged once, and is a finding until the step succeeds.
    func attend(to concern: FindingCode, _ step: () throws(HostFailure) -> Void) {
        do throws(HostFailure) {
            try step()
            failures.clear { $0 == concern }
        } catch {
            // A command that stops the datastore also aborts the step's requests.
            guard !mailbox.isInterrupted(within: 0) else { return }
            if failures.note(concern, cause: error.description, at: bootTime) {
                log("\(concern.text): \(error)")
            }
        }
    }

    func maintainHost(_ record: HostRecord) {
        for step in driver.hostSteps(record) { attend(to: step.concern, step.run) }
    }
}

extension ClusterExecutor {
    /// What is wrong around the datastore on this machine. It does not wait for the running command.
    package var problems: [Diagnostic] {
        let file = HostPaths(directory: directory).hookProblem
        let hook = (try? readText(file)).map {
            Diagnostic(
                .afterHook, cause: String($0.prefix { !$0.isNewline }),
                remedy: FindingCode.afterHook.remedy.then(.shell("rm \(file.shellQuoted)")))
        }
        let current: [Diagnostic] =
            switch DatastorePause(in: directory)?.kind {
            case .requested: [Diagnostic(.datastorePaused)]
            case .damaged:
                [
                    Diagnostic(.etcdData, cause: "its hash differs from that of most servers")
                        .confirmed
                ]
            case .held, .outdated, nil: failures.problems
            }
        return current + [hook].compactMap(\.self) + replacedDamage
    }

    /// A disk that has changed a value once may do so again.
    private var replacedDamage: [Diagnostic] {
        let parent = directory.parentPath
        return directoryEntries(parent).sorted().map { "\(parent)/\($0)" }
            .filter { $0 != directory && DatastorePause(in: $0)?.kind == .damaged }
            .map { path in
                Diagnostic(
                    .etcdData, .note,
                    "the etcd data on this machine was damaged, and has been replaced",
                    remedy: Remedy(.manual("check the disk and the memory")).then(
                        .shell("rm -r \(path.shellQuoted)"))
                ).confirmed
            }
    }
}

extension Diagnostic {
    /// The finding of a stored verdict, which has had its repeated checks.
    fileprivate var confirmed: Diagnostic {
        var finding = self
        finding.streak = Streak(checks: .max)
        return finding
    }
}
