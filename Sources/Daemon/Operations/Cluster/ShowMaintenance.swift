import ClusterPlan
import HTTPAPI
import LinuxIO
import MeshBase
import MeshNode
import Runtime

/// Shows the snapshots, certificates and versions of the datastore's machines.
package struct ShowMaintenance: NodeOperation {
    package static let route: Route = "GET /v1/cluster/upkeep"

    package init(_ arguments: Arguments = Arguments()) {}

    package func perform(on node: RunningNode) async -> UpkeepModel { await node.runtime.upkeep() }
}

/// The maintenance status of the datastore's machines.
package struct UpkeepModel: Codable, Hashable, Sendable {
    /// Sorted by host name.
    package var machines: [MachineUpkeepModel] = []
    /// Current and upcoming problems, with their fixes.
    package var findings: [UpkeepFinding] = []
}

package struct MachineUpkeepModel: Codable, Hashable, Sendable {
    package var hostname: String
    /// The age of the newest snapshot; absent if there is none, and on agents.
    package var snapshotAgeSeconds: UInt64?
    /// Days until the first expiry among the certificates that K3s renews at startup.
    package var certificateDays: Int?
    /// When the first of those certificates, and the first CA, expires.
    package var certificateExpiryUnixSeconds: UInt64?
    package var caExpiryUnixSeconds: UInt64?
    /// The K3s version.
    package var version: String?

    init(_ report: MaintenanceReport, hostname: String, at now: UInt64) {
        self.hostname = hostname
        snapshotAgeSeconds = report.newestSnapshot.map { now > $0 ? now - $0 : 0 }
        certificateDays = report.certificateExpiry.map { $0 > now ? Int(($0 - now) / 86_400) : 0 }
        certificateExpiryUnixSeconds = report.certificateExpiry
        caExpiryUnixSeconds = report.caExpiry
        version = report.version.isEmpty ? nil : report.version
    }
}

extension NodeRuntime {
    /// Collects the maintenance reports of the datastore's machines.
    func upkeep() async -> UpkeepModel {
        let now = SystemClock.wallSeconds
        let status = status()
        let gone = Set(
            status.peers.filter { $0.state == .dead || $0.state == .left }.map(\.id))
        let restarts = clusterFacts(CertificateRenewal.key)
        var model = UpkeepModel()
        for entry in clusterFacts(MaintenanceReport.key) where !gone.contains(entry.owner) {
            guard let report = try? MaintenanceReport(decoding: entry.value) else { continue }
            let name = status.names[entry.owner] ?? entry.owner.short
            model.machines.append(MachineUpkeepModel(report, hostname: name, at: now))
            let restart = restarts.first { $0.owner == entry.owner }
                .flatMap { CertificateRenewal.restartTime(in: $0.value) }
            // All servers share one CA, so they report the same finding.
            for finding in report.findings(at: now, host: name, restart: restart).map(
                UpkeepFinding.init)
            where !model.findings.contains(finding) {
                model.findings.append(finding)
            }
        }
        model.machines.sort { $0.hostname < $1.hostname }
        let versions = model.machines.map { ($0.hostname, $0.version ?? "") }
        if let finding = MaintenanceReport.versionFinding(versions) {
            model.findings.append(UpkeepFinding(finding))
        }
        return model
    }
}

extension SystemClock {
    /// Unix time in seconds.
    static var wallSeconds: UInt64 { UInt64(max(0, now().wall.seconds)) }
}
