import JSONCoding
import HTTPAPI
import Operations
import ProcessSupport

/// Prints the current entries of the ledger, then each change.
package struct LedgerWatch {
    private let bucket: String?
    private let key: String?
    private let json: Bool

    package init(bucket: String?, key: String?, json: Bool) {
        self.bucket = bucket
        self.key = key
        self.json = json
    }

    /// - Parameter count: the number of lines after which to return; `nil` never returns.
    package func run(_ client: APIClient, count: Int?) async throws {
        var held = try await client.ask(
            WatchEntries(bucket: bucket, key: key, after: nil, timeoutMilliseconds: 0))
        var printed = 0
        var previous: [LedgerEntryModel] = []
        while true {
            for change in LedgerChangeModel.changes(from: previous, to: held.entries) {
                try show(change)
                printed += 1
                if printed == count { return }
            }
            previous = held.entries
            held = try await next(after: held, from: client)
        }
    }

    /// Waits for the next revision, and retries every second while the node is unreachable.
    private func next(after held: LedgerWatchModel, from client: APIClient) async throws
        -> LedgerWatchModel
    {
        while true {
            do throws(APIClientError) {
                return try await client.ask(
                    WatchEntries(
                        bucket: bucket, key: key, after: held.revision,
                        timeoutMilliseconds: 30_000))
            } catch {
                switch error {
                case .unreachable, .timedOut: break
                case .forbidden, .invalidResponse, .answered: throw error
                }
            }
            try await Task.sleep(for: .seconds(1))
        }
    }

    private func show(_ change: LedgerChangeModel) throws {
        guard !json else {
            return writeLine(String(decoding: try encodeJSON(change), as: UTF8.self))
        }
        let entry = change.entry
        let value = entry.value ?? "base64:\(entry.valueBase64 ?? "")"
        let words = [
            change.event.rawValue, "\(entry.bucket)/\(entry.key)", shortID(entry.owner),
            "\(entry.version)", change.event == .put ? value : "",
        ]
        writeLine(words.joined(separator: " ").printable)
    }
}
