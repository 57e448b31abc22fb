import Cryptography
import MeshBase

/// One node's admin log: its replica, its discovery secret and its exchanges with peers.
///
/// 1. Commands, files and sponsors add entries (this file).
/// 2. `AdminReplica` stores those that are valid, and `AdminState` evaluates them.
/// 3. The node announces the new digest, and peers pull what they lack
///    (AdminLogInstance+Sync.swift).
package struct AdminLogInstance: Sendable {
    private(set) var replica: AdminReplica
    var peers: [NodeID: Peer] = [:]
    /// The pulls that were interrupted since the log last changed, oldest first.
    var suspendedPulls: [(peer: NodeID, pull: AdminLogPull)] = []
    /// The latest secret that was current, with its hash.
    private var secret: (bytes: SecretBytes, hash: Bytes32)?
    /// The hashes that the latest changes added, oldest first.
    private var recentChanges: [[Bytes32]] = []
    /// A peer that reports one of these digests is behind, and has nothing to pull.
    private(set) var pastDigests: [Bytes32] = []
    /// The hashes of the offered entries, concatenated. Built when a peer first requests it.
    var index: [UInt8]?
    var lastRound: UInt32 = 0

    /// Covers the changes that can happen while a peer catches up.
    private static let pastDigestLimit = 64

    /// Starts with an empty log.
    package init(_ configuration: AdminLogConfiguration) {
        replica = AdminReplica(configuration, file: nil)
    }

    /// Restores the log without verifying its signatures again.
    ///
    /// - Parameters:
    ///   - file: The result of the `rewrite` and `append` actions. Empty if there was none.
    ///   - secret: From the last `saveSecret` action.
    package init(
        _ configuration: AdminLogConfiguration, restoring file: [UInt8], secret: SecretBytes?
    ) throws(AdminFileProblem) {
        let saved = file.isEmpty ? nil : try AdminLogFile(decoding: file, configuration)
        replica = AdminReplica(configuration, file: saved)
        self.secret = secret.map { ($0, SecretRotation.hash(of: $0)) }
    }

    package var state: AdminState { replica.state }
    package var alarms: [AdminAlarm] { replica.alarms }
    /// Every owner that this node has pinned, from the root key to the current owner.
    package var pinnedOwners: [NodeID] { replica.pins }
    /// The configured owner, until its transfer arrives.
    package var awaitedOwner: NodeID? { replica.awaitedOwner }
    /// The valid entries and past transfers, for ``AdminEntry/encode(batch:)``.
    package var exportedEntries: [AdminEntry] { replica.offered }

    /// The joins that a closing or a sponsor's revocation has ended. They count again if that is voided.
    package var suspendedJoins: [AdminEntry] {
        replica.stored.values.filter { $0.join != nil && state.entries[$0.hash] == nil }.sorted {
            $0.hash < $1.hash
        }
    }

    /// The secret of the current rotation, once this node has received it.
    package var discoverySecret: SecretBytes? {
        secret?.hash == state.rotation?.secretHash ? secret?.bytes : nil
    }

    /// Applies all entries of a command, or changes nothing if any is rejected.
    package mutating func submit(
        _ command: AdminCommand, at now: BootInstant, into actions: inout [AdminLogAction]
    ) -> AdminImport {
        var trial = self
        var effects: [AdminLogAction] = []
        var result = trial.apply(command.entries, secret: command.secret, at: now, into: &effects)
        guard result.rejected.isEmpty else {
            result.added = []
            return result
        }
        self = trial
        actions += effects
        return result
    }

    /// Applies the valid ones of `entries` together, such as another node's exported log.
    package mutating func merge(
        _ entries: [AdminEntry], at now: BootInstant, into actions: inout [AdminLogAction]
    ) -> AdminImport {
        apply(entries, secret: nil, at: now, into: &actions)
    }

    /// Merges the log of a backup that `owner` could decrypt.
    ///
    /// The operator has proved to hold that key, so its transfer needs no signature of the previous
    /// owner, unless this node already follows a key that the backup does not know.
    package mutating func restore(
        _ entries: [AdminEntry], owner: NodeID, secret: SecretBytes?, at now: BootInstant,
        into actions: inout [AdminLogAction]
    ) -> AdminImport {
        let isLaterOwner = entries.contains {
            guard $0.signer == owner, let transfer = $0.transfer else { return false }
            return pinnedOwners.count == 1 || transfer.previous == state.owner
        }
        let lacksConsent = entries.contains { $0.transfer.map { $0.consent == nil } == true }
        replica.restoredOwner = isLaterOwner && lacksConsent ? owner : nil
        defer { replica.restoredOwner = nil }
        return apply(entries, secret: secret, at: now, into: &actions)
    }

    /// Decides on a request to join, and stores and publishes the `join` entry if it is granted.
    ///
    /// - Parameters:
    ///   - node: A node that has proven its key, with a valid certificate from `issuer`.
    ///   - key: This node's identity key.
    package mutating func sponsor(
        _ node: NodeID, issuer: NodeID, key: SigningKey, at now: Now,
        into actions: inout [AdminLogAction]
    ) -> JoinDecision {
        let decision = state.decideJoin(
            of: node, issuer: issuer, sponsor: key.publicKey, at: now.wall)
        guard case .granted(let use) = decision else { return decision }
        guard
            let entry = try? AdminEntry(
                .join(use), key: key, meshID: replica.configuration.meshID, date: now.wall),
            merge([entry], at: now.boot, into: &actions).rejected.isEmpty
        else { return .notSponsor }
        return decision
    }

    mutating func apply(
        _ entries: [AdminEntry], secret offered: SecretBytes?, at now: BootInstant,
        into actions: inout [AdminLogAction]
    ) -> AdminImport {
        let formerDigest = state.digest
        var writes: [AdminLogAction] = []
        let result = replica.add(entries, into: &writes)
        var hasChanged = state.digest != formerDigest
        // The secret is saved first, so that a crash cannot leave a rotation without its only copy.
        if let offered, discoverySecret == nil,
            SecretRotation.hash(of: offered) == state.rotation?.secretHash
        {
            secret = (offered, SecretRotation.hash(of: offered))
            actions.append(.saveSecret(offered))
            hasChanged = true
        }
        actions += writes
        if !result.added.isEmpty { index = nil }
        if state.digest != formerDigest {
            pastDigests = pastDigests.suffix(Self.pastDigestLimit - 1) + [formerDigest]
            suspendedPulls = []
            recentChanges.append(result.added)
            // Whole changes are dropped, so that a peer never pulls half of a command.
            while recentChanges.joined().count > AdminLogMessage.recentLimit {
                recentChanges.removeFirst()
            }
        }
        if hasChanged {
            actions.append(.changed)
            for peer in peers.keys { peers[peer]?.activeAt = now }
            for peer in peers.keys.sorted() { announce(to: peer, at: now, into: &actions) }
            for peer in peers.keys.sorted() { reconcile(with: peer, at: now, into: &actions) }
        }
        return result
    }

    var summary: AdminLogMessage.Summary {
        AdminLogMessage.Summary(
            digest: state.digest, secretHash: state.rotation?.secretHash ?? .zero,
            holdsSecret: discoverySecret != nil, recent: Array(recentChanges.joined()))
    }
}
