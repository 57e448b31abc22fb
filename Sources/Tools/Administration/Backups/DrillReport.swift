import ClusterHost
import Glibc
import LinuxIO
import MeshBase
import ProcessSupport

/// What `cluster backup verify --load` shows: the fields of the summary, and `load`.
package struct DrillReport: Encodable, Sendable {
    private let summary: BackupSummary
    private let load: LoadedSnapshot

    private enum CodingKeys: CodingKey { case load }

    /// Loads the backup into a temporary etcd. A signal terminates the process after the cleanup.
    package init(loading path: String, keys: OwnerKeys) throws {
        let backup = try OpenedBackup(path: path, keys: keys)
        summary = backup.summary
        // /tmp is often in memory, and a snapshot can have gigabytes.
        let drill = BackupDrill(
            in: Self.directories(in: "TMPDIR").first ?? "/var/tmp",
            searchPath: Self.directories(in: "PATH") + ChildProcess.searchPath)
        Interruption.watch()
        defer {
            // This thread blocks signals, so raising one again would not end the process.
            if let signal = Interruption.signal { exit(128 + signal) }
            Interruption.unwatch()
        }
        do throws(HostFailure) {
            load = try drill.load(path, fileKey: backup.fileKey) { Interruption.signal != nil }
        } catch {
            throw CommandFailure.operating(
                "\(path) is authentic, but did not load: \(error.description.printable)",
                fix: "check that etcd here is as recent as the cluster's and that TMPDIR has "
                    + "space, or use another backup")
        }
    }

    private static func directories(in variable: String) -> [String] {
        (getenv(variable).map { String(cString: $0) } ?? "").split(separator: ":")
            .filter { $0.hasPrefix("/") }.map(String.init)
    }

    package func encode(to encoder: any Encoder) throws {
        try summary.encode(to: encoder)
        var container = encoder.container(keyedBy: CodingKeys.self)
        try container.encode(load, forKey: .load)
    }

    package var text: String {
        guard load.isLoaded else {
            return summary.text + "\nThe snapshot's checksum and format are valid, but it was not "
                + "loaded: \(load.reason ?? "")."
        }
        return summary.text + "\nA temporary etcd loaded the snapshot: revision "
            + "\(load.revision ?? 0), \(counted(load.keys ?? 0, "key"))."
    }
}
