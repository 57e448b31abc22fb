import ClusterModel
import Glibc
import LinuxIO

/// An etcd member's log. etcd itself reports how far it goes only once it has had a quorum.
///
/// The layout is that of etcd's server/storage/wal: files named `SEQUENCE-FIRSTINDEX.wal`, with
/// records that each follow a little-endian word of their size and padding.
package struct WriteAheadLog: Sendable {
    private enum RecordType: UInt64 { case metadata = 1, entry = 2, state = 3, snapshot = 5 }

    /// What the newest file ends with.
    private struct Tail {
        var position: LogPosition
        var memberID: UInt64?
        var term: UInt64 = 0
        var vote: UInt64 = 0
        /// The checksum of all records so far.
        var checksum: UInt32 = 0
        var size: Int = 0
    }

    private let directory: String

    /// Larger than any request that etcd accepts.
    private static let recordLimit: UInt64 = 64 << 20

    package init(dataDirectory: String) { directory = dataDirectory + "/member/wal" }

    /// `nil` if there is no log, or if it is damaged.
    package var end: LogPosition? { tail()?.position }

    var memberID: UInt64? { tail(until: { $0.memberID != nil })?.memberID }

    /// Marks every entry as committed, as an election of this member would. etcd saves its commit
    /// index late, and a reset drops the entries above it, although they may have been acknowledged.
    /// Does nothing if the log cannot be read.
    func commitAll() throws(HostFailure) {
        guard let tail = tail(), let path = newestFile, tail.position.last > tail.position.committed
        else { return }
        let state: ProtobufMessage = [
            1: .integer(max(tail.term, tail.position.term)), 2: .integer(tail.vote),
            3: .integer(tail.position.last),
        ]
        let record: ProtobufMessage = [
            1: .integer(RecordType.state.rawValue),
            2: .integer(UInt64(Self.crc32c(state.encoded, after: tail.checksum))),
            3: .bytes(state.encoded),
        ]
        let (bytes, padding) = (record.encoded, -record.encoded.count & 7)
        let word = UInt64(bytes.count) | (padding == 0 ? 0 : UInt64(0x80 | padding) << 56)
        let frame =
            withUnsafeBytes(of: word.littleEndian, Array.init) + bytes
            + repeatElement(0, count: padding)
        try overwriteFile(path, at: tail.size, with: frame)
    }

    private var newestFile: String? {
        directoryEntries(directory).filter { $0.hasSuffix(".wal") }.max().map {
            "\(directory)/\($0)"
        }
    }

    private func tail(until isEnough: (Tail) -> Bool = { _ in false }) -> Tail? {
        guard let path = newestFile,
            let first = UInt64(path.dropLast(".wal".count).suffix(16), radix: 16),
            let file = fopen(path, "re")
        else { return nil }
        defer { fclose(file) }
        var tail = Tail(position: LogPosition(committed: 0, last: max(first, 1) - 1))
        while !isEnough(tail), let size = Self.nextSize(in: file) {
            guard size.record <= Self.recordLimit,
                let bytes = Self.read(Int(clamping: size.record + size.padding), from: file),
                let record = ProtobufMessage(decoding: bytes.dropLast(Int(clamping: size.padding)))
            else { return nil }
            (tail.checksum, tail.size) = (UInt32(clamping: record.integer(2)), ftell(file))
            guard let type = RecordType(rawValue: record.integer(1)) else { continue }
            guard let content = ProtobufMessage(decoding: record.byteStrings(3).last ?? []) else {
                return nil
            }
            switch type {
            case .metadata: tail.memberID = content.integer(1)
            case .state:
                (tail.term, tail.vote) = (content.integer(1), content.integer(2))
                tail.position.committed = content.integer(3)
                // A file without entries continues the log of the previous one.
                if tail.position.term == 0 { tail.position.term = tail.term }
            // An entry replaces those from its index on.
            case .entry:
                (tail.position.last, tail.position.term) = (content.integer(3), content.integer(2))
            case .snapshot where content.integer(1) > tail.position.last:
                (tail.position.last, tail.position.term) = (content.integer(1), content.integer(2))
            case .snapshot: break
            }
        }
        return tail
    }

    /// Castagnoli's polynomial, which none of the linked libraries has.
    private static func crc32c(_ bytes: [UInt8], after previous: UInt32) -> UInt32 {
        ~bytes.reduce(~previous) { sum, byte in
            (0..<8).reduce(sum ^ UInt32(byte)) { bits, _ in
                bits >> 1 ^ (bits & 1 == 1 ? 0x82F6_3B78 : 0)
            }
        }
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
