import CLinux
import Glibc
import MeshBase

/// What a process was handling when it trapped. A signal handler writes it into a file that is open
/// already, and the next start reads it.
package struct TrapRecord: Hashable, Sendable {
    /// Whether the process had not begun to handle what comes from outside.
    package var isStart: Bool
    /// SHA-256 of the ledger entries whose effects had not settled.
    package var entries: [Bytes32]

    package init(isStart: Bool, entries: [Bytes32]) {
        self.isStart = isStart
        self.entries = entries
    }

    /// Takes the record of the last process from the file at `path`, and has the end of this one written
    /// there.
    ///
    /// - Returns: `nil` when the last process did not trap.
    package static func exchange(at path: String) throws(SystemCallError) -> TrapRecord? {
        let file = open(path, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0o600)
        guard file >= 0 else { throw SystemCallError("open \(path)") }
        var found = clinux_trap()
        let size = MemoryLayout<clinux_trap>.size
        let isWhole = pread(file, &found, size, 0) == size
        // The room is there before it is needed: the disk may be full then.
        var empty = clinux_trap()
        guard pwrite(file, &empty, size, 0) == size else {
            let problem = SystemCallError("write \(path)")
            close(file)
            throw problem
        }
        clinux_watch_traps(file)
        return isWhole ? TrapRecord(found) : nil
    }

    private init?(_ record: clinux_trap) {
        let bytes = withUnsafeBytes(of: record) { Array($0) }
        guard bytes.starts(with: Array("EVtr".utf8)) else { return nil }
        isStart = record.is_start != 0
        let count = min(Int(record.count), Int(CLINUX_TRAP_ENTRIES))
        entries = (0..<count).compactMap { Bytes32(bytes.dropFirst(6 + 32 * $0).prefix(32)) }
    }

    /// The calling thread handles what comes from outside, from now on.
    package static func handleHere() {
        clinux_handle_here()
    }

    /// The effects of a ledger entry begin, or with `nil` have all settled. For the thread that handles
    /// what comes from outside.
    package static func note(entry digest: Bytes32?) {
        if let digest { clinux_note_entry(digest.bytes) } else { clinux_forget_entries() }
    }
}
