import ClusterModel
import MeshBase

/// `state-dir/cluster/history`, as `key=value` lines. It moves aside with the data that it describes.
struct HistoryFile: Equatable {
    var history: LocalHistory

    private static func path(in directory: String) -> String { directory + "/history" }

    init(history: LocalHistory) { self.history = history }

    /// Returns `nil` if the file is missing or damaged.
    init?(in directory: String) {
        let fields = ClusterRecordFile.fields(in: (try? readText(Self.path(in: directory))) ?? "")
        guard let number = fields["restore"].flatMap({ UInt32($0) }),
            let restorer = fields["restorer"].flatMap({ Bytes32(hex: $0) })
        else { return nil }
        history = LocalHistory(mark: RestoreMark(number: number, restorer: NodeID(restorer)))
        history.revision = fields["revision"].flatMap { UInt64($0) } ?? 0
        history.lastWriteUnixSeconds = fields["written"].flatMap { UInt64($0) } ?? 0
        history.starts = StartsKey.starts(in: fields["starts"] ?? "")
    }

    func store(in directory: String) throws(HostFailure) {
        let text = """
            restore=\(history.mark.number)
            restorer=\(history.mark.restorer)
            revision=\(history.revision)
            written=\(history.lastWriteUnixSeconds)
            starts=\(StartsKey.text(of: history.starts))

            """
        try writeFile(Self.path(in: directory), Array(text.utf8))
    }
}
