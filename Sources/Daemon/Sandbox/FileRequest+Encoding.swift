import MeshBase
import Storage

// A start makes more than a hundred file requests, for which JSON would cost more than the system
// calls do.

/// An operation (1 byte), a path, and the operation's argument. A path has a length of 4 bytes.
extension FileRequest {
    private enum Operation: UInt8 {
        case status, makeDirectory, restrict, names, open, rename, remove, synchronizeDirectory
        case isDurable
    }

    package var encoded: [UInt8] {
        var writer = ByteWriter()
        func begin(_ operation: Operation, _ path: String) {
            writer.write(operation.rawValue)
            writer.write(path: path)
        }
        switch self {
        case .status(let path): begin(.status, path)
        case .makeDirectory(let path, let mode):
            begin(.makeDirectory, path)
            writer.write(mode)
        case .restrict(let path, let mode):
            begin(.restrict, path)
            writer.write(mode)
        case .names(let path): begin(.names, path)
        case .open(let path, let access):
            begin(.open, path)
            writer.write(access.rawValue)
        case .rename(let source, let target):
            begin(.rename, source)
            writer.write(path: target)
        case .remove(let path): begin(.remove, path)
        case .synchronizeDirectory(let path): begin(.synchronizeDirectory, path)
        case .isDurable(let path): begin(.isDurable, path)
        }
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        let operation: Operation = try reader.readCase("operation")
        let path = try reader.readPath()
        switch operation {
        case .status: self = .status(path)
        case .makeDirectory: self = .makeDirectory(path, mode: try reader.readUInt32())
        case .restrict: self = .restrict(path, mode: try reader.readUInt32())
        case .names: self = .names(path)
        case .open: self = .open(path, try reader.readCase("access"))
        case .rename: self = .rename(path, to: try reader.readPath())
        case .remove: self = .remove(path)
        case .synchronizeDirectory: self = .synchronizeDirectory(path)
        case .isDurable: self = .isDurable(path)
        }
        try reader.finish()
    }
}

/// The response to ``FileRequest/status(_:)``, which is empty if the path does not exist.
extension FileStatus {
    package var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.write(kind.rawValue)
        writer.write(mode)
        writer.write(owner)
        writer.write(device)
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        self.init(
            kind: try reader.readCase("kind"), mode: try reader.readUInt32(),
            owner: try reader.readUInt32(), device: try reader.readUInt64())
        try reader.finish()
    }
}

extension ByteWriter {
    fileprivate mutating func write(path: String) {
        write(UInt32(clamping: path.utf8.count))
        write(raw: Array(path.utf8))
    }
}

extension ByteReader {
    fileprivate mutating func readPath() throws(DecodingFailure) -> String {
        let bytes = try readBytes(Int(try readUInt32()))
        guard let path = String(validating: bytes, as: UTF8.self) else { throw .field("path") }
        return path
    }
}
