import Glibc
import LinuxIO
import Storage

/// The calls of ``FileSystem`` that take a path. The others work on the descriptor that `open` returns.
///
/// The state directory stays root's, so the network process cannot create links in it or reach the
/// datastore's files, and a release without the sandbox finds the directory as it expects.
package enum FileRequest: Codable, Sendable {
    case status(String)
    case makeDirectory(String, mode: UInt32)
    case restrict(String, mode: UInt32)
    case names(String)
    case open(String, FileAccess)
    case rename(String, to: String)
    case remove(String)
    case synchronizeDirectory(String)
    case isDurable(String)
}

/// Decides which ``FileRequest``s the helper performs. Paths are compared, never resolved.
package struct StateFilePolicy: Sendable {
    /// The files of the state directory that the network process may read and write.
    private static let files: Set<String> = [
        "admin-log", "contacts", "defaults", "dht", "discovery-secret", "exposed", "founding",
        "founding.amnesiac", "hardware", "identity", "leases", "leases.amnesiac", "ledger", "lock",
        "membership", "options", "peers", "port", "quarantine", "servers", "taken-hostnames",
        "timestamp", "trap", "voters",
    ]
    private static let temporarySuffix = ".tmp"
    /// The directory that marks the state as a copy.
    private static let copyMarker = "copied.pending"

    private let directory: String
    private let writable: Set<String>
    private let ancestors: Set<String>
    private let visible: Set<String>

    /// - Parameter dataPaths: the datastore's paths, of which the node checks only that they exist.
    package init(directory: String, dataPaths: [String]) {
        self.directory = directory
        writable = Set(
            Self.files.flatMap {
                ["\(directory)/\($0)", "\(directory)/\($0)\(Self.temporarySuffix)"]
            })
        ancestors = Set(
            directory.indices.dropFirst().filter { directory[$0] == "/" }.map {
                String(directory[..<$0])
            } + [
                "/"
            ])
        visible = Set(
            dataPaths + [
                directory, "\(directory)/cluster/record", "\(directory)/\(Self.copyMarker)",
            ])
    }

    package func allows(_ request: FileRequest) -> Bool {
        switch request {
        case .status(let path):
            writable.contains(path) || ancestors.contains(path) || visible.contains(path)
        case .makeDirectory(let path, let mode):
            mode == 0o700 && (path == directory || path == "\(directory)/\(Self.copyMarker)")
                || mode == 0o755 && ancestors.contains(path)
        case .restrict(let path, let mode): path == directory && mode == 0o700
        case .names(let path), .isDurable(let path): path == directory
        case .synchronizeDirectory(let path): path == directory || ancestors.contains(path)
        case .open(let path, _): writable.contains(path)
        case .rename(let source, let target): writable.contains(source) && writable.contains(target)
        case .remove(let path): writable.contains(path) || isTemporary(path)
        }
    }

    /// Whether the network process, which runs as `user`, could have written the file at `path`. That
    /// process cannot rename files or create links, so it cannot swap the file after this check.
    package func isWritable(_ path: String, by user: UInt32) -> Bool {
        var status = stat()
        guard let real = SystemFile.realPath(path), stat(real, &status) == 0 else { return false }
        return status.st_uid == user || status.st_mode & S_IWOTH != 0
            || writable.contains { SystemFile.realPath($0) == real }
    }

    /// A start removes every temporary file, including those of other releases.
    private func isTemporary(_ path: String) -> Bool {
        let prefix = "\(directory)/".utf8
        return path.utf8.starts(with: prefix) && path.hasSuffix(Self.temporarySuffix)
            && path.utf8.dropFirst(prefix.count).allSatisfy { $0 != UInt8(ascii: "/") && $0 != 0 }
    }
}
