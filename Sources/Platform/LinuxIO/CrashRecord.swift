import CLinux
import Glibc
import MeshBase

/// A crash record of what a process was handling when it trapped. A signal handler writes it to an
/// already open file, and the next run reads it.
package struct CrashRecord: Hashable, Sendable {
    /// Whether the process trapped during startup, before it handled external input.
    package var isStart: Bool
    /// The SHA-256 hashes of the ledger entries that were still being processed.
    package var entries: [Bytes32]

    package init(isStart: Bool, entries: [Bytes32]) {
        self.isStart = isStart
        self.entries = entries
    }

    /// Reads and clears the previous run's record in `file`, and installs the handlers that write
    /// this run's record there. Takes ownership of the descriptor.
    ///
    /// - Returns: `nil` if the previous run did not trap.
    package static func exchange(in file: Int32) throws(SystemCallError) -> CrashRecord? {
        var found = clinux_trap()
        let size = MemoryLayout<clinux_trap>.size
        let isWhole = pread(file, &found, size, 0) == size
        // Allocate the space now, because the disk may be full at the time of a crash.
        var empty = clinux_trap()
        guard pwrite(file, &empty, size, 0) == size else {
            throw SystemCallError("write the crash record", closing: file)
        }
        clinux_watch_traps(file)
        return isWhole ? CrashRecord(found) : nil
    }

    private init?(_ record: clinux_trap) {
        let bytes = withUnsafeBytes(of: record) { Array($0) }
        guard bytes.starts(with: Array("EVtr".utf8)) else { return nil }
        isStart = record.is_start != 0
        let count = min(Int(record.count), Int(CLINUX_TRAP_ENTRIES))
        entries = (0..<count).compactMap { Bytes32(bytes.dropFirst(6 + 32 * $0).prefix(32)) }
    }

    /// Marks the calling thread as the one that handles external input.
    package static func markInputThread() {
        clinux_handle_here()
    }

    /// Records that a ledger entry is being processed. Pass `nil` when all entries are done. Call
    /// it on the thread that handles external input.
    package static func note(entry digest: Bytes32?) {
        if let digest { clinux_note_entry(digest.bytes) } else { clinux_forget_entries() }
    }
}
