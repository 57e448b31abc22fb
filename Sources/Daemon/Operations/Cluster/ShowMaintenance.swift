import ClusterControl
import ClusterModel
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
    func upkeep() -> UpkeepModel {
        let now = SystemClock.wallSeconds
        return UpkeepModel(
            machines: maintenanceReports.map {
                MachineUpkeepModel($0.report, hostname: $0.name, at: now)
            },
            findings: maintenanceFindings().map(UpkeepFinding.init))
    }

    /// Returns the online server that has the newest snapshot; `nil` if this machine has it.
    func serverWithNewerSnapshot(than own: NodeID) -> Remedy.Machine? {
        let reports = maintenanceReports
        var newest: UInt64 = reports.first { $0.id == own }?.report.newestSnapshot ?? 0
        var server: Remedy.Machine?
        for (id, name, report) in reports {
            guard let time = report.newestSnapshot, time > newest else { continue }
            newest = time
            server = Remedy.Machine(id, name: name)
        }
        return server
    }

    func maintenanceFindings() -> [Diagnostic] {
        let reports = maintenanceReports
        let restarts = clusterFacts(CertificateRenewal.key)
        var findings: [Diagnostic] = []
        for (id, name, report) in reports {
            let restart = restarts.first { $0.owner == id }
                .flatMap { CertificateRenewal.restartTime(in: $0.value) }
            // All servers share one CA, so they report the same finding.
            for finding in report.findings(
                at: SystemClock.wallSeconds, host: name, restart: restart)
            where !findings.contains(finding) {
                findings.append(finding)
            }
        }
        let versions = MaintenanceReport.versionFinding(
            reports.map { ($0.name, $0.report.version) },
            hasImages: reports.contains(where: \.report.isBinaryReadOnly))
        return findings + [versions].compactMap(\.self)
    }

    /// The reports of the machines that are not offline, by hostname.
    private var maintenanceReports: [(id: NodeID, name: String, report: MaintenanceReport)] {
        let entries = clusterFacts(MaintenanceReport.key)
        guard !entries.isEmpty else { return [] }
        let status = status()
        let gone = Set(status.peers.filter { $0.state == .dead || $0.state == .left }.map(\.id))
        return entries.filter { !gone.contains($0.owner) }.compactMap { entry in
            (try? MaintenanceReport(decoding: entry.value)).map {
                (id: entry.owner, name: status.names[entry.owner] ?? entry.owner.short, report: $0)
            }
        }.sorted { $0.name < $1.name }
    }
}

extension SystemClock {
    /// Unix time in seconds.
    static var wallSeconds: UInt64 { UInt64(max(0, now().wall.seconds)) }
}
