import ClusterModel
import MeshBase

/// A state machine without I/O that restarts this machine's K3s, which renews its certificates only
/// when it starts. The planner decides when.
///
///     idle -> waiting -> reading -> deciding -> restarting -> idle
package struct CertificateRenewal: Sendable {
    /// What a decision depends on. Times are seconds since 1970.
    package struct Conditions: Sendable {
        package var wallTime: UInt64
        /// From this machine's published report.
        package var expiry: UInt64?
        package var lastRestart: UInt64?
        /// The change that the planner allows now.
        package var granted: PlannedChange?

        package init(wallTime: UInt64) { self.wallTime = wallTime }
    }

    private enum Stage: Sendable {
        case idle
        case waiting
        case reading
        case deciding(MaintenanceReport?)
        case restarting

    }

    /// In the ledger bucket `cluster`. The value is the time of this machine's last restart.
    package static let key: String = "certificate-restart"

    /// A restart that renews nothing is repeated once before the expiry.
    private static let restartInterval: UInt64 = 45 * 86_400
    /// From then on, a server that stays down no longer delays the others. Their restart can pause the
    /// datastore, but an expiry would stop it.
    private static let urgentWindow: UInt64 = 7 * 86_400

    private static let interval: Duration = .seconds(600)

    private var stage: Stage = .idle

    /// Limits restarts even if the wall clock keeps jumping, or the ledger cannot be written.
    private var restartedAt: BootInstant?
    /// What the caller must request of the planner.
    package private(set) var change: PlannedChange?
    /// When to call ``advance(_:at:into:)`` next.
    package private(set) var deadline: BootInstant = .zero

    package init() {}

    package mutating func advance(
        _ conditions: Conditions, at now: BootInstant, into actions: inout [MaintenanceAction]
    ) {
        switch stage {
        case .waiting where conditions.granted == change:
            // The published report may be older than the last start of K3s.
            stage = .reading
            actions.append(.run(.readReport))
        case .idle, .waiting:
            change = dueChange(conditions, at: now)
            stage = change == nil ? .idle : .waiting
        case .reading, .restarting: break
        case .deciding(let report):
            var current = conditions
            current.expiry = report?.certificateExpiry
            stage = .idle
            if dueChange(current, at: now) != nil {
                restart(wallTime: conditions.wallTime, at: now, into: &actions)
            }
        }
        if case .idle = stage { change = nil }
        deadline = now + (change == nil ? Self.interval : MaintenanceView.retryInterval)
    }

    /// Handles the result of the outstanding task.
    package mutating func finishTask(_ result: MaintenanceResult) {
        switch (stage, result) {
        case (.reading, .report(let report)): stage = .deciding(report)
        case (.reading, _): stage = .deciding(nil)
        case (.restarting, _): stage = .idle
        default: break
        }
    }

    private func dueChange(_ conditions: Conditions, at now: BootInstant) -> PlannedChange? {
        guard let expiry = conditions.expiry,
            expiry < conditions.wallTime + MaintenanceReport.renewalWindow
        else { return nil }
        if let restartedAt, now - restartedAt < .seconds(Self.restartInterval) { return nil }
        // A restart that is dated far ahead was made with a wrong clock, and must not delay this one.
        if let last = conditions.lastRestart, last <= conditions.wallTime + 86_400,
            conditions.wallTime < last + Self.restartInterval
        {
            return nil
        }
        return expiry < conditions.wallTime + Self.urgentWindow ? .urgentRenewal : .renewal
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
        self.init(wallTime: wallTime)
        granted = view.granted
        let report = view.entries[MaintenanceReport.key]?[view.node]
        expiry = report.flatMap { try? MaintenanceReport(decoding: $0) }?.certificateExpiry
        let restart = view.entries[CertificateRenewal.key]?[view.node]
        lastRestart = restart.flatMap(CertificateRenewal.restartTime(in:))

    }
}
