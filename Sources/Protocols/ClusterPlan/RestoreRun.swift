import MeshBase

/// A restore as the machine sees it on which it was said. It decides; the caller publishes, stops and
/// resets.
///
///     stopping -> resetting -> starting -> done
///     stopping -> failed            the others go on with their data
///     resetting -> failed           so do all
///
/// A run that goes on after a crash in the middle of the reset never gives up by itself: its machine's
/// data may be half of each, and only an operator knows what became of machines that stay silent.
package struct RestoreRun: Hashable, Sendable {
    /// A server that has data of before.
    package struct Machine: Hashable, Sendable {
        /// `nil` when the mesh does not know the machine behind the member.
        package var node: NodeID?
        package var name: String
        package var isAlive: Bool
        /// The operator says that it is stopped or lost.
        package var isExcluded: Bool
        package var answer: RestoreAnswer.State?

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
        /// All others are stopped: remember it, then reset.
        case reset
        /// Remember that the snapshot serves, and tell the others to join.
        case publishRestored
        /// Tell the others to go on, then forget.
        case cancel
    }

    package let number: UInt32
    package private(set) var machines: [Machine]
    package private(set) var stage = Stage.stopping
    /// What happened, for a person; at most ``lineLimit``.
    package private(set) var lines: [String] = []
    private let mustFinish: Bool
    private let startedAt: BootInstant

    /// A machine that lives and knows the order answers in a few seconds.
    static let silence = Duration.seconds(20)
    /// An init system gives K3s 90 s to stop.
    static let stopLimit = Duration.seconds(150)
    /// A run has a dozen steps; the rest would be repetition.
    static let lineLimit = 64

    /// - Parameter mustFinish: whether this machine's data has been touched already.
    package init(number: UInt32, machines: [Machine], mustFinish: Bool, at now: BootInstant) {
        self.number = number
        self.machines = machines
        self.mustFinish = mustFinish
        startedAt = now
        let others = machines.filter { !$0.isExcluded }.map(\.name)
        if !others.isEmpty { say("stopping the datastore on \(others.joined(separator: ", "))") }
    }

    /// Servers that are neither in the mesh now nor excluded: nothing is begun with them.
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

    /// A server answered the order.
    package mutating func answered(_ answer: RestoreAnswer, by node: NodeID) {
        guard stage == .stopping, answer.number == number,
            let index = machines.firstIndex(where: { $0.node == node }),
            machines[index].answer != .stopped, machines[index].answer != answer.state
        else { return }
        machines[index].answer = answer.state
        if answer.state == .stopped { say("the datastore is stopped on \(machines[index].name)") }
    }

    /// Looks at who has answered by now.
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
            return fail(
                "\(names) is unreachable or runs a release that does not support this command")
        }
        if elapsed >= RestoreRun.stopLimit, !mustFinish {
            let names = waiting.map(\.name).joined(separator: ", ")
            return fail("the datastore did not stop on \(names)")
        }
        return nil
    }

    /// The reset ended.
    package mutating func resetEnded(problem: String?) -> Action? {
        guard stage == .resetting else { return nil }
        if let problem { return fail(problem) }
        stage = .starting
        say("the datastore was reset; starting it on this machine")
        return .publishRestored
    }

    /// The restored datastore responds on this machine.
    package mutating func serves() {
        guard stage == .starting else { return }
        stage = .done
        say("the restored datastore is running")
        let joining = machines.filter { !$0.isExcluded }.map(\.name)
        if !joining.isEmpty {
            say(
                "\(joining.joined(separator: ", ")) will move their data to a backup directory and rejoin"
            )
        }
        for machine in machines where machine.isExcluded {
            say(
                "to do: \(machine.name) has outdated data. If it comes back, it moves its data "
                    + "to a backup directory and rejoins; if it runs an older release, move its data "
                    + "away before it starts. If `edgevpn-swift cluster status` still lists it and it "
                    + "is lost, run `edgevpn-swift cluster remove \(machine.name)`")
        }
    }

    /// Another machine's restore is in the way, or finished first.
    package mutating func giveWay(to name: String) -> Action? {
        guard !isOver else { return nil }
        return fail("\(name) is also restoring the cluster")
    }

    private mutating func fail(_ reason: String) -> Action {
        stage = .failed(reason)
        return .cancel
    }
}
