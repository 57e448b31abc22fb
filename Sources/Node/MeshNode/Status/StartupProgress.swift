import Bootstrap
import ClusterModel
import MeshBase

/// Reports startup progress: each step once when it is reached, and what the node is waiting for if
/// it stalls.
package struct StartupProgress: Sendable {
    /// In the order in which a machine usually reaches them.
    package enum Step: Hashable, Sendable, CaseIterable {
        case address
        /// A peer responds.
        case member
        case founder
        /// This machine is a server or an agent of the datastore.
        case datastore
        case ready
    }

    /// What the node is waiting for.
    package enum Wait: Hashable, Sendable {
        /// No peer responds. `known` is the number of known members.
        case members(known: Int)
        /// This node was invited and has not joined, for this reason.
        case join(String)
        /// With the summaries of the cluster's problems.
        case cluster(ClusterView.Phase, [String])
    }

    package enum Event: Hashable, Sendable {
        case reached(Step)
        case waiting(Wait)
    }

    /// One event, in lines of at most ``width`` characters.
    package struct Report: Hashable, Sendable {
        package var event: Event
        package var lines: [String]

        fileprivate init(_ event: Event, _ lines: [String]) {
            self.event = event
            self.lines = lines.flatMap { line in
                line.folded(to: StartupProgress.width, indent: line.prefix { $0 == " " }.count + 2)
            }
        }
    }

    /// A terminal's 80 columns without the log's `notice: `.
    package static let width = 72

    /// After a longer time without output, the process appears to hang.
    package static let silenceLimit = Duration.seconds(15)
    /// The delay before a wait is reported again. It doubles each time, up to ``longestPause``.
    package static let firstPause = Duration.seconds(300)
    package static let longestPause = Duration.seconds(21_600)
    /// The number of distinct waits to remember. Beyond that, the history is reset.
    private static let waitLimit = 16

    private let wantsCluster: Bool
    private let began: BootInstant
    private var reached: Set<Step> = []
    private var lastReport: BootInstant
    private var told: [Wait: (nextAt: BootInstant, pause: Duration)] = [:]
    /// When to call ``observe(_:at:)`` next.
    package private(set) var nextPoll: BootInstant

    /// - Parameter wantsCluster: whether this machine is configured to run a datastore.
    package init(wantsCluster: Bool, at now: BootInstant) {
        self.wantsCluster = wantsCluster
        began = now
        lastReport = now
        nextPoll = now
    }

    /// Whether startup is complete.
    package var isDone: Bool { reached.contains(.ready) }

    /// Whether a status that is taken at `now` must include the findings. Without a cluster, only the
    /// report of a wait uses them.
    package func needsFindings(at now: BootInstant) -> Bool { wantsCluster || isSilent(at: now) }

    private func isSilent(at now: BootInstant) -> Bool {
        now - lastReport >= StartupProgress.silenceLimit
    }

    /// Compares the node's status with what was already reported.
    ///
    /// - Parameter status: see ``needsFindings(at:)``.
    /// - Returns: the new reports, in display order.
    package mutating func observe(_ status: NodeStatus, at now: BootInstant) -> [Report] {
        // Poll quickly at first, and back off for a node that waits a long time.
        nextPoll = now + max(.milliseconds(250), min((now - began) / 20, .seconds(5)))
        var reports: [Report] = []
        for step in Step.allCases where !reached.contains(step) {
            guard let line = line(for: step, status, after: now - began) else { continue }
            reached.insert(step)
            reports.append(Report(.reached(step), [line]))
        }
        if reports.isEmpty, !isDone, isSilent(at: now), let report = remind(status, at: now) {
            reports.append(report)
        }
        if !reports.isEmpty { lastReport = now }
        return reports
    }

    // MARK: - Steps

    /// Returns the message for a step, or `nil` if it is not reached yet.
    private func line(for step: Step, _ status: NodeStatus, after elapsed: Duration) -> String? {
        let time = StartupProgress.words(elapsed)
        switch step {
        case .address:
            let addresses = [status.ipv4, status.ipv6].compactMap { $0.map { "\($0)" } }
            return "\(status.hostname) has \(addresses.joined(separator: " and "))"
        case .member:
            guard let first = status.respondingPeers.first(where: \.isIntroduced) else {
                return nil
            }
            let route = first.endpoint.map { $0.isRelayed ? " through a relay" : " at \($0)" }
            return "connected to \(first.hostname ?? first.id.short)\(route ?? "")\(time)"
        case .founder:
            guard wantsCluster, let owner = status.bootstrapping.owner else { return nil }
            let founder = status.names[owner] ?? owner.short
            return status.bootstrapping.readyCertificate == nil
                ? "\(founder) is bootstrapping the cluster\(time)"
                : "\(founder) bootstrapped the cluster"
        case .datastore:
            guard wantsCluster, status.cluster.isServing else { return nil }
            return switch status.cluster.role {
            case .agent: "\(status.hostname) is a cluster agent\(time)"
            case .server, nil: "\(status.hostname) is a cluster server\(time)"
            }
        case .ready:
            let isThere =
                wantsCluster
                ? reached.contains(.datastore) && status.cluster.works : reached.contains(.member)
            guard isThere else { return nil }
            let count = status.respondingPeers.count + 1
            return count == 1
                ? "ready\(time); start the other machines with the same token"
                : "ready\(time): \(count) machines online"
        }
    }

    /// Returns a suffix such as ` after 4 s`, or an empty string for less than a second.
    private static func words(_ elapsed: Duration) -> String {
        let seconds = Int(elapsed.inSeconds)
        if seconds == 0 { return "" }
        return seconds < 120 ? " after \(seconds) s" : " after \(seconds / 60) min"
    }

    // MARK: - Waits

    /// Reports the current wait, unless it was reported recently.
    private mutating func remind(_ status: NodeStatus, at now: BootInstant) -> Report? {
        let wait = wait(status)
        let former = told[wait]
        if let former, now < former.nextAt { return nil }
        let pause = former.map { min($0.pause * 2, StartupProgress.longestPause) }
        if told.count >= StartupProgress.waitLimit { told = [:] }
        let next = pause ?? StartupProgress.firstPause
        told[wait] = (now + next, next)
        return Report(.waiting(wait), lines(for: wait, status))
    }

    private func wait(_ status: NodeStatus) -> Wait {
        if let problem = status.problems.first(where: { $0.has(.notJoined) }) {
            return .join(problem.message)
        }
        if !wantsCluster || status.respondingPeers.isEmpty && status.needsOthers {
            return .members(known: status.peers.count)
        }
        let issues = status.cluster.findings.filter { $0.level > .note }.map(\.summary)
        return .cluster(status.cluster.phase, issues)
    }

    private func lines(for wait: Wait, _ status: NodeStatus) -> [String] {
        switch wait {
        case .members(known: 0) where status.contact.lacksConfiguredPeer:
            return [
                "waiting for peers: no configured peer responds",
                "  for the possible causes, run `edgevpn-swift doctor`",
            ]
        case .members(known: 0):
            return [
                "waiting for peers: none discovered yet",
                "  start another machine with the same token",
                "  if one is running, set the peer list: `edgevpn-swift set --peer HOST:PORT`",
            ]
        case .members(let known):
            let names = status.peers.prefix(3).map { $0.hostname ?? $0.id.short }
            let more = known > names.count ? " and \(known - names.count) more" : ""
            return [
                "waiting for a response from \(names.joined(separator: ", "))\(more)",
                "  check that they are running and outbound UDP is allowed (port "
                    + "\(status.port))",
            ]
        case .join(let reason):
            return ["waiting to join the mesh", "  \(reason)"]
        case .cluster:
            let reason = status.cluster.reason
            return ["waiting for the cluster" + (reason.isEmpty ? "" : ": \(reason)")]
                + status.explanation.next.prefix(3).map { "  \($0)" }
        }
    }
}

extension NodeStatus {
    fileprivate var respondingPeers: [MemberStatus] { peers.filter { $0.state == .alive } }

    /// Whether this node needs another machine to bootstrap or join a cluster.
    fileprivate var needsOthers: Bool {
        if bootstrapping.isOwner { return false }
        if case .designated(let founder) = policy?.mode { return founder != id }
        return bootstrapping.quorum > 1
    }
}

extension MemberStatus {
    /// A member's hostname arrives shortly after its first response.
    fileprivate var isIntroduced: Bool {
        hostname != nil || (sinceHandshake ?? .zero) > .seconds(3)
    }
}

extension ClusterView {
    fileprivate var works: Bool { isServing && !findings.contains { $0.level == .outage } }
}
