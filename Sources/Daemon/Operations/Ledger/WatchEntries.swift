import HTTPAPI

/// Waits for a change of the ledger, and lists the entries of a bucket and a key.
package struct WatchEntries: NodeOperation {
    package static let route: Route = "GET /v1/watch[/BUCKET[/KEY]]"

    /// The bucket and the key, as far as they are given.
    private let path: [String]
    /// What an earlier answer said; `nil` for an answer at once. Revisions of one run of the node only
    /// compare for equality.
    private let revision: UInt64?
    /// 0...60,000.
    private let timeoutMilliseconds: UInt64

    package init(
        bucket: String?, key: String?, after revision: UInt64?, timeoutMilliseconds: UInt64
    ) {
        path = [bucket, key].compactMap { $0 }
        self.revision = revision
        self.timeoutMilliseconds = timeoutMilliseconds
    }

    package init(_ arguments: Arguments) throws(ControlFailure) {
        path = arguments.path
        let numbers = try arguments.numbers(["after", "timeoutMs"])
        revision = numbers["after"]
        timeoutMilliseconds = numbers["timeoutMs"] ?? 30_000
        guard timeoutMilliseconds <= 60_000 else {
            throw ControlFailure(
                .invalid, "timeoutMs is out of range: \(timeoutMilliseconds)",
                fix: "use 0 to 60000 milliseconds")
        }
    }

    package var arguments: Arguments {
        let after = revision.map { "&after=\($0)" } ?? ""
        return Arguments(path: path, query: "timeoutMs=\(timeoutMilliseconds)\(after)")
    }

    package func perform(on node: RunningNode) async -> LedgerWatchModel {
        let revision = await node.runtime.ledgerRevision(
            after: revision, timeout: .milliseconds(timeoutMilliseconds))
        return LedgerWatchModel(
            revision: revision, entries: await node.runtime.entries(at: path))
    }
}

/// Everything that was asked for, and where to go on.
package struct LedgerWatchModel: Codable, Hashable, Sendable {
    package var revision: UInt64
    package var entries: [LedgerEntryModel]
}

/// One step of `ledger watch --json`, a line each.
package struct LedgerChangeModel: Codable, Hashable, Sendable {
    package enum Event: String, Codable, Hashable, Sendable {
        /// Written, or there when the watch began.
        case put
        /// Withdrawn, or ended with its owner.
        case delete
    }

    package var event: Event
    package var entry: LedgerEntryModel

    /// What leads from `former` to `present`, sorted by name: puts first.
    package static func changes(from former: [LedgerEntryModel], to present: [LedgerEntryModel])
        -> [LedgerChangeModel]
    {
        let before = Set(former)
        let names = Set(present.map(\.name))
        return present.filter { !before.contains($0) }.map {
            LedgerChangeModel(event: .put, entry: $0)
        }
            + former.filter { !names.contains($0.name) }
            .map { LedgerChangeModel(event: .delete, entry: $0) }
    }
}

extension LedgerEntryModel {
    fileprivate var name: [String] { [bucket, key, owner] }
}
