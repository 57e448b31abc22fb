import ClusterPlan
import MeshBase
import MeshNode
import Testing

@Suite("Findings about backups")
struct BackupCoverageTests {
    @Test("Only a copy at a site without servers counts as off-site")
    func coverage() {
        func codes(_ keepers: BackupCoverage.Keeper..., at now: UInt64 = 1_000) -> [String] {
            BackupCoverage(keepers, at: now).findings.map(\.code)
        }
        let near = BackupCoverage.Keeper(
            name: "a", report: BackupReport(.working, newest: 900), isOffSite: false)
        let far = BackupCoverage.Keeper(
            name: "b", report: BackupReport(.denied, newest: 400), isOffSite: true)
        #expect(codes() == ["backup-missing"])
        #expect(codes(near) == ["backup-on-site"])
        #expect(codes(near, far) == ["backup-off-site", "backup-denied"])
        #expect(codes(near, at: 4 * 86_400) == ["backup-old"])
        #expect(BackupCoverage([near, far], at: 1_000).offSiteAge == 600)
    }
}
