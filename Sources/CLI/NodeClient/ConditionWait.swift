import HTTPAPI
import LinuxIO
import MeshBase
import MeshNode
import Operations
import ProcessSupport

/// Polls a node until a condition of `wait-for` is met.
package struct ConditionWait {
    package enum Condition: Equatable {
        case node
        case cluster
        case peers(UInt)
        case machine(String)
        case ledger(bucket: String, key: String)

        fileprivate init?(_ text: String) {
            let words = text.split(separator: ":", maxSplits: 1).map(String.init)
            let argument = words.count > 1 ? words[1] : ""
            let parts = argument.split(separator: "/", maxSplits: 1).map(String.init)
            switch words.first?.lowercased() {
            case "node" where words.count == 1: self = .node
            case "cluster" where words.count == 1: self = .cluster
            case "peers":
                guard let count = UInt(argument) else { return nil }
                self = .peers(count)
            case "machine" where !argument.isEmpty: self = .machine(argument)
            case "ledger" where parts.count == 2: self = .ledger(bucket: parts[0], key: parts[1])
            default: return nil
            }
        }
    }

    package let condition: Condition
    private let text: String
    /// In seconds; 0 waits forever.
    private let timeout: Int

    package init(_ text: String, timeout: Int) throws(CommandFailure) {
        guard let condition = Condition(text), timeout >= 0 else {
            throw .usageError(
                "CONDITION", "\(text.prefix(60)) is not a valid condition",
                fix: "use node, peers:N, machine:NAME, cluster or ledger:BUCKET/KEY")
        }
        self.condition = condition
        self.text = text
        self.timeout = timeout
    }

    /// A short wait prints nothing, and a long one at most a line every five seconds.
    private static let firstReport = Duration.milliseconds(500)
    private static let reportInterval = Duration.seconds(5)

    /// Prints what is missing to standard error whenever that changes.
    package func run(_ client: APIClient) async throws {
        let begin = SystemClock.boot()
        var nextReport = begin + Self.firstReport
        var reported: String?
        while let missing = try await obstacle(client)?.printable {
            let now = SystemClock.boot()
            if timeout > 0, now - begin >= .seconds(timeout) {
                throw CommandFailure.operating(
                    "timed out after \(timeout) s waiting for \(text.printable): \(missing)",
                    fix: condition == .cluster
                        ? "run `edgevpn-swift cluster explain` for the next step"
                        : "run `edgevpn-swift doctor` to look for the cause")
            }
            if now >= nextReport, missing != reported {
                printError("waiting for \(text.printable): \(missing)")
                (reported, nextReport) = (missing, now + Self.reportInterval)
            }
            try await Task.sleep(for: .milliseconds(300))
        }
    }

    private func obstacle(_ client: APIClient) async throws(CommandFailure) -> String? {
        let status: StatusModel
        do throws(APIClientError) {
            if case .ledger(let bucket, let key) = condition {
                let entries = try await client.ask(ListEntries(bucket: bucket, key: key))
                return entries.isEmpty ? Self.missingEntry : nil
            }
            status = try await client.ask(ShowStatus())
        } catch {
            switch error {
            case .unreachable: return "the node is not running, or listens at another address"
            case .forbidden: return "this user may not open the node's API socket"
            case .timedOut: return "the node does not respond"
            case .invalidResponse: return "the node's response is invalid"
            case .answered(let problem):
                return problem.kind == .notFound ? Self.missingEntry : problem.message
            }
        }
        return try obstacle(in: status)
    }

    /// A machine without a datastore, such as a CI job, waits until it can use the cluster.
    private static func obstacle(outside cluster: ClusterModel) -> String? {
        guard cluster.serversResponding ?? 0 > 0 else {
            return
                "this node runs without a cluster (--cluster none), and has reached no server of one"
        }
        return cluster.findings?.first { $0.level == .outage }?.text
    }

    private static let missingEntry = "the entry does not exist"

    /// Returns what keeps `status` from meeting the condition, or `nil` if nothing does.
    ///
    /// - Throws: if only an operator can make the condition true.
    package func obstacle(in status: StatusModel) throws(CommandFailure) -> String? {
        if status.starting == true { return "the node is configuring its addresses and DNS" }
        switch condition {
        case .node, .ledger: return nil
        case .peers(let count):
            let found = status.peers.count(where: \.isReachable)
            return found >= count ? nil : "\(counted(found, "peer is", "peers are")) reachable"
        case .machine(let text):
            let name = canonicalMachineName(text, zone: status.mesh?.zone)
            func matches(_ id: String, _ names: String?...) -> Bool {
                names.contains(name) || name.count >= 8 && id.hasPrefix(name)
            }
            let (node, named) = (
                status.node, status.peers.filter { matches($0.id, $0.hostname, $0.ipv4, $0.ipv6) }
            )
            if matches(node.id, node.hostname, node.ipv4, node.ipv6)
                || named.contains(where: \.isReachable)
            {
                return nil
            }
            if named.contains(where: { $0.state == .alive }) {
                return "it is running, but no packet has passed through its tunnel"
            }
            return named.first.map {
                $0.state == .left ? "its node has stopped" : "it is a member, but does not respond"
            }
                ?? "no machine with that name has been discovered"
        case .cluster:
            let cluster = status.cluster
            if cluster.works { return nil }
            guard cluster.hasLeft != true else {
                throw .operating(
                    "this machine has left the cluster", fix: "run `edgevpn-swift cluster rejoin`")
            }
            if cluster.phase == .none { return Self.obstacle(outside: cluster) }
            if let outage = cluster.findings?.first(where: { $0.level == .outage }) {
                return outage.text
            }
            let reason = cluster.reason ?? ""
            return reason.isEmpty ? "the phase is \(cluster.phase.rawValue)" : reason
        }
    }
}
