import MeshBase

/// The storage for a write-once register or a vote. A value that `store` acknowledged is never lost
/// or replaced by an older one.
///
/// The file has two slots that hold the same value at rest. `store` writes and syncs the first
/// slot, then the second. At least one slot is intact after any crash, and a slot that is corrupted
/// later has a copy. A missing file is a fresh register. Two corrupt slots mean that state was
/// lost, and such a node must never vote.
package final class RegisterFile {
    package let name: String
    private let kind: FileKind
    private let directory: StateDirectory
    private let handle: FileHandle
    private let slotSize: Int
    private var sequence: UInt64
    private var hasFailed = false
    /// Whether a value can be stored. This is false, for example, on a full copy-on-write file
    /// system.
    package var isWritable: Bool { !hasFailed }
    /// The value that is on the disk; `nil` until the first store.
    package private(set) var value: [UInt8]?

    /// The default slot size in bytes, enough for the acceptor state of a few generations.
    package static let defaultSlotSize = 16_384
    private static let blockSize = 4096
    /// No register is larger than 2 MiB.
    private static let readLimit: Int = 2 * (1 << 20) + 1

    /// Opens the register, or creates a fresh one if the file is missing.
    ///
    /// A lost register must not be mistaken for a fresh one. A caller that knows the register
    /// existed, because state created after it is present, passes `mayCreate: false`. A missing
    /// file then throws ``StorageError/corrupt(path:detail:)``.
    ///
    /// Opening rewrites the newest slot with the same bytes, and then copies it to the other slot.
    /// This repairs a damaged copy, and makes data that a killed process left unsynced durable
    /// before it is used and before the other slot is touched. Rewriting identical bytes cannot
    /// tear durable data. If the disk is read-only, or too full even for that, the value is readable but the
    /// register is not ``isWritable``.
    package init(
        name: String, kind: FileKind, slotSize: Int = defaultSlotSize, mayCreate: Bool = true,
        in directory: StateDirectory
    ) throws(StorageError) {
        precondition(slotSize >= RegisterFile.blockSize && slotSize % RegisterFile.blockSize == 0)
        let path = directory.path(of: name)
        let fileSystem = directory.fileSystem
        if try !directory.holds(name) {
            guard mayCreate else { throw .corrupt(path: path, detail: "it is missing") }
            let empty = RegisterFile.frame(nil, kind: kind, sequence: 1, paddedTo: slotSize)
            try directory.replace(name, with: empty + empty)
        }
        let (handle, writeError) = try fileSystem.openOrRead(path, .readWrite)
        hasFailed = writeError != nil
        let newest: (value: [UInt8]?, sequence: UInt64, offset: Int)
        let size: Int
        do throws(StorageError) {
            let bytes = try wrapping { () throws(FileSystemError) in
                if writeError == nil { try fileSystem.synchronizeDirectory(directory.path) }
                return try fileSystem.read(handle, at: 0, count: RegisterFile.readLimit)
            }
            size = bytes.count / 2
            newest = try RegisterFile.newest(bytes, kind: kind, path: path)
            let slot = Array(bytes[newest.offset..<newest.offset + size])
            do throws(StorageError) {
                if writeError == nil {
                    try RegisterFile.write(
                        slot, at: [newest.offset, size - newest.offset], of: handle, fileSystem)
                }
            } catch .system(let problem) where problem.isOutOfSpace {
                // The data that was read already has its disk space.
                try wrapping { () throws(FileSystemError) in try fileSystem.synchronize(handle) }
                hasFailed = true
            }
        } catch {
            fileSystem.close(handle)
            throw error
        }
        self.name = name
        self.kind = kind
        self.directory = directory
        self.handle = handle
        self.slotSize = size
        value = newest.value
        sequence = newest.sequence
    }

    /// Reads a register that another process may have open. At most one slot is being written.
    package static func read(at path: String, kind: FileKind) -> [UInt8]? {
        let fileSystem = LinuxFileSystem()
        guard let handle = try? fileSystem.open(path, .read) else { return nil }
        defer { fileSystem.close(handle) }
        guard let bytes = try? fileSystem.read(handle, at: 0, count: readLimit) else { return nil }
        return try? newest(bytes, kind: kind, path: path).value
    }

    deinit {
        directory.fileSystem.close(handle)
    }

    /// The largest value, in bytes.
    package var limit: Int { slotSize - Frame.overhead - 1 }

    /// Replaces the value. Once this returns, the new value survives a crash and the loss of either
    /// slot. If it throws, the stored value is unknown, and the register rejects writes until it is
    /// reopened.
    package func store(_ newValue: [UInt8]) throws(StorageError) {
        let path = directory.path(of: name)
        guard !hasFailed else { throw .failedEarlier(path: path) }
        guard newValue.count <= limit else {
            throw .tooLarge(path: path, size: newValue.count, limit: limit)
        }
        // Bytes after the frame are ignored, so write only the blocks that it occupies.
        let blocks = RegisterFile.frame(
            newValue, kind: kind, sequence: sequence + 1, paddedTo: RegisterFile.blockSize)
        do throws(StorageError) {
            try RegisterFile.write(blocks, at: [0, slotSize], of: handle, directory.fileSystem)
        } catch {
            hasFailed = true
            throw error
        }
        value = newValue
        sequence += 1
    }

    private static func write(
        _ slot: [UInt8], at offsets: [Int], of handle: FileHandle, _ fileSystem: any FileSystem
    ) throws(StorageError) {
        try wrapping { () throws(FileSystemError) in
            for offset in offsets {
                try fileSystem.write(slot, to: handle, at: offset)
                try fileSystem.synchronize(handle)
            }
        }
    }

    /// A leading byte distinguishes no value from an empty value.
    private static func frame(
        _ value: [UInt8]?, kind: FileKind, sequence: UInt64, paddedTo multiple: Int
    ) -> [UInt8] {
        let payload: [UInt8] = value.map { [1] + $0 } ?? [0]
        var bytes = Frame.encode(payload, kind: kind, sequence: sequence)
        bytes.append(
            contentsOf: repeatElement(0, count: (multiple - bytes.count % multiple) % multiple))
        return bytes
    }

    private static func newest(_ bytes: [UInt8], kind: FileKind, path: String)
        throws(StorageError) -> (value: [UInt8]?, sequence: UInt64, offset: Int)
    {
        let size = bytes.count / 2
        guard size >= blockSize, size % blockSize == 0, bytes.count == 2 * size else {
            throw .corrupt(path: path, detail: "its length of \(bytes.count) bytes is invalid")
        }
        var best: (frame: Frame, offset: Int)?
        var details: [String] = []
        for offset in [0, size] {
            do throws(Frame.Failure) {
                let slot = Array(bytes[offset..<offset + size])
                let frame = try Frame.decode(slot, kind: kind, isPadded: true)
                if frame.sequence > best?.frame.sequence ?? 0 { best = (frame, offset) }
            } catch {
                guard case .damaged(let detail) = error else {
                    throw error.asStorageError(path: path, kind: kind)
                }
                details.append(detail)
            }
        }
        guard let (frame, offset) = best, let flag = frame.payload.first, flag <= 1 else {
            let detail = "neither slot is intact (" + details.joined(separator: "; ") + ")"
            throw .corrupt(path: path, detail: detail)
        }
        return (flag == 1 ? Array(frame.payload.dropFirst()) : nil, frame.sequence, offset)
    }
}
