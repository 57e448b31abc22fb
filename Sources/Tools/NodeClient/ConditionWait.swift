import HTTPAPI
import LinuxIO
import MeshBase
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

    package func run(_ client: APIClient) async throws {
        let begin = SystemClock.boot()
        while (try? await isMet(client)) != true {
            if timeout > 0, SystemClock.boot() - begin >= .seconds(timeout) {
                throw CommandFailure.operating(
                    "timed out after \(timeout) s waiting for \(text)",
                    fix: "run `edgevpn-swift status` and `edgevpn-swift cluster explain` to "
                        + "see what is missing")
            }
            try await Task.sleep(for: .milliseconds(300))
        }
    }

    private func isMet(_ client: APIClient) async throws(APIClientError) -> Bool {
        if case .ledger(let bucket, let key) = condition {
            return try await !client.ask(ListEntries(bucket: bucket, key: key)).isEmpty
        }
        let status = try await client.ask(ShowStatus())
        let alive = status.peers.filter { $0.state == .alive }
        switch condition {
        case .peers(let count): return alive.count >= count
        case .machine(let name):
            return status.node.hostname == name
                || alive.contains { $0.hostname == name || $0.id == name }
        case .cluster: return status.cluster.works
        case .node, .ledger: return true
        }
    }
}
