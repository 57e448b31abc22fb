import ClusterModel
import MeshBase
import Testing

@Suite("Datastore maintenance") struct MaintenancePlanTests {
    private let day: UInt64 = 86_400
    private let now: UInt64 = 1_800_000_000

    private func report(_ change: (inout MaintenanceReport) -> Void) -> MaintenanceReport {
        var report = MaintenanceReport()
        report.since = now - 100 * day
        report.newestSnapshot = now - 3_600
        report.certificateExpiry = now + 200 * day
        report.caExpiry = now + 3_000 * day
        change(&report)
        return report
    }

    @Test("Each maintenance issue is reported in time, with the affected machine")
    func reportsMaintenanceIssuesInTime() {
        let cases: [(String, MaintenanceReport, [String])] = [
            ("all is well", report { _ in }, []),
            ("one snapshot is late", report { $0.newestSnapshot = now - 24 * 3_600 }, []),
            (
                "two are missing", report { $0.newestSnapshot = now - 3 * day },
                ["the latest datastore snapshot on n1 is 3 days old"]
            ),
            ("just founded", report { ($0.newestSnapshot, $0.since) = (nil, now - 3_600) }, []),
            (
                "never one", report { $0.newestSnapshot = nil },
                ["the latest datastore snapshot on n1 is missing"]
            ),
            (
                "switched off", report { $0.takesSnapshots = false },
                ["datastore snapshots are disabled on n1"]
            ),
            (
                "once a week",
                report { ($0.newestSnapshot, $0.interval) = (now - 6 * day, 604_800) },
                []
            ),
            ("in 31 days", report { $0.certificateExpiry = now + 31 * day }, []),
            (
                "in 29 days", report { $0.certificateExpiry = now + 29 * day },
                ["K3s certificates on n1 expire in 29 days"]
            ),
            (
                "over", report { $0.certificateExpiry = now - 1 },
                ["K3s certificates on n1 have expired"]
            ),
            (
                "the authority", report { $0.caExpiry = now + 2 * day },
                ["the cluster CA expires in 2 days"]
            ),
            (
                "no images", report { $0.lacksImages = true },
                ["K3s on n1 has no container images and cannot pull any"]
            ),
            ("an agent", report { ($0.newestSnapshot, $0.since) = (nil, nil) }, []),
            ("the clock says 1970", report { $0.newestSnapshot = now + 9 * day }, []),
        ]
        for (label, report, problems) in cases {
            #expect(report.findings(at: now, host: "n1").map(\.text) == problems, "\(label)")
        }
    }

    @Test("Machines with different K3s versions are reported")
    func reportsK3sVersionSkew() {
        let same = [("a", "v1.32.4+k3s1"), ("b", "v1.32.4+k3s1"), ("c", "")]
        #expect(MaintenanceReport.versionFinding(same) == nil)
        #expect(
            MaintenanceReport.versionFinding(same + [("d", "v1.31.1+k3s1")])?.text
                == "K3s versions differ: v1.31.1+k3s1 on d and v1.32.4+k3s1 on a, b")
    }

    @Test("A report ignores trailing fields and out-of-range times")
    func reportIgnoresExtraFieldsAndInvalidTimes() throws {
        let report = report {
            $0.version = "v1.32.4+k3s1"
            $0.lacksImages = true
        }
        #expect(try MaintenanceReport(decoding: report.encoded + [7]) == report)
        var wild = MaintenanceReport()
        wild.newestSnapshot = .max
        wild.certificateExpiry = .max
        let read = try MaintenanceReport(decoding: wild.encoded)
        #expect(read.newestSnapshot == nil && read.certificateExpiry == nil)
        #expect(read.findings(at: now, host: "n1") == [])
    }

    @Test("Old snapshots are pruned and the newest is kept")
    func prunesOldSnapshots() {
        let file = { (name: String, size: UInt64, number: UInt64) in
            SnapshotRetention.File(name: name, size: size, number: number)
        }
        let small = (1...7).map { file("s\($0)", 1_000, UInt64($0)) }
        let unordered = [4, 0, 6, 2, 5, 1, 3].map { small[$0] }
        #expect(Set(SnapshotRetention.surplus(unordered)) == ["s1", "s2"])
        let large = (1...3).map { file("l\($0)", 600 << 20, UInt64($0)) }
        #expect(SnapshotRetention.surplus(large) == ["l2", "l1"])
        #expect(SnapshotRetention.surplus([file("huge", .max, 1)]) == [])
        #expect(SnapshotRetention.surplus([]) == [])
    }

    @Test("The snapshots that were taken last are kept, whatever the clock showed")
    func retentionIgnoresTheClock() {
        let times = (0..<5).map { now + 5_000 * day + UInt64($0) } + [7, 8, now, now + day]
        var files: [SnapshotRetention.File] = []
        for (index, time) in times.enumerated() {
            let number = SnapshotRetention.nextNumber(after: files.last?.number, at: time)
            files.append(SnapshotRetention.File(name: "s\(index)", size: 1, number: number))
        }
        #expect(SnapshotRetention.surplus(files) == ["s3", "s2", "s1", "s0"])
        #expect(SnapshotRetention.nextNumber(after: now - day, at: now) == now)
        #expect(SnapshotRetention.nextNumber(after: .max, at: now) == .max)
    }

    @Test("A certificate that a restart did not renew is reported with its file")
    func reportsFailedRenewal() throws {
        var stale = report { $0.certificateExpiry = now + 59 * day }
        stale.certificateFile = "/data/agent/old.crt"
        let received = try MaintenanceReport(decoding: stale.encoded)
        let found = received.findings(at: now, host: "n1", restart: now - 3_600)
        #expect(
            found.map(\.text) == [
                "a K3s certificate on n1 expires in 59 days, and a restart did not renew it"
            ])
        #expect(found.first?.remedy.text.contains("`rm -- '/data/agent/old.crt'`") == true)
        #expect(received.findings(at: now, host: "n1", restart: now - 60) == [], "still restarting")
        #expect(received.findings(at: now, host: "n1", restart: now - 305 * day) == [], "last year")
    }

    @Test("A snapshot is due every 12 hours, and after the clock is set back")
    func snapshotIsDueEvery12Hours() {
        #expect(SnapshotRetention.isDue(newest: nil, at: now))
        #expect(!SnapshotRetention.isDue(newest: now - 3_600, at: now))
        #expect(SnapshotRetention.isDue(newest: now - 43_200, at: now))
        #expect(SnapshotRetention.isDue(newest: now + day, at: now), "the clock was set back")
    }
}
