import AdminLog
import HTTPAPI
import Operations
import ProcessSupport

/// Carries the admin log in a file, to a node that no informed member can reach.
extension APIClient {
    /// In base64, a request of this size stays below the API's limit.
    private static let importSize: Int = APIRoutes.adminLogBodyLimit / 2

    /// Returns the number of entries.
    package func exportAdminLog(to file: String) async throws -> Int {
        _ = try await trust()
        let entries = try await ask(ShowAdminLog(isBrief: true)).decoded()
        try createFile(file, contents: AdminEntry.encode(batch: entries))
        return entries.count
    }

    package func importAdminLog(from file: String) async throws -> AdminImportModel {
        let entries = try Self.entries(in: file)
        _ = try await trust()
        var total = AdminImportModel()
        // In the exported order, no entry depends on a later one.
        for batch in entries.batches(of: Self.importSize, size: \.bytes.count) {
            let result = try await ask(ImportAdminLog(batch))
            total.added += result.added
            total.known += result.known
            total.rejected.merge(result.rejected) { first, _ in first }
        }
        return total
    }

    private static func entries(in file: String) throws(CommandFailure) -> [AdminEntry] {
        let bytes = try readFile(file, limit: 2 * AdminLimits.logSize, option: "FILE")
        guard let entries = try? AdminEntry.decode(batch: bytes) else {
            throw .usageError(
                "FILE", "\(file) is not an exported admin log, or is truncated",
                fix: "create it with `edgevpn-swift admin export FILE`")
        }
        return entries
    }
}

extension AdminImportModel {
    package var text: String {
        let counts =
            "added \(counted(added.count, "entry", "entries")); the node already had or has discarded \(known.count)"
        let reasons = rejected.sorted { $0.key < $1.key }
            .map { "rejected entry \(shortID($0.key)): \($0.value)" }
        return ([counts] + reasons).joined(separator: "\n")
    }
}
