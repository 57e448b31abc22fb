import AdminLog
import ClusterHost
import ClusterModel
import Cryptography
import Membership
import MeshBase
import MeshNode
import Operations
import ProcessSupport
import RecoveryPlanning

/// What a backup holds, as `cluster backup verify` shows it.
package struct BackupSummary: Encodable, Hashable, Sendable {
    let meshID: String
    let datastore: String
    /// The version of Kubernetes.
    let version: String?
    let createdUnixSeconds: UInt64
    /// The node ID and the hostname of the server that wrote it.
    let origin: String
    let originHostname: String
    /// The public key to which it is encrypted.
    let owner: String
    let caHash: String
    let adminLogEntries: Int
    let revokedMachines: Int
    /// The size of each of the datastore's files, in bytes.
    let files: [String: UInt64]

    var created: String { date(Int64(clamping: createdUnixSeconds)) }
    private var originLabel: String { "\(originHostname) (\(shortID(origin)))" }

    package var text: String {
        let names = files.keys.filter { ![BackupEntry.snapshot, BackupEntry.version].contains($0) }
        return """
            the backup is complete and authentic
            cluster    \(datastore)\(version.map { " \($0)" } ?? ""), CA \(shortID(caHash))
            created    \(created), by \(originLabel)
            snapshot   \(byteCount(files[BackupEntry.snapshot] ?? 0))
            files      \(names.sorted().joined(separator: ", "))
            admin log  \(counted(adminLogEntries, "entry", "entries")), \(counted(revokedMachines, "revoked machine"))
            owner key  \(shortID(owner))
            It does not hold the contents of volumes.
            """
    }
}

/// A backup that has been decrypted and verified from start to end.
package struct OpenedBackup {
    let header: BackupHeader
    let fileKey: SecretBytes
    private let manifest: BackupManifest
    private let mesh: MeshBackup
    package let summary: BackupSummary

    var contents: RecoveryBackup {
        RecoveryBackup(
            origin: header.origin, created: summary.created, manifest: manifest, mesh: mesh)
    }

    package init(path: String, keys: OwnerKeys) throws {
        let fix = "nothing was changed; use another copy"
        let file: BackupFile
        do throws(HostFailure) {
            file = try BackupFile(path: path)
        } catch {
            throw CommandFailure.refused(error.description, fix: fix)
        }
        header = file.header
        let owner = header.owner
        guard let key = try keys.all(of: header.meshID).first(where: { $0.id == owner })
        else {
            throw CommandFailure.refused(
                "\(path) is encrypted to the owner key \(owner.short), which was not found",
                fix: keys.advice
                    + "; after a change of the owner, earlier backups need the previous key, which `admin move FILE` saves in FILE.previous"
            )
        }
        var (small, sizes): ([String: [UInt8]], [String: UInt64]) = ([:], [:])
        do throws(BackupError) {
            guard let opened = header.fileKey(openedWith: key.signingKey) else { throw .altered }
            fileKey = opened
            let reader = file.reader(fileKey: opened)
            while let (section, name, bytes) = try reader.next() {
                if section == .datastore { sizes[name, default: 0] += UInt64(bytes.count) }
                guard section == .mesh || name == BackupEntry.version else { continue }
                small[name, default: []] += bytes
                guard
                    small.values.reduce(0, { $0 + $1.count }) + sizes.count <= 2
                        * AdminLimits.logSize
                else { throw .altered }
            }
            guard let manifest = try? BackupManifest(decoding: small[BackupEntry.manifest] ?? []),
                let mesh = try? MeshBackup(owner: owner, decoding: small),
                sizes[BackupEntry.snapshot] != nil
            else { throw .altered }
            (self.manifest, self.mesh) = (manifest, mesh)
        } catch {
            throw CommandFailure.refused("\(path) \(error)", fix: fix)
        }
        let state = AdminState(entries: mesh.adminLog, owner: owner)
        guard Self.isMember(manifest.certificate, header, state) else {
            throw CommandFailure.refused(
                "\(path) was not written by a member of the mesh", fix: fix)
        }
        summary = BackupSummary(
            meshID: header.meshID.hex, datastore: manifest.datastore,
            version: small[BackupEntry.version].map {
                String(decoding: $0.prefix(64), as: UTF8.self).printable
            },
            createdUnixSeconds: header.createdUnixSeconds, origin: "\(header.origin)",
            originHostname: manifest.hostname, owner: "\(owner)", caHash: "\(manifest.caHash)",
            adminLogEntries: mesh.adminLog.count,
            revokedMachines: state.revoked.union(mesh.withdrawn).count, files: sizes)
    }

    /// Whether the owner, directly or through the backup's admin log, made the writer a member.
    private static func isMember(_ bytes: [UInt8], _ header: BackupHeader, _ state: AdminState)
        -> Bool
    {
        guard let certificate = try? MembershipCertificate(decoding: bytes),
            certificate.nodeID == header.origin,
            (try? certificate.verifyIssuance(meshID: header.meshID)) != nil
        else { return false }
        let delegation = certificate.delegation
        var writer = ByteWriter()
        delegation.encode(into: &writer)
        // A transfer lists the previous owners' delegations by their hash, whoever signed them.
        let signer = [header.owner, delegation.issuer].first {
            delegation.isValid(meshID: header.meshID, root: $0)
        }
        let origin = CertificateOrigin(
            issuer: delegation.issuer, delegator: signer ?? NodeID(.zero),
            delegationHash: sha256(writer.bytes))
        return state.status(of: header.origin, origin: origin) == .member
    }
}
