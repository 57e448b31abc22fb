import ClusterModel
import Storage

/// The calls of ``FileSystem`` that take a path. The others work on the descriptor that `open` returns.
///
/// The state directory stays root's, so the network process cannot create links in it or reach the
/// datastore's files, and a release without the sandbox finds the directory as it expects.
package enum FileRequest: Equatable, Sendable {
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
    private static let temporarySuffix = ".tmp"
    /// The directory that marks the state as a copy.
    private static let copyMarker = "copied.pending"

    package let writablePaths: [String]
    private let directory: String
    private let ancestors: [String]
    private let visible: [String]
    private var marker: String { "\(directory)/\(Self.copyMarker)" }
    private var backups: String { "\(directory)/\(BackupPaths.directory)" }

    /// - Parameter dataPaths: the datastore's paths, of which the node checks only that they exist.
    package init(directory: String, dataPaths: [String]) {
        self.directory = directory
        writablePaths = StateFile.allNames.flatMap {
            ["\(directory)/\($0)", "\(directory)/\($0)\(Self.temporarySuffix)"]
        }
        let scalars = directory.unicodeScalars
        ancestors =
            ["/"]
            + scalars.indices.dropFirst().filter { scalars[$0] == "/" }.map {
                String(scalars[..<$0])
            }
        visible = dataPaths + [directory, ClusterRecordFile.path(inStateDirectory: directory)]
    }

    package func allows(_ request: FileRequest) -> Bool {
        switch request {
        case .status(let path):
            path.isOne(of: writablePaths + ancestors + visible + [marker, backups])
        case .makeDirectory(let path, let mode):
            mode == 0o700 && path.isOne(of: [directory, marker, backups])
                || mode == 0o755 && path.isOne(of: ancestors)
        case .restrict(let path, let mode): path.isOne(of: [directory]) && mode == 0o700
        case .names(let path): path.isOne(of: [directory, backups])
        case .isDurable(let path): path.isOne(of: [directory])
        case .synchronizeDirectory(let path): path.isOne(of: [directory, backups] + ancestors)
        case .open(let path, _): path.isOne(of: writablePaths) || isBackup(path)
        case .rename(let source, let target):
            source.isOne(of: writablePaths) && target.isOne(of: writablePaths)
                || isBackup(source) && isBackup(target)
        case .remove(let path): path.isOne(of: writablePaths) || isTemporary(path) || isBackup(path)
        }
    }

    /// Backups are encrypted, so the network process may read and serve them.
    private func isBackup(_ path: String) -> Bool {
        let prefix = "\(backups)/".utf8
        return path.utf8.starts(with: prefix)
            && BackupPaths.isName(path.utf8.dropFirst(prefix.count))
    }

    /// A start removes every temporary file, including those of other releases.
    private func isTemporary(_ path: String) -> Bool {
        let prefix = "\(directory)/".utf8
        return path.utf8.starts(with: prefix) && path.hasSuffix(Self.temporarySuffix)
            && path.utf8.dropFirst(prefix.count).allSatisfy { $0 != UInt8(ascii: "/") && $0 != 0 }
    }
}

extension String {
    /// Compares bytes, as the kernel does. `==` also accepts other Unicode forms of a path.
    fileprivate func isOne(of paths: [String]) -> Bool {
        paths.contains { $0 == self && $0.utf8.elementsEqual(utf8) }
    }
}
