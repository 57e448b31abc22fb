import ClusterModel
import MeshBase

/// The state machine of a rolling upgrade, on the machine that runs the command. It upgrades one
/// machine at a time, servers first, and only while all servers are ready.
///
///     checking -> waiting -> replacing -> waiting -> ... -> done
///     any -> failed           the machines that are ready again keep the new K3s
package struct UpgradeRun: Hashable, Sendable {
    package struct Machine: Hashable, Sendable {
        package var node: NodeID
        package var name: String
        package var isServer: Bool

        package init(node: NodeID, name: String, isServer: Bool) {
            self.node = node
            self.name = name
            self.isServer = isServer
        }
    }

    /// The next request to publish.
    package typealias Request = (phase: ClusterUpgradeRequest.Phase, target: NodeID?)

    package enum Stage: Hashable, Sendable {
        case checking
        /// Waiting for all servers to be ready before upgrading the machine at this index.
        case waiting(Int)
        case replacing(Int)
        case done
        case failed(String)
    }

    /// A snapshot of the inputs.
    package struct View: Sendable {
        package var answers: [NodeID: ClusterUpgradeResponse]
        /// Why no datastore may restart now.
        package var obstacle: Obstacle?
        package var holdsLease: Bool
        /// Why each machine with a turn waits, and whether it has yet to begin the replacement.
        package var turns: [NodeID: (reason: String, isPending: Bool)] = [:]

        package init(
            answers: [NodeID: ClusterUpgradeResponse], obstacle: Obstacle?, holdsLease: Bool
        ) {
            self.answers = answers
            self.obstacle = obstacle
            self.holdsLease = holdsLease
        }
    }

    package let number: UInt64
    package let machines: [Machine]
    package private(set) var stage = Stage.checking
    package private(set) var lines: [String] = []
    package private(set) var waitingFor: String?
    private var since: BootInstant

    /// Enough time to read a 70 MB file from a slow SD card.
    static let checkLimit = Duration.seconds(90)
    /// K3s loads its images at the first start of a version; an init system gives it 90 s to stop.
    static let replaceLimit = Duration.seconds(900)
    static let readyLimit = Duration.seconds(300)
    /// Caps the output, which has two lines per machine.
    static let lineLimit = 512

    /// - Parameter machines: all servers and agents.
    package init(number: UInt64, machines: [Machine], own: NodeID, at now: BootInstant) {
        self.number = number
        // This machine is the last server, so the operator sees the others recover first.
        let rank = { (machine: Machine) in
            (machine.isServer ? 0 : 1, machine.node == own ? 1 : 0, machine.name)
        }
        self.machines = machines.sorted { rank($0) < rank($1) }
        since = now
        say("verifying the file on \(counted(machines.count))")
    }

    /// - Returns: the request to publish now; `nil` if it is unchanged.
    package mutating func advance(_ view: View, at now: BootInstant) -> Request? {
        waitingFor = nil
        switch stage {
        case .done, .failed: return nil
        case _ where !view.holdsLease: return fail("lost the lease for this upgrade")
        case .checking: return check(view, now)
        case .waiting(let index): return wait(index, view, now)
        case .replacing(let index): return watch(index, view, now)
        }
    }

    private func answer(
        _ machine: Machine, _ phase: ClusterUpgradeRequest.Phase, _ view: View
    ) -> ClusterUpgradeResponse? {
        view.answers[machine.node].flatMap {
            $0.number == number && $0.phase == phase ? $0 : nil
        }
    }

    private mutating func check(_ view: View, _ now: BootInstant) -> Request? {
        let answers = machines.map { ($0, answer($0, .check, view)) }
        let problems = answers.compactMap { machine, answer in
            answer?.state == .failed ? "\(machine.name): \(answer?.text ?? "")" : nil
        }
        guard problems.isEmpty else { return fail(problems.joined(separator: "; ")) }
        let missing = answers.filter { $0.1?.state != .done }.map(\.0.name)
        if missing.isEmpty {
            enter(.waiting(0), at: now)
            return wait(0, view, now)
        }
        guard now - since >= UpgradeRun.checkLimit else { return nil }
        return fail(
            "no response from \(missing.joined(separator: ", ")); start the node there, or "
                + "upgrade it if its release does not support this command")
    }

    private mutating func wait(_ index: Int, _ view: View, _ now: BootInstant) -> Request? {
        guard index < machines.count else {
            enter(.done, at: now)
            say("all \(counted(machines.count)) run the new K3s")
            return (.over, nil)
        }
        if let obstacle = view.obstacle {
            waitingFor = obstacle.text
            guard now - since >= UpgradeRun.readyLimit else { return nil }
            return fail(obstacle.text)
        }
        enter(.replacing(index), at: now)
        say("\(machines[index].name): replacing K3s")
        return (.replace, machines[index].node)
    }

    private mutating func watch(_ index: Int, _ view: View, _ now: BootInstant) -> Request? {
        let machine = machines[index]
        switch answer(machine, .replace, view)?.state {
        case .done:
            say("\(machine.name): ready again")
            enter(.waiting(index + 1), at: now)
            return wait(index + 1, view, now)
        case .failed:
            return fail("\(machine.name): \(answer(machine, .replace, view)?.text ?? "")")
        case .working, nil:
            waitingFor = view.turns[machine.node]?.reason
            // Other changes and a drain can take any time, and show their reason.
            if view.turns[machine.node]?.isPending == true { since = now }
            guard now - since >= UpgradeRun.replaceLimit else { return nil }
            return fail("\(machine.name) did not become ready again")
        }
    }

    private mutating func enter(_ next: Stage, at now: BootInstant) {
        stage = next
        since = now
    }

    mutating func say(_ line: String) {
        if lines.count < UpgradeRun.lineLimit { lines.append(line) }
    }

    private mutating func fail(_ reason: String) -> Request? {
        stage = .failed(reason)
        return (.over, nil)
    }

    private func counted(_ count: Int) -> String { count == 1 ? "1 machine" : "\(count) machines" }
}
