import HTTPAPI

/// Waits for the ledger to change, then lists the entries of a bucket and key.
package struct WatchEntries: NodeOperation {
    package static let route: Route = "GET /v1/watch[/BUCKET[/KEY]]"
    package static let returnsData: Bool = true

    /// The optional bucket and key.
    private let path: [String]
    /// The revision of an earlier response; `nil` responds immediately. Revisions can only be
    /// compared for equality, within one run of the node.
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

    package init(_ arguments: Arguments) throws(APIError) {
        path = arguments.path
        let numbers = try arguments.numbers(["after", "timeoutMs"])
        revision = numbers["after"]
        timeoutMilliseconds = numbers["timeoutMs"] ?? 30_000
        guard timeoutMilliseconds <= 60_000 else {
            throw APIError(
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

/// The matching entries, and the revision for the next request.
package struct LedgerWatchModel: Codable, Hashable, Sendable {
    package var revision: UInt64
    package var entries: [LedgerEntryModel]
}

/// One line of `ledger watch --json`.
package struct LedgerChangeModel: Codable, Hashable, Sendable {
    package enum Event: String, Codable, Hashable, Sendable {
        /// The entry was written, or existed when the watch started.
        case put
        /// The entry was deleted, or expired with its owner.
        case delete
    }

    package var event: Event
    package var entry: LedgerEntryModel

    /// Returns the changes from `former` to `present`, puts first, sorted by name.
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
