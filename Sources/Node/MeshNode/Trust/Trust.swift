import AdminLog
import Cryptography
import Ledger
import Membership
import MeshBase

/// The node component that holds the admin log and decides which nodes are members.
///
///     commands, imported files, control frames of kind 7
///          |
///     AdminLogInstance         stores and replicates the entries
///          |  its state, and the revocations in the ledger
///     MembershipRules          for Reachability, Members and Records
///          |
///     RejectedNodes            pending and revoked nodes, until they become members
///     FirstContacts            when each member was first seen
///     LogConfirmation          the machine fact that reports this node's state
package struct Trust: Sendable {
    let node: NodeID
    private(set) var log: AdminLogInstance
    private(set) var rules: MembershipRules
    /// The log's deadline, which takes a pass over all peers to compute.
    private(set) var deadline: BootInstant?
    /// Whether the log or the ledger has changed since ``rules`` were derived.
    private(set) var hasChanges = false
    private var newWithdrawals = RevocationList()
    var rejected = RejectedNodes()
    var firstContacts: FirstContacts
    /// The `admit` entries that a command has given this node to present.
    var offeredAdmissions: [AdminEntry] = []
    /// The nodes whose revocation in the ledger a transfer has voided.
    private var voidedWithdrawals: Set<NodeID> = []
    /// The published confirmation, and the revocations that it covers.
    private var confirmed: (fact: LogConfirmation?, revocations: Bytes32)?
    private var confirmations = RateLimit()
    /// Whether a restart would find the present log and secret.
    var isLogSaved: Bool = true

    /// Every member confirms every change to all others, so a wave of joins is confirmed in batches.
    private static let confirmationInterval = Duration.seconds(20)
    private static let confirmationBurst = 8

    init(_ configuration: NodeParameters, restored: RestoredState, at now: Now) {
        node = configuration.identity.node
        log = restored.adminLog ?? AdminLogInstance(configuration.adminLogConfiguration)
        rules = MembershipRules(configuration, log: log)
        firstContacts = FirstContacts(decoding: restored.firstContacts ?? [])
        firstContacts.add(node, at: now.wall)
    }

    // MARK: - The log

    /// Applies all entries of a command, or changes nothing if any is rejected.
    package mutating func submit(_ command: AdminCommand, _ context: inout StepContext)
        -> AdminImport
    {
        update(&context) { $0.submit(command, at: $1.boot, into: &$2) }
    }

    /// Applies the valid ones of `entries`, such as another node's exported log.
    package mutating func merge(_ entries: [AdminEntry], _ context: inout StepContext)
        -> AdminImport
    {
        update(&context) { $0.merge(entries, at: $1.boot, into: &$2) }
    }

    /// Runs an operation on the log and applies its results.
    mutating func update<Answer>(
        _ context: inout StepContext,
        _ operation: (inout AdminLogInstance, Now, inout [AdminLogAction]) -> Answer
    ) -> Answer {
        var results: [AdminLogAction] = []
        let answer = operation(&log, context.now, &results)
        deadline = log.deadline
        for result in results {
            switch result {
            case .append(let bytes):
                isLogSaved = false
                context.act(.persist(.adminLog(bytes, isAppended: true)))
            case .rewrite(let bytes):
                isLogSaved = false
                context.act(.persist(.adminLog(bytes, isAppended: false)))
            case .saveSecret(let secret):
                isLogSaved = false
                context.act(.persist(.discoverySecret(secret)))
            case .changed:
                hasChanges = true
            case .alarm(let alarm):
                context.log(.error, "alarm: \(alarm.diagnostic.message)")
            case .send(let body, let peer):
                context.emit(.frame(ControlFrame(kind: .adminLog, body: body), to: peer))
            case .synchronized:
                break
            }
        }
        return answer
    }

    /// Compares logs with a peer, which may have restarted with other entries.
    mutating func connect(_ peer: NodeID, _ context: inout StepContext) {
        update(&context) { $0.connect(peer, at: $1.boot, into: &$2) }
    }

    mutating func disconnect(_ peer: NodeID, _ context: inout StepContext) {
        update(&context) { log, _, _ in log.disconnect(peer) }
    }

    mutating func receive(
        _ body: [UInt8], from peer: NodeID, among members: [NodeID: Member],
        _ context: inout StepContext
    ) {
        let isMember = members[peer].map { rules.status(of: $0.certificate) } == .member
        update(&context) {
            $0.receive(body, from: peer, isMember: isMember, at: $1.boot, into: &$2)
        }
    }

    mutating func runTimers(_ context: inout StepContext) {
        guard context.isDue(deadline) else { return }
        update(&context) { $0.timeout(at: $1.boot, into: &$2) }
    }

    // MARK: - Membership

    /// Derives the rules from the log and the ledger's revocations.
    mutating func updateRules(ledger: LedgerState, _ context: inout StepContext) -> (
        isNewOwner: Bool, isNewState: Bool
    ) {
        let former = rules
        rules.update(from: log)
        rules.withdrawals.formUnion(newWithdrawals)
        (hasChanges, newWithdrawals) = (false, RevocationList())
        context.revisions.rules &+= 1
        if rules.owners != former.owners {
            context.log(.notice, "the mesh's owner key is \(rules.state.owner)")
        }
        let isNewOwner = rules.owners != former.owners || rules.keptObjects != former.keptObjects
        if isNewOwner { keepListedWithdrawals(in: ledger, &context) }
        if rules.ownStatus == .revoked, former.ownStatus != .revoked {
            context.log(.error, "this machine's certificate was revoked with the admin key")
        } else if rules.ownStatus == .member, former.isJoining {
            context.log(.notice, "joined the mesh with an invitation")
        }
        return (isNewOwner, rules.state != former.state || rules.withdrawals != former.withdrawals)
    }

    private mutating func keepListedWithdrawals(
        in ledger: LedgerState, _ context: inout StepContext
    ) {
        var listed = RevocationList()
        for entry in ledger.entries(bucket: LedgerBucket.policy)
        where rules.keptObjects?.contains(sha256(entry.encode())) ?? true {
            if let list = entry.revocations { listed.formUnion(list) }
        }
        let former = rules.revokedNodes
        rules.withdrawals = listed
        for node in former.subtracting(rules.revokedNodes).sorted().prefix(AdminLimits.alarms) {
            voidedWithdrawals.insert(node)
            context.log(.error, "alarm: \(AdminAlarm.revocationVoided(node).diagnostic.message)")
        }
    }

    /// Reads an entry of the `policy` bucket. The ledger has checked its authority.
    mutating func read(_ entry: LedgerEntry) {
        guard let list = entry.revocations else { return }
        newWithdrawals.formUnion(list)
        hasChanges = true
    }

    /// Issues this node a voter certificate with the token's issuer key.
    mutating func voterCertificate(for configuration: NodeParameters, _ context: inout StepContext)
        -> MembershipCertificate?
    {
        let (token, roles) = (configuration.token, MembershipRoles([.member, .voter]))
        guard !rules.own.roles.contains(.voter), let issuer = token.issuer(for: roles),
            let renewed = try? MembershipCertificate.issue(
                nodeID: node, staticKey: rules.own.staticKey, roles: roles,
                serial: rules.own.serial + 1, meshID: token.meshID, delegation: issuer.delegation,
                issuerKey: issuer.key),
            // A transfer may have omitted the voters' delegation.
            rules.status(of: renewed) == .member
        else { return nil }
        rules.own = renewed
        context.act(.persist(.certificate(renewed.encode())))
        context.log(.notice, "this node is a voter for the cluster bootstrap")
        return renewed
    }

    mutating func memberAdmitted(
        _ certificate: MembershipCertificate, _ context: inout StepContext
    ) {
        rules.remember(certificate.delegation)
        rejected.remove(certificate.nodeID)
        firstContacts.add(certificate.nodeID, at: context.now.wall)
    }

    /// Contacts the rejected nodes that have become members, which may have stopped trying.
    func recallMembers(_ context: inout StepContext) {
        for entry in rejected.sorted where rules.status(of: entry.certificate) == .member {
            context.emit(.certificateFound(entry.certificate, isHeard: true))
            guard let address = entry.address else { continue }
            context.emit(.memberMissing(entry.certificate.nodeID, isForced: true, hint: address))
        }
    }

    var alarms: [AdminAlarm] {
        let open = voidedWithdrawals.subtracting(rules.revokedNodes)
            .subtracting(rules.state.admitted)
        return log.alarms
            + open.sorted().map(AdminAlarm.revocationVoided).filter { !log.alarms.contains($0) }
    }

    // MARK: - Confirmation

    /// Returns the confirmation to publish; `nil` while the log is empty. A new revocation or
    /// secret is confirmed as soon as it is saved, and any other change within the rate limit.
    mutating func confirmation(at now: BootInstant) -> LogConfirmation? {
        if !isLogSaved, let confirmed { return confirmed.fact }
        let fact = LogConfirmation(log)
        if let confirmed, confirmed.fact == fact { return fact }
        let isUrgent =
            log.state.revocationDigest != confirmed?.revocations
            || fact?.secretHash != confirmed?.fact?.secretHash
        let (interval, burst) = (Self.confirmationInterval, Self.confirmationBurst)
        guard isUrgent || confirmations.spend(at: now, interval: interval, burst: burst) else {
            return confirmed?.fact
        }
        confirmed = (fact, log.state.revocationDigest)
        return fact
    }
}

extension NodeParameters {
    package var adminLogConfiguration: AdminLogConfiguration {
        token.adminLogConfiguration(owner: settings.owner)
    }
}
