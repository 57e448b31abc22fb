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
struct Trust: Sendable {
    let node: NodeID
    private(set) var log: AdminLogInstance
    private(set) var rules: MembershipRules
    /// The log's deadline, which takes a pass over all peers to compute.
    private(set) var deadline: BootInstant?
    var rejected = RejectedNodes()
    var firstContacts: FirstContacts
    /// The nodes whose revocation in the ledger a transfer has voided.
    private var voidedWithdrawals: Set<NodeID> = []
    /// The published confirmation, and the revocations that it covers.
    private var confirmed: (fact: LogConfirmation?, revocations: Bytes32)?
    private var confirmations = RateLimit()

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
                context.act(.persist(.adminLog(bytes, isAppended: true)))
            case .rewrite(let bytes):
                context.act(.persist(.adminLog(bytes, isAppended: false)))
            case .saveSecret(let secret):
                context.act(.persist(.discoverySecret(secret)))
            case .changed:
                context.emit(.adminLogChanged)
            case .alarm(let alarm):
                context.log(.error, "alarm: \(alarm.text)")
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
        guard let due = deadline, due <= context.now.boot else { return }
        update(&context) { $0.timeout(at: $1.boot, into: &$2) }
    }

    // MARK: - Membership

    /// Derives the rules from the changed log.
    mutating func followLog(ledger: LedgerState, _ context: inout StepContext) {
        let former = rules
        rules.follow(log)
        let isNewOwner = rules.owners != former.owners
        if isNewOwner { context.log(.notice, "the mesh's owner key is \(rules.state.owner)") }
        if isNewOwner || rules.keptObjects != former.keptObjects {
            keepListedWithdrawals(in: ledger, &context)
            context.emit(.ownerChanged)
        }
        if rules.state != former.state { context.emit(.rulesChanged) }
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
            context.log(.error, "alarm: \(AdminAlarm.revocationVoided(node).text)")
        }
    }

    /// Adds the revocations of a ledger entry.
    mutating func addWithdrawals(_ list: RevocationList, _ context: inout StepContext) {
        let former = rules.withdrawals
        rules.withdrawals.formUnion(list)
        if rules.withdrawals != former { context.emit(.rulesChanged) }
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
            context.emit(.memberRegained(entry.certificate.nodeID, at: entry.address))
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
    /// secret is confirmed at once, and any other change within the rate limit.
    mutating func confirmation(at now: BootInstant) -> LogConfirmation? {
        let fact = LogConfirmation(log)
        guard fact != confirmed?.fact else { return fact }
        let isUrgent =
            log.state.revocationDigest != confirmed?.revocations
            || fact?.secretHash != confirmed?.fact?.secretHash
        let (interval, burst) = (Self.confirmationInterval, Self.confirmationBurst)
        if !isUrgent {
            guard confirmations.allows(at: now, interval: interval, burst: burst) else {
                return confirmed?.fact
            }
            confirmations.charge(at: now, interval: interval)
        }
        confirmed = (fact, log.state.revocationDigest)
        return fact
    }

    func fingerprint(into fingerprint: inout Fingerprint) {
        log.fingerprint(into: &fingerprint)
        confirmations.fingerprint(into: &fingerprint)
        for entry in rejected.sorted { fingerprint.mix(entry.certificate.nodeID) }
    }
}

extension NodeParameters {
    package var adminLogConfiguration: AdminLogConfiguration {
        token.adminLogConfiguration(owner: settings.owner)
    }
}
