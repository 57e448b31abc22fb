import MeshBase

extension StateDirectory {
    /// Whether a file of this name is there.
    package func holds(_ name: String) throws(StorageError) -> Bool {
        let path = path(of: name)
        return try wrapping { () throws(FileSystemError) in
            try fileSystem.status(of: path) != nil
        }
    }
}

/// `servers`: how many servers the cluster shall get that this machine founds, as `token new` was told.
///
///     16   mesh id
///     1    count
package enum ServerCountFile {
    private static func file(_ directory: StateDirectory) -> AtomicFile {
        AtomicFile(
            name: "servers", kind: FileKind(tag: "EVsv", version: 1), limit: 32, in: directory)
    }

    package static func store(_ count: Int, meshID: [UInt8], in directory: StateDirectory)
        throws(StorageError)
    {
        try file(directory).store(meshID + [UInt8(clamping: count)])
    }

    /// `nil` where nothing was said for this mesh.
    package static func load(meshID: [UInt8], in directory: StateDirectory) throws(StorageError)
        -> Int?
    {
        guard let payload = try file(directory).load()?.payload, payload.count == 17,
            Array(payload.prefix(16)) == meshID
        else { return nil }
        return Int(payload[16])
    }
}
