import CLinux
import Glibc
import MeshBase

/// Where a process crashed, and what it was handling. A signal handler writes the record to an
/// already open file, and the next run reads it.
package struct CrashRecord: Hashable, Sendable {
    /// In the state directory.
    package static let fileName: String = "trap"
    private static let recordSize: Int = MemoryLayout<clinux_trap>.size

    /// Whether the process trapped during startup, before it handled external input.
    package var isStart: Bool
    /// The SHA-256 hashes of the ledger entries that were still being processed.
    package var entries: [Bytes32]
    /// The time and the message of ``CrashLog``.
    package var location: String?

    package init(isStart: Bool, entries: [Bytes32], location: String? = nil) {
        self.isStart = isStart
        self.entries = entries
        self.location = location
    }

    /// Reads and clears the previous run's record in `file`, and makes this run write its record
    /// there. The location stays, for ``lastLocation(in:)``. Takes ownership of the descriptor.
    ///
    /// - Returns: `nil` if the previous run did not trap.
    package static func exchange(in file: Int32) throws(SystemCallError) -> CrashRecord? {
        let found = contents(of: file)
        var cleared = found
        cleared.replaceSubrange(..<recordSize, with: repeatElement(0, count: recordSize))
        // Allocate the space now, because the disk may be full at the time of a crash.
        guard pwrite(file, cleared, cleared.count, 0) >= recordSize else {
            throw SystemCallError("write the crash record", closing: file)
        }
        clinux_record_traps(file, true)
        return CrashRecord(found)
    }

    /// Makes this process record its crash in a file that another process has exchanged.
    package static func share(_ file: Int32) {
        clinux_record_traps(fcntl(file, F_DUPFD_CLOEXEC, 0), false)
    }

    /// Returns the location of the most recent crash, however many runs ago it was.
    package static func lastLocation(in file: Int32) -> String? {
        location(in: contents(of: file))
    }

    /// Pads a shorter file with zeros.
    private static func contents(of file: Int32) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: recordSize + Int(CLINUX_CRASH_TEXT))
        _ = pread(file, &bytes, bytes.count, 0)
        return bytes
    }

    private static func location(in contents: [UInt8]) -> String? {
        let text = contents.dropFirst(recordSize).dropLast().prefix { $0 != 0 }
        return text.isEmpty ? nil : String(decoding: text, as: UTF8.self).printable
    }

    /// The layout is that of `clinux_trap`.
    private init?(_ bytes: [UInt8]) {
        guard bytes.starts(with: Array("EVtr".utf8)) else { return nil }
        isStart = bytes[4] != 0
        let count = min(Int(bytes[5]), Int(CLINUX_TRAP_ENTRIES))
        entries = (0..<count).compactMap { Bytes32(bytes.dropFirst(6 + 32 * $0).prefix(32)) }
        location = Self.location(in: bytes)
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
