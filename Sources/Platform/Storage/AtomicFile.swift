/// A small file that is replaced atomically. After a crash, it holds either the old value or the
/// new one.
package struct AtomicFile: Sendable {
    package let name: String
    package let kind: FileKind
    /// The largest payload, in bytes.
    package let limit: Int
    private let directory: StateDirectory

    package init(name: String, kind: FileKind, limit: Int, in directory: StateDirectory) {
        self.name = name
        self.kind = kind
        self.limit = limit
        self.directory = directory
    }

    private var path: String { directory.path(of: name) }

    /// The stored payload and the format version it was written with; `nil` if the file is missing.
    /// Damage has the outcome that ``StateFile/recovery`` specifies.
    package func load() throws(StorageError) -> (payload: [UInt8], version: UInt16)? {
        try Self.load(path, kind: kind, limit: limit, directory.fileSystem)
    }

    /// Reads a file without locking its directory.
    package static func load(
        _ path: String, kind: FileKind, limit: Int, _ fileSystem: any FileSystem
    ) throws(StorageError) -> (payload: [UInt8], version: UInt16)? {
        do throws(StorageError) {
            return try read(path, kind: kind, limit: limit, fileSystem)
        } catch {
            guard error.isDamage else { throw error }
            switch StateFile(path: path)?.recovery {
            case .rebuilt, .fetched: return nil
            case .copied:
                guard
                    let copy = try? read(
                        path + StateFile.copySuffix, kind: kind, limit: limit, fileSystem)
                else { throw error }
                return copy
            case .twoSlots, nil: throw error
            }
        }
    }

    private static func read(
        _ path: String, kind: FileKind, limit: Int, _ fileSystem: any FileSystem
    ) throws(StorageError) -> (payload: [UInt8], version: UInt16)? {
        // Read one extra byte to detect an oversized file.
        guard let bytes = try fileSystem.contents(of: path, limit: limit + Frame.overhead + 1)
        else { return nil }
        do throws(Frame.Failure) {
            let frame = try Frame.decode(bytes, kind: kind, isPadded: false)
            return (frame.payload, frame.version)
        } catch {
            throw error.asStorageError(path: path, kind: kind)
        }
    }

    /// Replaces the file. The payload is durable when this returns.
    package func store(_ payload: [UInt8]) throws(StorageError) {
        try stage(payload)
        try commit()
    }

    /// Writes the payload beside the file, which is the step that fails on a full disk.
    package func stage(_ payload: [UInt8]) throws(StorageError) {
        guard payload.count <= limit else {
            throw .tooLarge(path: path, size: payload.count, limit: limit)
        }
        try directory.stage(Frame.encode(payload, kind: kind, sequence: 0), for: name)
    }

    /// Replaces the file with the staged payload, which is durable when this returns.
    package func commit() throws(StorageError) {
        guard StateFile(rawValue: name)?.recovery == .copied else {
            return try directory.commit(name)
        }
        // An outdated copy must not survive, because it may lack a kill switch.
        try directory.removeIfPresent(name + StateFile.copySuffix)
        try directory.commit(name)
        directory.updateCopy(of: name)
    }

    /// Removes the staged payload.
    package func discard() {
        FileReplacement(of: name, in: directory).discard()
    }
}

extension StateDirectory {
    /// Writes `bytes` to a temporary file, syncs it, and renames it over the target.
    func replace(_ name: String, with bytes: [UInt8]) throws(StorageError) {
        try stage(bytes, for: name)
        try commit(name)
    }

    package func removeIfPresent(_ name: String) throws(StorageError) {
        guard try holds(name) else { return }
        try wrapping { () throws(FileSystemError) in try fileSystem.remove(path(of: name)) }
    }

    fileprivate func stage(_ bytes: [UInt8], for name: String) throws(StorageError) {
        try wrapping { () throws(FileSystemError) in
            try FileReplacement(of: name, in: self).stage(bytes)
        }
    }

    fileprivate func commit(_ name: String) throws(StorageError) {
        try wrapping { () throws(FileSystemError) in
            try FileReplacement(of: name, in: self).commit()
        }
    }
}
