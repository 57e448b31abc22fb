import Bootstrap
import ClusterModel
import Cryptography
import Ledger
import LinuxIO
import Membership
import MeshBase
import MeshNode
import ProcessSupport
import Storage
import WireGuard

/// A node's persistent state, stored as the records that MeshNode defines.
/// ``StateFile`` lists the files.
///
/// Votes are overwritten in place and need no free space. While the disk is full, read-only or
/// stalled, everything else stays in memory until ``writePending(ledger:)`` succeeds; peers resend
/// it if it is lost. In a running node, the control thread writes the votes, and ``StateWriter`` the rest.
package final class NodeStore {
    package let directory: StateDirectory
    private let bootstrapping: RegisterFile
    package let leases: LeaseStore
    /// All files but `bootstrapping` are written through it.
    package let disk: TimeLimitedFileSystem
    let revocations: AtomicFile
    private let ledger: LedgerFile
    package let adminLog: AdminLogStore
    private let firstContacts: AtomicFile
    private let timestamp: AtomicFile
    private let peers: AtomicFile
    private let dhtContacts: AtomicFile
    let membership: AtomicFile
    private let defaults: AtomicFile
    private var defaultsVersion: UInt8
    package internal(set) var restored = RestoredState()
    /// Whether the bootstrap record exists but cannot be read.
    package let hasLostVotes: Bool
    /// Whether votes can be persisted. A full copy-on-write file system (btrfs) has no space for
    /// them.
    package let savesVotes: Bool
    /// Files that could not be written, with their newest content.
    private var waiting: [String: (file: AtomicFile, bytes: [UInt8])] = [:]
    /// Whether ledger entries are unsaved because a write failed.
    package private(set) var hasUnsavedLedger = false
    private var ledgerBudget = LedgerWriteBudget()
    /// Whether peers' entries were deferred because the write budget was exhausted.
    private var hasDeferredEntries = false
    private var lastFailure: StorageError?
    /// The result of the last ``checkPresence()``.
    private(set) var isDeleted: Bool = false
    /// The SHA-256 hashes of the quarantined ledger entries; see ``quarantineAfterCrash(_:trustedOwners:)``.
    package internal(set) var quarantine: [Bytes32]
    /// What had to be repaired, for the log.
    package private(set) var notes: [String] = []

    private static let bootstrapKind = FileKind(tag: "EVfo", version: 1)
    private static let ledgerKind = FileKind(tag: "EVle", version: 1)

    package init(_ unlimited: StateDirectory) throws(StorageError) {
        self.directory = unlimited
        disk = TimeLimitedFileSystem(unlimited.fileSystem, directory: unlimited.path)
        let directory = StateDirectory(unlimited, through: disk)
        revocations = AtomicFile(
            name: "revocations", kind: FileKind(tag: "EVrv", version: 1), limit: 1 << 20,
            in: directory)
        membership = AtomicFile(
            name: "membership", kind: FileKind(tag: "EVme", version: 1), limit: 1_024,
            in: directory)
        // Reject an unreadable certificate before creating any file.
        let hasCertificate = try membership.load() != nil
        // A machine with a certificate may have voted, so a missing register means lost votes. A
        // bootstrap vote cannot be undone, so its write has no time limit.
        let (register, damage) = try RegisterFile.openVotes(
            "founding", Self.bootstrapKind, mayCreate: !hasCertificate, in: unlimited)
        (bootstrapping, hasLostVotes) = (register, damage != nil)
        if let damage { notes.append("\(damage); this node will never vote again") }
        leases = try LeaseStore(directory)
        if let damage = leases.damage {
            notes.append("\(damage); this node can no longer vote on leases")
        }
        (restored.leases, restored.leaseVoters) = (leases.saved.record, leases.saved.voters)
        let (file, recovery) = try Self.openLedger(in: directory, notes: &notes)
        ledger = file
        if recovery.truncatedBytes > 0 {
            notes.append(
                "truncated an incomplete write of \(recovery.truncatedBytes) bytes from the ledger")
        }
        adminLog = try AdminLogStore(directory)
        firstContacts = AtomicFile(
            name: "contacts", kind: FileKind(tag: "EVco", version: 1), limit: 1 << 18,
            in: directory)
        timestamp = AtomicFile(
            name: "timestamp", kind: FileKind(tag: "EVts", version: 1), limit: 64, in: directory)
        peers = AtomicFile(
            name: "peers", kind: FileKind(tag: "EVpe", version: 1), limit: 4_096, in: directory)
        dhtContacts = AtomicFile(
            name: "dht", kind: FileKind(tag: "EVdh", version: 1), limit: 8_192, in: directory)
        defaults = AtomicFile(
            name: "defaults", kind: FileKind(tag: "EVdf", version: 1), limit: 16, in: directory)
        defaultsVersion = try defaults.load()?.payload.first ?? 0
        // Keys alone do not mean an existing node: `token new` creates them for the founder.
        if !hasCertificate, defaultsVersion == 0 {
            try defaults.store([NodeStore.currentDefaults])
            defaultsVersion = NodeStore.currentDefaults
        }
        savesVotes = bootstrapping.isWritable && leases.isWritable
        if !savesVotes {
            notes.append(
                "\(directory.path) is read-only or out of space: this node will not vote until it restarts"
            )
        }
        quarantine = NodeStore.savedQuarantine(in: directory)
        restored.bootstrapping = bootstrapping.value
        restored.ledgerEntries = recovery.records
        if let payload = try timestamp.load()?.payload {
            var reader = ByteReader(payload)
            restored.timestamp = try? TAI64N(from: &reader)
        }
        restored.firstContacts = try? firstContacts.load()?.payload
        restored.peerCache = try peers.load()?.payload
        restored.dhtContacts = try? dhtContacts.load()?.payload
        restoreRevocations()
        notes += directory.repairCopies().map { "\($0) is damaged; using its copy" }
    }

    private static func openLedger(in directory: StateDirectory, notes: inout [String])
        throws(StorageError) -> (file: LedgerFile, recovery: LedgerFile.Recovery)
    {
        do throws(StorageError) {
            return try LedgerFile.open(name: "ledger", kind: ledgerKind, in: directory)
        } catch {
            guard error.isDamage else { throw error }
            notes.append("\(error); fetching its entries from the members")
        }
        try directory.removeIfPresent("ledger")
        return try LedgerFile.open(name: "ledger", kind: ledgerKind, in: directory)
    }

    /// Persists a vote, and passes any other record to `save`.
    ///
    /// - Throws: if a bootstrap vote cannot be written. The node must not act on that vote. For a
    ///   lease vote, check ``LeaseStore/problem``.
    package func write(_ record: DurableRecord, others save: (DurableRecord) -> Void)
        throws(StorageError)
    {
        switch record {
        case .bootstrapping(let bytes): if savesVotes { try bootstrapping.store(bytes) }
        case .leases(let bytes): if savesVotes { leases.write(bytes) }
        case .leaseVoters(let bytes): if leases.accept(voters: bytes) { save(record) }
        default: save(record)
        }
    }

    /// Persists a record that is not a vote, or queues it if the disk fails.
    package func save(_ record: DurableRecord) {
        switch record {
        case .bootstrapping, .leases: preconditionFailure("write(_:others:) keeps the votes")
        case .leaseVoters(let bytes): replace(leases.votersFile, with: bytes)
        case .certificate(let bytes): replace(membership, with: bytes)
        case .ledgerEntry(let bytes): append([bytes])
        case .ledgerShrank:
            // The next compaction removes the dropped entries. A restart before that drops them
            // again.
            break
        case .adminLog(let bytes, let isAppended):
            adminLog.write(bytes, isAppended: isAppended)
            // A checkpoint may have freed most of the heap.
            if !isAppended { Heap.trim() }
        case .discoverySecret(let secret): adminLog.write(secret)
        case .firstContacts(let bytes): replace(firstContacts, with: bytes)
        case .timestamp(let stamp): replace(timestamp, with: stamp.bytes)
        case .protection(let bytes):
            replace(
                ProtectionRecord.file(in: StateDirectory(directory, through: disk)), with: bytes)
        case .peerCache(let bytes): replace(peers, with: bytes)
        case .dhtContacts(let bytes): replace(dhtContacts, with: bytes)
        }
    }

    func note(_ text: String) {
        notes.append(text)
    }

    /// Replaces a small file now, or when the disk has room again.
    func replace(_ file: AtomicFile, with bytes: [UInt8]) {
        do throws(StorageError) {
            try file.store(bytes)
            waiting[file.name] = nil
        } catch {
            waiting[file.name] = (file, bytes)
            lastFailure = error
        }
    }

    /// Persists ledger entries with a single sync.
    package func append(_ entries: [[UInt8]]) {
        guard !hasUnsavedLedger else { return }
        do throws(StorageError) {
            try ledger.append(entries)
        } catch {
            hasUnsavedLedger = true
            lastFailure = error
        }
    }

    /// Stores a batch of entries. Over budget, peers' entries, which the mesh can resend, are
    /// deferred until ``catchUp(at:ledger:)``.
    ///
    /// - Parameter all: all entries that the ledger file must contain.
    package func store(
        _ entries: [[UInt8]], on node: NodeID, at now: BootInstant,
        ledger all: @autoclosure () -> some Sequence<[UInt8]>
    ) {
        if entries.contains(where: Self.isRevocation) { saveRevocations(in: all()) }
        var due = entries
        if hasDeferredEntries || !ledgerBudget.hasRoom(at: now) {
            due = entries.filter { bytes in
                let entry = try? LedgerEntry(decoding: bytes)
                return entry?.owner == node || entry?.bucket == LedgerBucket.policy
            }
            if due.count < entries.count { hasDeferredEntries = true }
        }
        guard !due.isEmpty, !hasUnsavedLedger else { return }
        if ledger.wantsCompaction { compactLedger(at: now, from: all) }
        ledgerBudget.charge(bytes: due.reduce(0) { $0 + $1.count }, at: now)
        append(due)
    }

    /// Writes the deferred entries if the budget allows.
    package func catchUp(at now: BootInstant, ledger all: @autoclosure () -> some Sequence<[UInt8]>)
    {
        if hasDeferredEntries, ledgerBudget.hasRoom(at: now) { compactLedger(at: now, from: all) }
    }

    /// Writes the deferred entries regardless of the budget, before the node exits.
    package func flush(ledger all: @autoclosure () -> some Sequence<[UInt8]>) {
        if hasDeferredEntries { compactLedger(all()) }
    }

    private func compactLedger(at now: BootInstant, from all: () -> some Sequence<[UInt8]>) {
        compactLedger(all())
        ledgerBudget.charge(bytes: ledger.size, at: now)
        // The entries that were replaced may have left whole pages free.
        Heap.trim()
    }

    /// Rewrites the ledger file with only the live entries.
    package func compactLedger(_ entries: some Sequence<[UInt8]>) {
        do throws(StorageError) {
            try ledger.compact(entries)
            hasUnsavedLedger = false
            hasDeferredEntries = false
        } catch {
            hasUnsavedLedger = true
            lastFailure = error
        }
    }

    /// The error that blocks pending writes; `nil` if everything but the votes is saved.
    package var problem: StorageError? {
        if isDeleted { return .deleted(path: directory.path) }
        return adminLog.problem ?? (waiting.isEmpty && !hasUnsavedLedger ? nil : lastFailure)
    }

    /// Looks whether the directory still has the keys. Writes to open files succeed without it.
    func checkPresence() {
        let paths = ["", StateFile.copySuffix].map { directory.path(of: IdentityFile.name + $0) }
        guard let found = try? paths.compactMap({ try disk.status(of: $0) }) else { return }
        isDeleted = found.isEmpty
    }

    /// Retries the pending writes.
    ///
    /// - Parameter entries: all entries that the ledger file must contain.
    package func writePending(ledger entries: @autoclosure () -> some Sequence<[UInt8]>) {
        adminLog.flush()
        for (file, bytes) in waiting.values { replace(file, with: bytes) }
        if hasUnsavedLedger { compactLedger(entries()) }
    }

    /// Whether a datastore was ever set up with this state directory.
    package var hasClusterData: Bool {
        exists(ClusterRecordFile.path(inStateDirectory: directory.path))
    }

    /// Whether a file or directory exists at an absolute path.
    func exists(_ path: String) -> Bool {
        let status = try? directory.fileSystem.status(of: path)
        return status.flatMap { $0 } != nil
    }

    /// The defaults version for new nodes. An upgrade never changes an existing node's defaults.
    private static let currentDefaults: UInt8 = 1

    /// Whether DNS integration is on by default, as it is since defaults version 1.
    package var enablesDNSIntegrationByDefault: Bool { defaultsVersion >= 1 }

    // MARK: - Keys and certificate

    /// Returns the machine's keys, and generates them from kernel randomness if they do not exist.
    package func identity() throws(StorageError) -> NodeIdentity {
        if let secrets = try IdentityFile.load(in: directory) {
            return NodeIdentity(
                signingSeed: secrets.signingSeed, staticSecret: secrets.tunnelSecret)
        }
        let fresh = IdentitySecrets(
            signingSeed: SecretBytes(copying: SystemRandom.bytes(32)),
            tunnelSecret: SecretBytes(copying: SystemRandom.bytes(32)))
        try IdentityFile.create(fresh, in: directory)
        return NodeIdentity(signingSeed: fresh.signingSeed, staticSecret: fresh.tunnelSecret)
    }

    /// - Throws: `otherMesh` if the state directory belongs to another mesh than the token's.
    func storedCertificate(in token: NetworkToken) throws -> MembershipCertificate? {
        guard let stored = try membership.load()?.payload,
            let known = try? MembershipCertificate(decoding: stored)
        else { return nil }
        guard (try? known.verifyIssuance(meshID: token.meshID)) != nil else {
            throw NodeServiceError.otherMesh(path: directory.path)
        }
        return known
    }

    /// Returns the certificate of `identity` in the token's mesh, and reissues it only if it is
    /// outdated.
    ///
    /// A node that the admin key designates as a voter has that role from the start. Other nodes
    /// become voters at run time, when the bootstrap needs them.
    package func certificate(
        for identity: NodeIdentity, wantsVoter: Bool, token: NetworkToken,
        restored: RestoredState
    ) throws -> MembershipCertificate {
        let key = identity.signingKey
        let mayVote =
            wantsVoter && !token.grantsVoters
            && token.issuer(for: [.member, .voter], of: key) != nil
        var serial: UInt64 = 1
        if let known = try storedCertificate(in: token) {
            let hasRoles = known.roles.contains(.voter) || !mayVote
            let isCurrent = hasRoles && !token.supersedes(known, restored: restored)
            if known.nodeID == identity.node, isCurrent { return known }
            serial = known.serial + 1
        }
        let roles: MembershipRoles = mayVote ? [.member, .voter] : .member
        guard let issuer = token.issuer(for: roles, of: key) else {
            throw NodeServiceError.noIssuer
        }
        let certificate = try MembershipCertificate.issue(
            nodeID: identity.node, staticKey: identity.staticKey.publicKey, roles: roles,
            serial: serial, meshID: token.meshID, delegation: issuer.delegation,
            issuerKey: issuer.key)
        try membership.store(certificate.encode())
        return certificate
    }

    // MARK: - Port

    private static func portFile(in directory: StateDirectory) -> AtomicFile {
        AtomicFile(
            name: "port", kind: FileKind(tag: "EVpo", version: 1), limit: 16, in: directory)
    }

    /// Returns the bootstrap generation that a node has saved, or 0. Works while that node runs.
    package static func savedGeneration(inStateDirectory path: String) -> UInt32 {
        [StateFile.bootstrapping, .bootstrapAmnesiac].compactMap { file in
            RegisterFile.read(at: "\(path)/\(file.rawValue)", kind: bootstrapKind)
                .flatMap { try? BootstrapRecord(decoding: $0).generation }
        }.max() ?? 0
    }

    package static func savedPort(in directory: StateDirectory) throws(StorageError) -> UInt16? {
        guard let bytes = try portFile(in: directory).load()?.payload, bytes.count >= 2 else {
            return nil
        }
        return UInt16(bytes[0]) << 8 | UInt16(bytes[1])
    }

    func savePort(_ number: UInt16) {
        replace(
            Self.portFile(in: directory),
            with: [UInt8(number >> 8), UInt8(truncatingIfNeeded: number)])
    }
}
