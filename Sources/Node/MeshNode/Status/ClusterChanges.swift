import ClusterModel
import MeshBase

/// Turns successive views of the cluster into log messages: machines that join and leave the
/// datastore, problems that begin or change, and recoveries.
package struct ClusterChanges: Sendable {
    package struct Message: Hashable, Sendable {
        package var level: LogLevel
        package var text: String
    }

    /// A state that lasts for a shorter time is part of a handover, not news.
    package static let settlingTime: Duration = .seconds(2)
    /// The same until the cluster has worked once, because every start passes through problems.
    package static let startupSettlingTime: Duration = .seconds(30)
    /// K3s needs about half of this from a boot to its first response.
    private static let rebootSettlingTime: Duration = .seconds(60)
    /// The news that a server has stopped can overtake the news of the maintenance that stopped it.
    private static let gossipSettlingTime: Duration = .seconds(10)
    /// The number of machines that one message names.
    private static let nameLimit: Int = 8

    /// What a finding is about. A new finding about the same subject is not a recovery.
    private enum Subject: Hashable, Comparable {
        case quorum
        case size
        case maintenance
        case serverToken
        case machine(NodeID)
        case unknownMember(String)

        init(_ finding: Diagnostic) {
            self =
                switch finding.declaration {
                case .quorumLost: .quorum
                case .maintenance: .maintenance
                case .serverTokenNotLoaded: .serverToken
                case .serversMissing: .size
                default:
                    finding.machine?.id.map(Subject.machine)
                        ?? .unknownMember(finding.machine?.name ?? "")
                }
        }
    }

    /// The last problem logged for each subject that has not recovered.
    private var logged: [Subject: Diagnostic] = [:]
    /// Since when a subject has differed from ``logged``.
    private var changedAt: [Subject: BootInstant] = [:]
    /// Hostnames by address or datastore name; `nil` until the members are known.
    private var roster: (servers: [String: String], agents: [String: String])?
    private var hasWorked: Bool = false
    private var quorumReturnedAt: BootInstant?

    package init() {}

    /// Whether a change waits to be logged, so that the caller must observe again soon.
    package var isSettling: Bool { !changedAt.isEmpty }

    /// - Parameter view: must include the findings.
    /// - Parameter names: hostnames by node ID.
    package mutating func observe(
        _ view: ClusterView, names: [NodeID: String], at now: BootInstant
    ) -> [Message] {
        if !view.members.isEmpty, !view.findings.contains(where: { $0.level == .outage }) {
            hasWorked = true
        }
        return membershipChanges(view, names) + healthChanges(view, names, at: now)
    }

    // MARK: - Membership

    private mutating func membershipChanges(
        _ view: ClusterView, _ names: [NodeID: String]
    ) -> [Message] {
        var (servers, agents): ([String: String], [String: String]) = ([:], [:])
        for member in view.members where member.isVoter && member.isStarted {
            // A K3s server is listed under its etcd member's name until its Node registers.
            servers[member.ipv4?.description ?? member.name] =
                member.node.flatMap { names[$0] } ?? member.name
        }
        for agent in view.agents
        where !view.members.contains(where: {
            $0.isVoter && ($0.name == agent.name || $0.node == agent.node)
        }) {
            agents[agent.name] = names[agent.node] ?? agent.name
        }
        guard !servers.isEmpty else { return [] }
        defer { roster = (servers, agents) }
        let current = "servers: \(Self.list(servers)); agents: \(agents.count)"
        guard let roster else { return [Message(level: .notice, text: "cluster \(current)")] }
        return [
            (servers, roster.servers, "joined the cluster's servers"),
            (roster.servers, servers, "left the cluster's servers"),
            (agents, roster.agents, "joined the cluster's agents"),
            (roster.agents, agents, "left the cluster's agents"),
        ].compactMap { present, absent, change in
            let changed = present.filter { absent[$0.key] == nil }
            guard !changed.isEmpty else { return nil }
            return Message(level: .notice, text: "\(Self.list(changed)) \(change) (\(current))")
        }
    }

    private static func list(_ machines: [String: String]) -> String {
        let shown = machines.values.sorted().prefix(nameLimit)
        let more = machines.count > shown.count ? " and \(machines.count - shown.count) more" : ""
        return shown.joined(separator: ", ") + more
    }

    // MARK: - Health

    private mutating func healthChanges(
        _ view: ClusterView, _ names: [NodeID: String], at now: BootInstant
    ) -> [Message] {
        // The most severe finding comes first.
        let current = Dictionary(view.findings.map { (Subject($0), $0) }) { first, _ in first }
        let changed = Set(current.keys).union(logged.keys).filter { subject in
            guard let finding = current[subject] else { return !Self.hides(subject, view) }
            let last = logged[subject]
            return finding.summary != last?.summary || finding.level != last?.level
                || finding.machine != last?.machine
        }
        changedAt = Dictionary(uniqueKeysWithValues: changed.map { ($0, changedAt[$0] ?? now) })
        var messages: [Message] = []
        for (subject, since) in changedAt.sorted(by: { $0.key < $1.key }) {
            let finding = current[subject]
            guard now - since >= finding.map({ delay(of: $0, at: now) }) ?? Self.settlingTime else {
                continue
            }
            changedAt[subject] = nil
            logged[subject] = finding
            if subject == .quorum, finding == nil { quorumReturnedAt = now }
            if let finding {
                let text = [finding.text, finding.remedy.text].filter { !$0.isEmpty }
                messages.append(
                    Message(level: Self.level(of: finding), text: text.joined(separator: "; ")))
            } else if let text = Self.recovery(of: subject, view, names) {
                messages.append(Message(level: .notice, text: text))
            }
        }
        return messages
    }

    private func delay(of finding: Diagnostic, at now: BootInstant) -> Duration {
        if finding.has(.serverFailing), logged[Subject(finding)]?.has(.serverDown) == true {
            return Self.rebootSettlingTime
        }
        if isUsuallyBrief(finding, at: now) { return Self.startupSettlingTime }
        return finding.has(.serverFailing) && finding.level != .outage
            ? Self.gossipSettlingTime : Self.settlingTime
    }

    /// A growing cluster lacks servers, datastores need a moment after the quorum returns, and a K3s
    /// agent needs 20 s to switch from a lost server to another.
    private func isUsuallyBrief(_ finding: Diagnostic, at now: BootInstant) -> Bool {
        let isRecovering = quorumReturnedAt.map { now - $0 < Self.startupSettlingTime } ?? false
        return !hasWorked || Subject(finding) == .size
            || finding.has(.datastoreStarting) || finding.has(.agentFailing)
            || isRecovering && finding.has(.serverFailing)
    }

    /// Whether the absence of a finding is no proof of a recovery.
    private static func hides(_ subject: Subject, _ view: ClusterView) -> Bool {
        if view.findings.contains(where: { Subject($0) == .maintenance }) { return true }
        // The reachable servers are not evaluated without a quorum.
        guard subject == .quorum else { return view.findings.contains { Subject($0) == .quorum } }
        // The quorum is not evaluated while the local datastore starts, or may have been restored.
        let absent = view.findings.count { $0.has(.serverDown) }
        return view.findings.contains { $0.has(.datastoreStarting) }
            || absent > 0 && !Majority(view.members.count - absent, of: view.members.count).isMet
    }

    private static func level(of finding: Diagnostic) -> LogLevel {
        // A start that fails or takes too long becomes another finding.
        if [.datastoreStarting, .leaving, .maintenance].contains(where: finding.has) {
            return .notice
        }
        return switch finding.level {
        case .good, .detail, .note, .starting, .waiting: .notice
        case .problem: .warning
        case .outage: .error
        }
    }

    /// `nil` if the problem ended because its subject left the cluster.
    private static func recovery(
        of subject: Subject, _ view: ClusterView, _ names: [NodeID: String]
    ) -> String? {
        guard !view.members.isEmpty else { return nil }
        switch subject {
        case .quorum: return "the datastore has a quorum again"
        case .size: return "the cluster has enough servers"
        case .unknownMember, .maintenance, .serverToken: return nil
        case .machine(let id):
            let name = names[id] ?? id.short
            if view.members.contains(where: { $0.node == id }) {
                return "server \(name) is healthy"
            }
            return view.agents.contains { $0.node == id } ? "agent \(name) is healthy" : nil
        }
    }
}

extension ClusterChanges {
    /// Observes the cluster as `node` sees it.
    package mutating func observe(_ node: Node, at now: BootInstant) -> [Message] {
        var view = node.cluster.coordinator.view
        view.findings = node.roster(at: now).findings
        guard !view.members.isEmpty || !view.findings.isEmpty || isSettling else { return [] }
        return observe(view, names: node.hostnames, at: now)
    }
}
