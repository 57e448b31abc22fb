/// A file that is replaced atomically or appended to. Its content must be able to reveal an
/// interrupted append, because the file adds no framing.
///
/// Changes are queued until ``flush()`` succeeds, so a full disk loses and reorders nothing.
package final class AppendedFile {
    private let name: String
    private let directory: StateDirectory
    /// The number of durable bytes that the queued ones follow; `nil` if they replace the file.
    private var offset: Int?
    private var queued: [UInt8] = []

    /// Returns the file and its content, which is empty if the file is missing. Creates nothing.
    ///
    /// - Parameter limit: the largest content to read, in bytes.
    package static func open(
        name: String, limit: Int, in directory: StateDirectory
    ) throws(StorageError) -> (file: AppendedFile, content: [UInt8]) {
        let path = directory.path(of: name)
        guard let content = try directory.fileSystem.contents(of: path, limit: limit + 1) else {
            return (AppendedFile(name: name, directory: directory), [])
        }
        guard (1...limit).contains(content.count) else {
            throw .corrupt(path: path, detail: "it is empty or too large")
        }
        return (AppendedFile(name: name, directory: directory, offset: content.count), content)
    }

    /// By default, the first change replaces whatever the file holds.
    package init(name: String, directory: StateDirectory, offset: Int? = nil) {
        self.name = name
        self.directory = directory
        self.offset = offset
    }

    /// Whether every change is durable.
    package var isFlushed: Bool { queued.isEmpty }

    package func append(_ bytes: [UInt8]) { queued += bytes }

    package func replace(with bytes: [UInt8]) { (offset, queued) = (nil, bytes) }

    /// Makes the queued changes durable. A retry overwrites what a failed append left behind.
    package func flush() throws(StorageError) {
        guard !isFlushed else { return }
        if let offset {
            let (path, fileSystem) = (directory.path(of: name), directory.fileSystem)
            try wrapping { () throws(FileSystemError) in
                let handle = try fileSystem.open(path, .readWrite)
                defer { fileSystem.close(handle) }
                try fileSystem.write(queued, to: handle, at: offset)
                try fileSystem.synchronize(handle)
            }
        } else {
            try directory.replace(name, with: queued)
        }
        (offset, queued) = ((offset ?? 0) + queued.count, [])
    }
}
