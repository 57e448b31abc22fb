import MeshBase
import ClusterModel

/// Deletes the keys that would make a previous server an administrator, from its renamed data.
///
/// The cluster's present servers have the same keys. Those of another cluster stay, because they
/// may be the only copy.
struct ServerCredentials {
    /// Where a datastore's renamed data has them.
    struct Layout {
        /// The CA certificate of the present cluster.
        var authority: [UInt8]?
        /// The directory that holds the renamed ones.
        var parent: String
        /// Within each of those, the CA certificate and what to delete.
        var authorityFile: String
        var secrets: [String]
    }

    private let layouts: [Layout]
    private let stateDirectory: String
    private let caHash: Bytes32?
    private let log: @Sendable (String) -> Void

    private static let stateSecrets: [String] = [
        "ca.key", "server-token", "server-token.previous", "agent-token",
    ]

    /// Reads which cluster this machine belongs to, so create it before the data is renamed.
    init(_ driver: any DatastoreDriver, _ settings: ClusterExecutor.Settings) {
        layouts = [driver.serverCredentials].compactMap(\.self)
        stateDirectory = settings.directory.parentPath
        caHash = (try? HostRecord(in: settings.directory))?.cluster.caHash
        log = settings.inform
    }

    func remove() throws(HostFailure) {
        var paths = Self.renamed(in: stateDirectory)
            .filter { caHash != nil && (try? HostRecord(in: $0))?.cluster.caHash == caHash }
            .flatMap { directory in Self.stateSecrets.map { "\(directory)/\($0)" } }
        for layout in layouts where layout.authority != nil {
            for directory in Self.renamed(in: layout.parent)
            where (try? readFile("\(directory)/\(layout.authorityFile)")) == layout.authority {
                paths += layout.secrets.map { "\(directory)/\($0)" }
            }
        }
        paths = paths.filter(fileExists)
        guard !paths.isEmpty else { return }
        for path in paths {
            removeTree(path)
            guard !fileExists(path) else { throw HostFailure("cannot delete \(path)") }
        }
        log("deleted the cluster's keys and tokens from this machine's renamed data")
    }

    private static func renamed(in directory: String) -> [String] {
        directoryEntries(directory).filter { $0.contains("fenced-g") }.map { "\(directory)/\($0)" }
    }
}
