import Cryptography
import MeshBase

/// The ledger's storage: an append-only file of checksummed records.
///
/// Layout, big-endian: a header (kind 4, version 2, zero 2, generation 8, checksum 8), then records
/// (length 4, checksum 8, payload). A record's checksum is the first eight bytes of the SHA-256 of
/// generation, offset, length and payload, so stale or misplaced bytes never validate.
package final class LedgerFile {
    /// The data recovered when the file was opened.
    package struct Recovery: Hashable, Sendable {
        /// The intact records, oldest first.
        package var records: [[UInt8]]
        /// The number of bytes truncated after the last intact record, left by an interrupted
        /// append.
        package var truncatedBytes: Int
    }

    package let name: String
    /// The file's length in bytes.
    package private(set) var size: Int
    /// The size after the last compaction. A newly opened file counts as empty, because it is not
    /// known which of its records are live.
    private var compactedSize = headerSize
    private let kind: FileKind
    private let directory: StateDirectory
    private var handle: FileHandle
    private var generation: UInt64
    /// Why only a compaction can write the file.
    private var failure: StorageError?

    /// The maximum record size in bytes, which exceeds any signed ledger entry.
    package static let recordLimit = 65_536
    /// The maximum file size in bytes. An append beyond it needs a compaction first. The state
    /// directory has a budget of 10 MB, and a compaction briefly holds two such files.
    package static let sizeLimit = 4 << 20
    private static let headerSize = 24
    private static let recordOverhead = 12
    /// Headroom for the records of one input, so that an append never fails before the next
    /// compaction. A full ledger is 3.3 MiB with record headers, which leaves about 500 KiB between
    /// compactions.
    private static let reserve = 1 << 18

    /// Whether the file should be compacted to its live records. Write amplification is at most two
    /// while the ledger leaves half of the file free.
    package var wantsCompaction: Bool {
        LedgerCompaction.isDue(size: size, compactedSize: compactedSize)
            || size > LedgerFile.sizeLimit - LedgerFile.reserve
    }

    /// Opens the file, or creates an empty one. Durably truncates a torn tail before returning.
    ///
    /// - Throws: ``StorageError/corrupt(path:detail:)`` if the header is invalid.
    package static func open(name: String, kind: FileKind, in directory: StateDirectory)
        throws(StorageError) -> (file: LedgerFile, recovery: Recovery)
    {
        let path = directory.path(of: name)
        let fileSystem = directory.fileSystem
        if try !directory.holds(name) {
            try directory.replace(name, with: LedgerFile.header(kind: kind, generation: 1))
        }
        let (handle, writeError) = try fileSystem.openOrRead(path, .readWrite)
        do throws(StorageError) {
            let bytes = try wrapping { () throws(FileSystemError) in
                // Appends never exceed the limit, so no record lies beyond it.
                try fileSystem.read(handle, at: 0, count: sizeLimit + 1)
            }
            let generation = try LedgerFile.readHeader(bytes, kind: kind, path: path)
            let found = LedgerFile.scan(bytes, generation: generation)
            try wrapping { () throws(FileSystemError) in
                guard writeError == nil else { return }
                if found.end < bytes.count { try fileSystem.truncate(handle, to: found.end) }
                try fileSystem.synchronize(handle)
                try fileSystem.synchronizeDirectory(directory.path)
            }
            let file = LedgerFile(
                name: name, kind: kind, directory: directory, handle: handle,
                generation: generation, size: found.end)
            file.failure = writeError
            let truncated = bytes.count - found.end
            return (file, Recovery(records: found.records, truncatedBytes: truncated))
        } catch {
            fileSystem.close(handle)
            throw error
        }
    }

    private init(
        name: String, kind: FileKind, directory: StateDirectory, handle: FileHandle,
        generation: UInt64, size: Int
    ) {
        self.name = name
        self.kind = kind
        self.directory = directory
        self.handle = handle
        self.generation = generation
        self.size = size
    }

    deinit {
        directory.fileSystem.close(handle)
    }

    /// Appends records. They are durable when this returns.
    ///
    /// - Throws: ``StorageError/tooLarge(path:size:limit:)`` if the file would exceed its limit.
    ///   Nothing is written then, and ``compact(_:)`` frees space. After a system error, only
    ///   ``compact(_:)`` is allowed.
    package func append(_ records: [[UInt8]]) throws(StorageError) {
        let path = directory.path(of: name)
        if let failure { throw failure }
        guard !records.isEmpty else { return }
        var writer = ByteWriter()
        try LedgerFile.encode(records, generation: generation, at: size, path: path, into: &writer)
        let bytes = writer.bytes
        guard size + bytes.count <= LedgerFile.sizeLimit else {
            throw .tooLarge(path: path, size: size + bytes.count, limit: LedgerFile.sizeLimit)
        }
        do throws(FileSystemError) {
            try directory.fileSystem.write(bytes, to: handle, at: size)
            try directory.fileSystem.synchronize(handle)
        } catch {
            failure = .failedEarlier(path: path)
            throw .system(error)
        }
        size += bytes.count
    }

    /// Atomically replaces the file's content with `records`. This also repairs a file whose last
    /// append failed.
    package func compact(_ records: some Sequence<[UInt8]>) throws(StorageError) {
        let path = directory.path(of: name)
        let next = generation + 1
        // Preallocate, because growing the buffer would copy it, and untouched pages cost nothing.
        var writer = ByteWriter(capacity: LedgerFile.sizeLimit)
        writer.write(raw: LedgerFile.header(kind: kind, generation: next))
        try LedgerFile.encode(records, generation: next, at: 0, path: path, into: &writer)
        let bytes = writer.bytes
        guard bytes.count <= LedgerFile.sizeLimit else {
            throw .tooLarge(path: path, size: bytes.count, limit: LedgerFile.sizeLimit)
        }
        // Block appends until the new file is open, because the old one may already be unlinked.
        failure = .failedEarlier(path: path)
        try directory.replace(name, with: bytes)
        let opened = try wrapping { () throws(FileSystemError) in
            try directory.fileSystem.open(path, .readWrite)
        }
        directory.fileSystem.close(handle)
        handle = opened
        generation = next
        size = bytes.count
        compactedSize = size
        failure = nil
    }
}

