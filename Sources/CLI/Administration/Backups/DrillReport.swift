import ClusterModel
import ClusterHost
import Glibc
import LinuxIO
import MeshBase
import MeshNode
import Operations
import ProcessSupport

/// What `cluster backup verify` shows: the fields of the summary, and the results of further checks.
package struct DrillReport: Encodable, Sendable {
    private let summary: BackupSummary
    private let load: LoadedSnapshot?
    /// Whether the token was checked too.
    private let sufficesForRebuild: Bool

    /// `nil` if the snapshot could not be searched.
    private let localVolumes: [LocalVolume]?

    private enum CodingKeys: CodingKey { case load, sufficesForRebuild, localVolumes }

    package struct Checks {
        let loadsSnapshot: Bool
        let checksToken: Bool

        package init(loadsSnapshot: Bool, checksToken: Bool) {
            self.loadsSnapshot = loadsSnapshot
            self.checksToken = checksToken
        }
    }

    package init(path: String, keys: OwnerKeys, _ checks: Checks) throws {
        let backup = try OpenedBackup(
            path: path, keys: checks.checksToken ? keys.preferringGiven : keys)
        if checks.checksToken { try Self.requireToken(of: backup.header.meshID, in: keys.tokens()) }
        summary = backup.summary
        sufficesForRebuild = checks.checksToken
        var found = checks.loadsSnapshot ? try Self.load(backup, at: path, startsEtcd: true) : nil
        var volumes: [LocalVolume]? = found?.localVolumes ?? []
        if found == nil, summary.datastore != DatastoreKind.etcd.name {
            // The backup is authentic, also where there is no space to unpack it.
            volumes = (try? Self.load(backup, at: path, startsEtcd: false)).map {
                $0.localVolumes ?? []
            }
        }
        found?.localVolumes = nil
        load = found
        localVolumes = volumes
    }

    /// Verifies a temporary copy of the backup that `save` writes to a path. The keys must also
    /// include the present owner's, which the surviving members would require.
    package init(
        copying save: (String) async throws -> Void, trust: TrustModel, keys: OwnerKeys,
        _ checks: Checks
    ) async throws {
        _ = try keys.preferringGiven.require(
            nodeID(trust.owner, "owner"), of: trust.meshBytes, refusesOthers: true)
        let path = "\(Self.scratch)/newest-\(UInt32.random(in: 0 ... .max)).backup"
        try await save(path)
        defer { unlink(path) }
        try self.init(path: path, keys: keys, checks)
    }

    private static func requireToken(of meshID: [UInt8], in tokens: [NetworkToken])
        throws(CommandFailure)
    {
        let fix =
            "store the token that `token new` printed; a member has it in \(InstalledService.tokenFile)"
        guard !tokens.isEmpty else {
            throw .usageError("--token-file", "this file does not hold a complete token", fix: fix)
        }
        guard let token = tokens.first(where: { $0.meshID == meshID }) else {
            throw .refused(
                "the token belongs to another mesh than the backup",
                fix: tokens.contains(where: \.isDerived)
                    ? "add --network-id if the cloud-config has one, or use another token" : fix)
        }
        guard !token.isInvitation else {
            throw .refused("this is an invitation, which can expire or be used up", fix: fix)
        }
    }

    /// /tmp is often in memory, and a snapshot can have gigabytes.
    private static var scratch: String { directories(in: "TMPDIR").first ?? "/var/tmp" }

    /// Loads the backup into a temporary etcd. A signal terminates the process after the cleanup.
    private static func load(_ backup: OpenedBackup, at path: String, startsEtcd: Bool) throws
        -> LoadedSnapshot
    {
        var drill = BackupDrill(
            in: scratch, searchPath: directories(in: "PATH") + ChildProcess.searchPath)
        drill.startsEtcd = startsEtcd
        Interruption.watch()
        defer {
            // This thread blocks signals, so raising one again would not end the process.
            if let signal = Interruption.signal { exit(128 + signal) }
            Interruption.unwatch()
        }
        do throws(HostFailure) {
            return try drill.load(path, fileKey: backup.fileKey) { Interruption.signal != nil }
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
        try container.encodeIfPresent(load, forKey: .load)
        if localVolumes?.isEmpty == false {
            try container.encode(localVolumes, forKey: .localVolumes)
        }
        if sufficesForRebuild { try container.encode(true, forKey: .sufficesForRebuild) }
    }

    package var text: String {
        let verdict =
            sufficesForRebuild
            ? "The owner key, the token and this backup "
                + (localVolumes == []
                    ? "suffice for a rebuild."
                    : "rebuild the cluster, but not the files in its volumes.")
            : "A rebuild also needs the token. To check your copy, add --token-file FILE."
        return [summary.text, load.map(Self.text), volumeText, verdict].compactMap(\.self)
            .joined(separator: "\n")
    }

    private var volumeText: String? {
        guard let localVolumes else {
            return
                "The backup holds no files of volumes. To list those, make space in TMPDIR or /var/tmp."
        }
        guard !localVolumes.isEmpty else { return nil }
        let lines = localVolumes.map {
            "  \($0.claim) on \($0.node)\($0.path.map { " in \($0)" } ?? "")".printable
        }
        return
            (["A rebuild lacks the files of these local volumes, so back them up separately:"]
            + lines).joined(separator: "\n")
    }

    private static func text(of load: LoadedSnapshot) -> String {
        guard load.isLoaded else {
            return "The snapshot's checksum and format are valid, but it was not loaded: "
                + "\(load.reason ?? "")."
        }
        return "A temporary etcd loaded the snapshot: revision \(load.revision ?? 0), "
            + "\(counted(load.keys ?? 0, "key"))."
    }
}
