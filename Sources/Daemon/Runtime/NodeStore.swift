import Cryptography
import Ledger
import LinuxIO
import Membership
import MeshBase
import MeshNode
import ProcessSupport
import Storage
import WireGuard

/// Everything that a node keeps on disk, by the records of MeshNode.
///
///     identity      the two keys, made once
///     membership    the certificate, its mesh and its serial number
///     founding      the registers: two slots, written before a vote leaves
///     leases        the voter's memory of leases: two slots, written before a vote leaves
///     voters        who decided about leases, from the founder on
///     ledger        entries, appended
///     timestamp     the newest handshake stamp that may be used
///     peers, port   where members were, and the UDP port
///     dht           where nodes of the DHT were
///     trap          what the process handles when it traps; see TrapRecord
///     quarantine    ledger entries that are left out, since a run ended while it handled them
///     exposed       ports that members reach; see PortExposure
///     defaults      which defaults the node was made with
///
/// Registers and leases are written in their place and need no room on the disk. A vote that cannot
/// be written is an error. Everything else waits in memory while the disk takes nothing, and is
/// written by ``writeWaiting(ledger:)``: the mesh tells it again to a node that lost it.
package final class NodeStore {
    package let directory: StateDirectory
    private let founding: RegisterFile
    private let leases: RegisterFile
    private let leaseVoters: AtomicFile
    private let ledger: LedgerFile
    private let timestamp: AtomicFile
    private let peers: AtomicFile
    private let dhtContacts: AtomicFile
    let membership: AtomicFile
    private let defaults: AtomicFile
    private var defaultsVersion: UInt8
    package internal(set) var restored = RestoredState()
    /// The founding record exists and cannot be read.
    package let isAmnesiac: Bool
    /// Whether votes reach the disk; a file system that writes everything anew (btrfs) has no room
    /// for them when it is full.
    package let savesVotes: Bool
    /// Files that could not be written, with their newest content.
    private var waiting: [String: (file: AtomicFile, bytes: [UInt8])] = [:]
    /// Whether ledger entries wait for the disk.
    package private(set) var ledgerWaits = false
    private var ledgerBudget = LedgerWriteBudget()
    /// Whether entries of others were left out for the budget's sake.
    private var ledgerLags = false
    private var lastFailure: StorageError?
    /// SHA-256 of ledger entries that are left out; see ``leaveOut(_:keepers:)``.
    package internal(set) var quarantine: [Bytes32]
    /// What had to be repaired, for the log.
    package private(set) var notes: [String] = []

    private static let foundingKind = FileKind(tag: "EVfo", version: 1)
    private static let leasesKind = FileKind(tag: "EVls", version: 1)
    private static let ledgerKind = FileKind(tag: "EVle", version: 1)

    package init(_ directory: StateDirectory) throws(StorageError) {
        self.directory = directory
        membership = AtomicFile(
            name: "membership", kind: FileKind(tag: "EVme", version: 1), limit: 1_024,
            in: directory)
        // A certificate that cannot be read is refused before anything is made.
        let hasCertificate = try membership.load() != nil
        do throws(StorageError) {
            // A machine that has a certificate has voted, or might have: a register that is gone
            // is a register that is forgotten.
            founding = try Self.register(
                "founding", Self.foundingKind, mayCreate: !hasCertificate, in: directory)
            isAmnesiac = false
        } catch .corrupt(let path, let detail) {
            // The node takes part in everything but voting. The damage stays where it is, so that
            // every later start sees it, too; decisions of others are kept beside it.
            notes.append("\(path) is damaged (\(detail)): this node will never vote again")
            founding = try Self.register(
                "founding.amnesiac", Self.foundingKind, mayCreate: true, in: directory)
            isAmnesiac = true
        }
        leaseVoters = AtomicFile(
            name: "voters", kind: FileKind(tag: "EVvo", version: 1), limit: 1 << 20, in: directory)
        restored.leaseVoters = try leaseVoters.load()?.payload
        do throws(StorageError) {
            // Who knows the voters had a memory before.
            leases = try Self.register(
                "leases", Self.leasesKind, mayCreate: restored.leaseVoters == nil, in: directory)
            restored.leases = leases.value
        } catch .corrupt(let path, let detail) {
            notes.append("\(path) is damaged (\(detail)): this node can no longer vote on leases")
            leases = try Self.register(
                "leases.amnesiac", Self.leasesKind, mayCreate: true, in: directory)
            // What cannot be read is not nothing.
            restored.leases = []
        }
        let (file, recovery) = try LedgerFile.open(
            name: "ledger", kind: Self.ledgerKind, in: directory)
        ledger = file
        if recovery.truncatedBytes > 0 {
            notes.append(
                "truncated an incomplete write of \(recovery.truncatedBytes) bytes from the ledger")
        }
        timestamp = AtomicFile(
            name: "timestamp", kind: FileKind(tag: "EVts", version: 1), limit: 64, in: directory)
        peers = AtomicFile(
            name: "peers", kind: FileKind(tag: "EVpe", version: 1), limit: 4_096, in: directory)
        dhtContacts = AtomicFile(
            name: "dht", kind: FileKind(tag: "EVdh", version: 1), limit: 8_192, in: directory)
        defaults = AtomicFile(
            name: "defaults", kind: FileKind(tag: "EVdf", version: 1), limit: 16, in: directory)
        defaultsVersion = try defaults.load()?.payload.first ?? 0
        // Keys alone are no node yet: `token new` makes them for the founder.
        if !hasCertificate, defaultsVersion == 0 {
            try defaults.store([NodeStore.currentDefaults])
            defaultsVersion = NodeStore.currentDefaults
        }
        savesVotes = founding.isWritable && leases.isWritable
        if !savesVotes {
            notes.append(
                "\(directory.path) is out of space: this node will not vote until it restarts")
        }
        quarantine = NodeStore.savedQuarantine(in: directory)
        restored.founding = founding.value
        restored.ledgerEntries = recovery.records
        if let payload = try timestamp.load()?.payload {
            var reader = ByteReader(payload)
            restored.timestamp = try? TAI64N(from: &reader)
        }
        restored.peerCache = try peers.load()?.payload
        restored.dhtContacts = try? dhtContacts.load()?.payload
    }

    private static func register(
        _ name: String, _ kind: FileKind, mayCreate: Bool, in directory: StateDirectory
    ) throws(StorageError) -> RegisterFile {
        try RegisterFile(
            name: name, kind: kind, slotSize: 65_536, mayCreate: mayCreate, in: directory)
    }

    /// Makes a record durable; returns when it is, or when it waits for room.
    ///
    /// - Throws: when a vote cannot be written. The node may not act upon it.
    package func write(_ record: DurableRecord) throws(StorageError) {
        switch record {
        case .founding(let bytes):
            if savesVotes { try founding.store(bytes) }
        case .leases(let bytes):
            if savesVotes { try leases.store(bytes) }
        case .leaseVoters(let bytes): replace(leaseVoters, with: bytes)
        case .certificate(let bytes): replace(membership, with: bytes)
        case .ledgerEntry(let bytes): append([bytes])
        case .ledgerShrank:
            // What left goes with the next compaction; a start before that lets it go once more.
            break
        case .timestamp(let stamp): replace(timestamp, with: stamp.bytes)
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

    /// Makes ledger entries durable with one synchronization.
    package func append(_ entries: [[UInt8]]) {
        guard !ledgerWaits else { return }
        do throws(StorageError) {
            try ledger.append(entries)
        } catch {
            ledgerWaits = true
            lastFailure = error
        }
    }

    /// Stores entries that arrived together. Past the budget those of other machines, which the mesh
    /// can tell again, wait for ``catchUp(at:ledger:)``.
    ///
    /// - Parameter all: everything that the ledger's file must hold.
    package func store(
        _ entries: [[UInt8]], on node: NodeID, at now: BootInstant,
        ledger all: @autoclosure () -> some Sequence<[UInt8]>
    ) {
        var due = entries
        if ledgerLags || !ledgerBudget.hasRoom(at: now) {
            due = entries.filter { bytes in
                let entry = try? LedgerEntry(decoding: bytes)
                return entry?.owner == node || entry?.bucket == LedgerBucket.policy
            }
            if due.count < entries.count { ledgerLags = true }
        }
        guard !due.isEmpty, !ledgerWaits else { return }
        if ledger.wantsCompaction { compactLedger(at: now, from: all) }
        ledgerBudget.charge(bytes: due.reduce(0) { $0 + $1.count }, at: now)
        append(due)
    }

    /// Writes the entries that were left out, if the budget has room.
    package func catchUp(at now: BootInstant, ledger all: @autoclosure () -> some Sequence<[UInt8]>)
    {
        if ledgerLags, ledgerBudget.hasRoom(at: now) { compactLedger(at: now, from: all) }
    }

    /// Writes the entries that were left out, whatever the budget says: the node is about to end.
    package func flush(ledger all: @autoclosure () -> some Sequence<[UInt8]>) {
        if ledgerLags { compactLedger(all()) }
    }

    private func compactLedger(at now: BootInstant, from all: () -> some Sequence<[UInt8]>) {
        compactLedger(all())
        ledgerBudget.charge(bytes: ledger.size, at: now)
        // The entries that were replaced may have left whole pages free.
        Heap.trim()
    }

    /// Replaces the ledger's file by what is alive.
    package func compactLedger(_ entries: some Sequence<[UInt8]>) {
        do throws(StorageError) {
            try ledger.compact(entries)
            ledgerWaits = false
            ledgerLags = false
        } catch {
            ledgerWaits = true
            lastFailure = error
        }
    }

    /// Why something waits for the disk; `nil` while everything is on it.
    package var problem: StorageError? {
        waiting.isEmpty && !ledgerWaits ? nil : lastFailure
    }

    /// Tries again to write what waits.
    ///
    /// - Parameter entries: everything that the ledger's file must hold.
    package func writeWaiting(ledger entries: @autoclosure () -> some Sequence<[UInt8]>) {
        for (file, bytes) in waiting.values { replace(file, with: bytes) }
        if ledgerWaits { compactLedger(entries()) }
    }

    /// Whether a datastore was ever set up beside this state.
    package var hasClusterData: Bool {
        exists(directory.path(of: "cluster/record"))
    }

    /// Whether anything is at an absolute path.
    func exists(_ path: String) -> Bool {
        let status = try? directory.fileSystem.status(of: path)
        return status.flatMap { $0 } != nil
    }

    /// What new nodes are made with. An update changes the defaults of no node that is there.
    private static let currentDefaults: UInt8 = 1

    /// Whether the node joins the machine's resolver when nobody says whether it shall: since 1.
    package var joinsResolver: Bool { defaultsVersion >= 1 }

    // MARK: - Keys and certificate

    /// The machine's keys; made from the kernel's randomness when there are none.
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

    /// The certificate of `identity` in the token's mesh, kept while it says what it should.
    ///
    /// Whom the mesh root names a voter is one from the start; other machines become voters while
    /// they run, when the founding needs them.
    package func certificate(
        for identity: NodeIdentity, wantsVoter: Bool, token: NetworkToken
    ) throws -> MembershipCertificate {
        let key = identity.signingKey
        let mayVote =
            wantsVoter && !token.grantsVoters
            && token.issuer(for: [.member, .voter], of: key) != nil
        var serial: UInt64 = 1
        if let stored = try membership.load()?.payload,
            let known = try? MembershipCertificate(decoding: stored)
        {
            guard (try? known.verify(meshID: token.meshID, root: token.root)) != nil else {
                throw ServiceProblem.otherMesh(path: directory.path)
            }
            let hasRoles = known.roles.contains(.voter) || !mayVote
            if known.nodeID == identity.node, hasRoles { return known }
            serial = known.serial + 1
        }
        let roles: MembershipRoles = mayVote ? [.member, .voter] : .member
        guard let issuer = token.issuer(for: roles, of: key) else { throw ServiceProblem.noIssuer }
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
