import ClusterModel
import MeshBase

/// The state machine of a restore, on the machine that runs the command. The caller does the
/// publishing, stopping and resetting.
///
///     stopping -> resetting -> starting -> done
///     stopping -> failed            the other servers resume with their data
///     resetting -> failed           all servers resume with their data
///
/// A run that resumes after a crash during the reset never times out: the local data may be partly
/// overwritten, and only an operator knows the state of unresponsive machines.
package struct RestoreRun: Hashable, Sendable {
    /// A server that has data from before the restore.
    package struct Machine: Hashable, Sendable {
        /// `nil` if the member matches no node in the mesh.
        package var node: NodeID?
        package var name: String
        package var isAlive: Bool
        /// Whether the operator declared it stopped or lost.
        package var isExcluded: Bool
        package var answer: ClusterRestoreResponse.State?
        var log: LogPosition?

        package init(node: NodeID?, name: String, isAlive: Bool, isExcluded: Bool = false) {
            self.node = node
            self.name = name
            self.isAlive = isAlive
            self.isExcluded = isExcluded
        }
    }

    package enum Stage: Hashable, Sendable {
        case stopping, resetting, starting, done
        case failed(String)
    }

    package enum Action: Hashable, Sendable {
        /// All other servers have stopped: persist the stage, then reset.
        case reset
        /// Persist that the restore is complete, and notify the other servers to join.
        case publishRestored
        /// Notify the other servers to resume, then clear the persisted state.
        case cancel
    }

    package let number: UInt32
    package private(set) var machines: [Machine]
    package private(set) var stage = Stage.stopping
    /// Progress messages; at most ``lineLimit``.
    package private(set) var lines: [String] = []
    private let mustFinish: Bool
    private let startedAt: BootInstant

    /// A live node that supports restores responds within a few seconds.
    static let silence = Duration.seconds(20)
    /// An init system gives K3s 90 s to stop.
    static let stopLimit = Duration.seconds(150)
    /// A run has about a dozen steps, so further lines would be repeats.
    static let lineLimit = 64

    /// - Parameter mustFinish: whether the local data has already been modified.
    package init(number: UInt32, machines: [Machine], mustFinish: Bool, at now: BootInstant) {
        self.number = number
        self.machines = machines
        self.mustFinish = mustFinish
        startedAt = now
        let others = machines.filter { !$0.isExcluded }.map(\.name)
        if !others.isEmpty { say("stopping the datastore on \(others.joined(separator: ", "))") }
    }

    /// Returns the servers that are neither reachable nor excluded. Any of them prevents a restore.
    package static func unreachable(_ machines: [Machine]) -> [String] {
        machines.filter { !$0.isExcluded && !($0.isAlive && $0.node != nil) }.map(\.name)
    }

    package var isOver: Bool {
        switch stage {
        case .done, .failed: true
        case .stopping, .resetting, .starting: false
        }
    }

    package mutating func say(_ line: String) {
        guard lines.last != line, lines.count < RestoreRun.lineLimit else { return }
        lines.append(line)
    }

    /// Records a server's response.
    package mutating func answered(_ answer: ClusterRestoreResponse, by node: NodeID) {
        guard stage == .stopping, answer.number == number,
            let index = machines.firstIndex(where: { $0.node == node }),
            machines[index].answer != .stopped, machines[index].answer != answer.state
        else { return }
        machines[index].answer = answer.state
        machines[index].log = answer.log
        if answer.state == .stopped { say("the datastore is stopped on \(machines[index].name)") }
    }

    /// Checks the responses and timeouts, and returns the next action.
    package mutating func advance(at now: BootInstant) -> Action? {
        guard stage == .stopping else { return nil }
        let waiting = machines.filter { !$0.isExcluded && $0.answer != .stopped }
        if waiting.isEmpty {
            stage = .resetting
            return .reset
        }
        let silent = waiting.filter { $0.answer == nil }.map(\.name)
        let elapsed = now - startedAt
        if elapsed >= RestoreRun.silence, !silent.isEmpty {
            let names = silent.joined(separator: ", ")
            if mustFinish {
                say(
                    "waiting for \(names); for a lost server, run `edgevpn-swift cluster restore` "
                        + "again with --without")
                return nil
            }
            let flags = silent.map { "--without \($0)" }.joined(separator: " ")
            return fail(
                "no response from \(names); start or upgrade the node there, or, if its datastore "
                    + "is stopped or the machine is lost, pass \(flags)")
        }
        if elapsed >= RestoreRun.stopLimit, !mustFinish {
            let names = waiting.map(\.name).joined(separator: ", ")
            return fail("the datastore did not stop on \(names)")
        }
        return nil
    }

    /// Why a restore from the log that ends at `own` would lose a write that a stopped server has, and
    /// that may have been acknowledged.
    package func lossOfWrites(restoring own: LogPosition?) -> String? {
        guard let own, !mustFinish else { return nil }
        let ahead = machines.compactMap { machine in
            machine.log.flatMap { $0.isNewer(than: own) ? (name: machine.name, log: $0) : nil }
        }
        guard let newest = ahead.max(by: { $1.log.isNewer(than: $0.log) }) else { return nil }
        let holders = Majority(
            ahead.count + machines.count { $0.log == nil }, of: machines.count + 1)
        guard holders.isMet || ahead.contains(where: { $0.log.committed > own.last }) else {
            return nil
        }
        return "\(newest.name) has later writes than this machine, so nothing was changed; run the "
            + "command there or, if its data is damaged, pass --without \(newest.name)"
    }

    /// Handles the result of the reset.
    package mutating func resetEnded(problem: String?) -> Action? {
        guard stage == .resetting else { return nil }
        if let problem { return fail(problem) }
        stage = .starting
        say("the datastore was reset; starting it on this machine")
        return .publishRestored
    }

    /// Completes the run once the restored datastore responds on this machine.
    package mutating func serves() {
        guard stage == .starting else { return }
        stage = .done
        say("the restored datastore is running")
        let joining = machines.filter { !$0.isExcluded }.map(\.name)
        if !joining.isEmpty {
            say(
                "the data on \(joining.joined(separator: ", ")) will be replaced by a copy, and kept under another name"
            )
        }
        for machine in machines where machine.isExcluded {
            say(
                "to do: \(machine.name) was left out. If it comes back with later writes, it keeps "
                    + "its data, and `edgevpn-swift doctor` shows your choices. If "
                    + "`edgevpn-swift cluster status` still lists it and it is lost, run "
                    + "`edgevpn-swift cluster remove \(machine.name)`")
        }
    }

    /// Aborts because another machine's restore is in progress or finished first.
    package mutating func yieldToRestore(to name: String) -> Action? {
        guard !isOver else { return nil }
        return fail("\(name) is also restoring the cluster")
    }

    private mutating func fail(_ reason: String) -> Action {
        stage = .failed(reason)
        return .cancel
    }
}
