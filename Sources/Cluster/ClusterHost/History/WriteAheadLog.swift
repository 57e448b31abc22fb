import ClusterPlan
import Glibc

/// Reads how far an etcd member's log goes. etcd itself reports that only once it has had a quorum.
///
/// The layout is that of etcd's server/storage/wal: files named `SEQUENCE-FIRSTINDEX.wal`, with
/// records that each follow a little-endian word of their size and padding.
package struct WriteAheadLog: Sendable {
    private enum RecordType: UInt64 { case entry = 2, state = 3, snapshot = 5 }

    private let directory: String

    /// Larger than any request that etcd accepts.
    private static let recordLimit: UInt64 = 64 << 20

    package init(dataDirectory: String) { directory = dataDirectory + "/member/wal" }

    /// `nil` if there is no log, or if it is damaged.
    package var end: LogPosition? {
        guard let name = directoryEntries(directory).filter({ $0.hasSuffix(".wal") }).max(),
            let first = UInt64(name.dropLast(".wal".count).suffix(16), radix: 16),
            let file = fopen("\(directory)/\(name)", "re")
        else { return nil }
        defer { fclose(file) }
        var end = LogPosition(committed: 0, last: max(first, 1) - 1)
        while let size = Self.nextSize(in: file) {
            guard size.record <= Self.recordLimit,
                let bytes = Self.read(Int(clamping: size.record + size.padding), from: file),
                let record = ProtobufMessage(decoding: bytes.dropLast(Int(clamping: size.padding)))
            else { return nil }
            guard let type = RecordType(rawValue: record.integer(1)) else { continue }
            guard let content = ProtobufMessage(decoding: record.byteStrings(3).last ?? []) else {
                return nil
            }
            let index = content.integer(type == .snapshot ? 1 : 3)
            if type == .state { end.committed = index }
            end.last = max(end.last, index)
        }
        return end
    }

    /// Returns `nil` at the end of the file, and at the zeros with which etcd preallocates it.
    private static func nextSize(in file: UnsafeMutablePointer<FILE>) -> (
        record: UInt64, padding: UInt64
    )? {
        let word = read(8, from: file)?.reversed().reduce(UInt64(0)) { $0 << 8 | UInt64($1) } ?? 0
        return word == 0 ? nil : (word & (1 << 56 - 1), word >> 63 == 1 ? word >> 56 & 7 : 0)
    }

    private static func read(_ count: Int, from file: UnsafeMutablePointer<FILE>) -> [UInt8]? {
        var bytes = [UInt8](repeating: 0, count: count)
        return fread(&bytes, 1, count, file) == count ? bytes : nil
    }
}
