import ClusterModel
import MeshBase

/// A state machine without I/O that restarts this machine's K3s, which renews its certificates only
/// when it starts. It holds the lease of upgrades, so that one machine restarts at a time.
///
///     idle -> acquiring -> reading -> deciding -> restarting -> recovering -> idle
package struct CertificateRenewal: Sendable {
    /// What a decision depends on. Times are seconds since 1970.
    package struct Conditions: Sendable {
        package var wallTime: UInt64
        /// From this machine's published report.
        package var expiry: UInt64?
        package var lastRestart: UInt64?
        package var roster: Roster
        package var isRestoring: Bool = false

        package init(wallTime: UInt64, roster: Roster) {
            self.wallTime = wallTime
            self.roster = roster
        }

        /// `nil` unless K3s works on this machine.
        var role: DatastoreRole? {
            roster.machines[roster.node].flatMap { $0.state == .working ? $0.role : nil }
        }

        /// Whether each server is a working voter, by its name in the datastore.
        var servers: [String: Bool] {
            Dictionary(
                roster.members.map {
                    (
                        $0.name,
                        $0.isVoter && $0.node.flatMap { roster.machines[$0] }?.state == .working
                    )
                }
            ) { $1 }
        }

        /// The machines that have asked to be removed, which is how each step of a move begins.
        var leaving: Set<NodeID> { Set(roster.machines.filter { $1.state == .leaving }.keys) }
    }

    private enum Stage: Sendable {
        case idle
        case acquiring(until: BootInstant)
        case reading
        case deciding(MaintenanceReport?)
        case restarting
        case recovering(since: BootInstant)
    }

    /// In the ledger bucket `cluster`. The value is the time of this machine's last restart.
    package static let key: String = "certificate-restart"

    /// A restart that renews nothing is repeated once before the expiry.
    private static let restartInterval: UInt64 = 45 * 86_400
    /// From then on, a server that stays down no longer delays the others. Their restart can pause the
    /// datastore, but an expiry would stop it.
    private static let urgentWindow: UInt64 = 7 * 86_400
    /// A move is not announced, but it changes the servers or fails within this time.
    private static let quietPeriod: Duration = .seconds(1_800)
    private static let leaseLimit: Duration = .seconds(60)
    /// The lease is held until K3s works again, and for a time in this range.
    private static let recoveryTime: ClosedRange<Duration> = .seconds(60)...Duration.seconds(900)

    private var stage: Stage = .idle
    private var membership: (servers: Set<String>, leaving: Set<NodeID>, since: BootInstant)?
    /// Limits restarts even if the wall clock keeps jumping, or the ledger cannot be written.
    private var restartedAt: BootInstant?
    /// The session for which the caller must request the lease, and release it afterward.
    package private(set) var leaseSession: UInt64?
    /// When to call ``advance(_:holdsLease:random:_:)`` next.
    package private(set) var deadline: BootInstant = .zero

    package init() {}

    package mutating func advance(
        _ conditions: Conditions, holdsLease: Bool, random: UInt64, at now: BootInstant,
        into actions: inout [MaintenanceAction]
    ) {
        let servers = Set(conditions.servers.keys)
        if membership?.servers != servers || membership?.leaving != conditions.leaving {
            membership = (servers, conditions.leaving, now)
        }
        switch stage {
        case .idle:
            guard mayRestart(conditions, at: now) else { break }
            stage = .acquiring(until: now + Self.leaseLimit)
            leaseSession = max(1, random)
        case .acquiring where holdsLease:
            // The published report may be older than the last start of K3s.
            stage = .reading
            actions.append(.run(.readReport))
        case .acquiring(let limit): if limit <= now { stage = .idle }
        case .reading, .restarting: break
        case .deciding(let report):
            var current = conditions
            current.expiry = report?.certificateExpiry
            stage = .idle
            if holdsLease, mayRestart(current, at: now) {
                restart(wallTime: conditions.wallTime, at: now, into: &actions)
            }
        case .recovering(let since):
            let limit =
                conditions.role == nil ? Self.recoveryTime.upperBound : Self.recoveryTime.lowerBound
            if now - since >= limit { stage = .idle }
        }
        guard case .idle = stage else {
            deadline = now + MaintenanceView.checkInterval
            return
        }
        leaseSession = nil
        // The machines of a cluster become due together, and would keep competing for the lease.
        deadline = now + .seconds(300 + random % 600)
    }

    /// Handles the result of the outstanding task.
    package mutating func finishTask(_ result: MaintenanceResult, at now: BootInstant) {
        switch (stage, result) {
        case (.reading, .report(let report)): stage = .deciding(report)
        case (.reading, _): stage = .deciding(nil)
        case (.restarting, _): stage = .recovering(since: now)
        default: break
        }
    }

    private func mayRestart(_ conditions: Conditions, at now: BootInstant) -> Bool {
        guard let expiry = conditions.expiry,
            expiry < conditions.wallTime + MaintenanceReport.renewalWindow,
            let role = conditions.role, !conditions.isRestoring,
            let membership, now - membership.since >= Self.quietPeriod
        else { return false }
        if let restartedAt, now - restartedAt < .seconds(Self.restartInterval) { return false }
        // A restart that is dated far ahead was made with a wrong clock, and must not delay this one.
        if let last = conditions.lastRestart, last <= conditions.wallTime + 86_400,
            conditions.wallTime < last + Self.restartInterval
        {
            return false
        }
        let isUrgent = expiry < conditions.wallTime + Self.urgentWindow
        return conditions.roster.obstacle(to: .restart(role, isUrgent: isUrgent)) == nil
    }

    private mutating func restart(
        wallTime: UInt64, at now: BootInstant, into actions: inout [MaintenanceAction]
    ) {
        stage = .restarting
        restartedAt = now
        var writer = ByteWriter()
        writer.write(wallTime)
        actions += [
            .publish(key: Self.key, value: writer.bytes),
            .notice("restarting K3s to renew its certificates"),
            .run(.restart(reason: "K3s was restarted to renew its certificates")),
        ]
    }

    /// Decodes the value of ``key``. A later release may append fields.
    package static func restartTime(in value: [UInt8]) -> UInt64? {
        var reader = ByteReader(value)
        return (try? reader.readUInt64()).flatMap { $0 <= MaintenanceReport.lastTime ? $0 : nil }
    }
}

extension CertificateRenewal.Conditions {
    package init(_ view: MaintenanceView, wallTime: UInt64) {
        self.init(wallTime: wallTime, roster: view.roster)
        let report = view.entries[MaintenanceReport.key]?[view.node]
        expiry = report.flatMap { try? MaintenanceReport(decoding: $0) }?.certificateExpiry
        let restart = view.entries[CertificateRenewal.key]?[view.node]
        lastRestart = restart.flatMap(CertificateRenewal.restartTime(in:))
        isRestoring = view.decoded(RestoreKey.order, ClusterRestoreRequest.init(decoding:))
            .contains { $0.value.phase == .stop && view.isReachable($0.key) }
    }
}
