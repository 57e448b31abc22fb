import ClusterControl
import ClusterModel
import Cryptography
import MeshBase
import MeshNode
import Testing

@Suite("Findings about backups")
struct BackupCoverageTests {
    /// A server that watches one off-site machine.
    private struct Server {
        private var watch: BackupWatch = BackupWatch()

        mutating func problems(
            _ report: BackupReport, atMinute minute: Int, series: String = "a",
            isOnline: Bool = true
        ) -> [String] {
            let id = NodeID(.zero)
            watch.observe(
                [id: report], online: isOnline ? [id] : [], series: series,
                at: BootInstant(nanoseconds: 0) + .seconds(60 * minute))
            let keeper = BackupCoverage.Keeper(id: id, name: "nas", report: report, isOffSite: true)
            return BackupCoverage([keeper], watch: watch, at: 4 * 86_400).findings
                .filter { $0.level == .problem }.map(\.code)
        }
    }

    private static let recent: UInt64 = 4 * 86_400 - 600

    @Test("A recent backup is a problem while its key may exist only on a server")
    func unprovenKey() {
        let id = NodeID(.zero)
        let keeper = BackupCoverage.Keeper(
            id: id, name: "nas", report: BackupReport(.working, newest: 900), isOffSite: true)
        let coverage = BackupCoverage(
            [keeper], watch: BackupWatch(), isOwnerKeySafe: false, at: 1_000)
        for findings in [coverage.findings, coverage.findings(onKeeper: id)] {
            #expect(findings.filter { $0.level == .problem }.map(\.code) == ["backup-key-unproven"])
        }
    }

    @Test("A proof counts only for its owner and its mesh, and while its holder is not a server")
    func keyProof() throws {
        var random = SeededGenerator(seed: 1)
        let key = SigningKey(seed: SecretBytes(random.bytes32()))
        let (machine, mesh) = (NodeID(random.bytes32()), random.bytes(16))
        for holder in [machine, nil] {
            let proof = try OwnerKeyProof(
                decoding: OwnerKeyProof(holder: holder, meshID: mesh, signedWith: key).encoded)
            #expect(proof.holds(for: key.publicKey, meshID: mesh) { _ in true })
            #expect(proof.holds(for: key.publicKey, meshID: mesh) { _ in false } == (holder == nil))
            #expect(!proof.holds(for: machine, meshID: mesh) { _ in true })
            #expect(!proof.holds(for: key.publicKey, meshID: mesh.reversed()) { _ in true })
        }
    }

    @Test(
        "A machine that keeps backups is healthy only with a copy, and reports a denial at once",
        arguments: [
            (BackupReport(.working), Verdict.starting),
            (BackupReport(.working, newest: 900), .healthy),
            (BackupReport(.failing, newest: 900), .healthy),
            (BackupReport(.denied, newest: 900), .problems(1)),
            (BackupReport(.failing), .problems(1)),
        ])
    func ownBackups(report: BackupReport, verdict: Verdict) {
        let id = NodeID(.zero)
        let keeper = BackupCoverage.Keeper(id: id, name: "nas", report: report, isOffSite: true)
        let coverage = BackupCoverage([keeper], watch: BackupWatch(), at: 1_000)
        #expect(Verdict(coverage.findings(onKeeper: id)) == verdict)
        #expect(Verdict(coverage.findings) == .healthy)
    }

    @Test("Only a copy at a site without servers counts as off-site")
    func coverage() {
        func codes(_ keepers: BackupCoverage.Keeper..., at now: UInt64 = 1_000) -> [String] {
            BackupCoverage(keepers, watch: BackupWatch(), at: now).findings.map(\.code)
        }
        let near = BackupCoverage.Keeper(
            id: NodeID(sha256([1])), name: "a", report: BackupReport(.working, newest: 900),
            isOffSite: false)
        let far = BackupCoverage.Keeper(
            id: NodeID(sha256([2])), name: "b", report: BackupReport(.denied, newest: 400),
            isOffSite: true)
        #expect(codes() == ["backup-missing"])
        #expect(codes(near) == ["backup-on-site"])
        #expect(codes(near, far) == ["backup-off-site", "backup-denied"])
        #expect(codes(near, at: 4 * 86_400) == ["backup-old"])
        #expect(BackupCoverage([near, far], watch: BackupWatch(), at: 1_000).offSiteAge == 600)
    }

    @Test("A mesh in which no machine keeps backups never has a problem")
    func notConfigured() {
        var server = Server()
        for minute in [0, 100_000] {
            #expect(server.problems(BackupReport(.off), atMinute: minute) == [])
        }
    }

    @Test("An old copy, a full disk and a damaged copy are problems at once")
    func immediateProblems() {
        let cases: [(BackupReport, String)] = [
            (BackupReport(.working, newest: 1, series: "a"), "backup-old"),
            (BackupReport(.diskFull), "backup-disk-full"),
            (BackupReport(.working, newest: Self.recent, damagedCopies: 1), "backup-damaged"),
        ]
        for (report, code) in cases {
            var server = Server()
            #expect(server.problems(report, atMinute: 0) == [code])
        }
    }

    @Test(
        "Failed attempts are a problem after 30 minutes, counted again for a new cluster",
        arguments: [(BackupReport.State.denied, "backup-denied"), (.failing, "backup-failing")])
    func lastingFailure(state: BackupReport.State, code: String) {
        var server = Server()
        let report = BackupReport(state, newest: Self.recent, series: "a")
        #expect(server.problems(report, atMinute: 100) == [])
        #expect(server.problems(report, atMinute: 129) == [])
        #expect(server.problems(report, atMinute: 130) == [code])
        #expect(server.problems(report, atMinute: 131, series: "b") == [])
        #expect(server.problems(report, atMinute: 200, series: "b", isOnline: false) == [])
    }

    @Test("After a rebuild from an old backup, its age is not a problem for 30 minutes")
    func rebuild() {
        var server = Server()
        let report = BackupReport(.working, newest: 1, series: "a")
        #expect(server.problems(report, atMinute: 100, series: "b") == [])
        #expect(server.problems(report, atMinute: 130, series: "b") == ["backup-old"])
    }

    @Test("A machine that went offline before its first copy is a problem after 12 hours")
    func noFirstCopy() {
        var server = Server()
        let report = BackupReport(.working)
        #expect(server.problems(report, atMinute: 0, isOnline: false) == [])
        #expect(server.problems(report, atMinute: 720, isOnline: false) == ["backup-missing"])
    }
}