// MARK: - Encoding

extension LedgerFile {
    private static func header(kind: FileKind, generation: UInt64) -> [UInt8] {
        var writer = ByteWriter()
        writer.write(raw: kind.tag)
        writer.write(kind.version)
        writer.write(UInt16(0))
        writer.write(generation)
        writer.write(sha256(writer.bytes).prefix64)
        return writer.bytes
    }

    private static func readHeader(_ bytes: [UInt8], kind: FileKind, path: String)
        throws(StorageError) -> UInt64
    {
        let version: UInt16
        let generation: UInt64
        do throws(DecodingFailure) {
            var reader = ByteReader(Array(bytes.prefix(headerSize)))
            guard try reader.readBytes(4) == kind.tag else { throw .field("kind") }
            version = try reader.readUInt16()
            guard try reader.readUInt16() == 0 else { throw .field("header") }
            generation = try reader.readUInt64()
            guard try reader.readUInt64() == sha256(Array(bytes.prefix(16))).prefix64 else {
                throw .field("checksum")
            }
        } catch {
            throw .corrupt(path: path, detail: "its header is incomplete")
        }
        guard version <= kind.version else {
            throw .newerVersion(path: path, found: version, known: kind.version)
        }
        return generation
    }

    private static func encode(
        _ records: some Sequence<[UInt8]>, generation: UInt64, at start: Int, path: String,
        into writer: inout ByteWriter
    ) throws(StorageError) {
        for record in records {
            guard !record.isEmpty, record.count <= recordLimit else {
                throw .tooLarge(path: path, size: record.count, limit: recordLimit)
            }
            let offset = start + writer.count
            writer.write(UInt32(record.count))
            writer.write(checksum(record, generation: generation, at: offset))
            writer.write(raw: record)
        }
    }

    /// Returns the leading intact records and the offset after the last one.
    private static func scan(_ bytes: [UInt8], generation: UInt64)
        -> (records: [[UInt8]], end: Int)
    {
        var records: [[UInt8]] = []
        var end = headerSize
        while true {
            var reader = ByteReader(Array(bytes[end..<min(end + recordOverhead, bytes.count)]))
            guard let count = try? reader.readUInt32(), let stored = try? reader.readUInt64(),
                count > 0, count <= UInt32(recordLimit)
            else { break }
            let start = end + recordOverhead
            guard start + Int(count) <= bytes.count else { break }
            let record = Array(bytes[start..<start + Int(count)])
            guard checksum(record, generation: generation, at: end) == stored else { break }
            records.append(record)
            end = start + Int(count)
        }
        return (records, end)
    }

    private static func checksum(_ record: [UInt8], generation: UInt64, at offset: Int) -> UInt64 {
        var writer = ByteWriter(capacity: record.count + 20)
        writer.write(generation)
        writer.write(UInt64(offset))
        writer.write(UInt32(record.count))
        writer.write(raw: record)
        return sha256(writer.bytes).prefix64
    }
}
