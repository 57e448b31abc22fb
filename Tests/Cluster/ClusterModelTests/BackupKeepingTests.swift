import ClusterModel
import Cryptography
import MeshBase
import Testing

@Suite("Keeping copies of backups")
struct BackupKeepingTests {
    private static let start: Int64 = 1_800_000_000
    private static let series: String = "0000000a"

    private func now(_ elapsed: Int64, offset: Int64) -> Now {
        Now(
            boot: BootInstant(nanoseconds: 0) + .seconds(elapsed),
            wall: WallTime(seconds: Self.start + elapsed + offset, nanoseconds: 0))
    }

    @Test(
        "A machine with a wrong clock fetches about two backups a day, however often it restarts",
        arguments: [0, -86_400, 86_400, -1_800_000_000, 441_000_000] as [Int64],
        [1_800, 1_000_000] as [Int64])
    func wrongClock(offset: Int64, uptime: Int64) {
        var clock = BackupClock()
        var stored: [BackupID] = []
        for elapsed in stride(from: Int64(0), to: 6 * 86_400, by: 600) {
            if elapsed % uptime == 0 { clock = BackupClock() }
            let time = now(elapsed, offset: offset)
            guard clock.isDue(after: stored.last, in: Self.series, at: time) else { continue }
            let offer = BackupID(
                createdUnixSeconds: UInt64(Self.start + elapsed), series: Self.series, hash: .zero)
            clock.observe(offer, at: time)
            if clock.isDue(after: stored.last, in: Self.series, at: time) { stored.append(offer) }
        }
        #expect(stored.count == 12)
    }

    @Test("When the machine's clock is set, the estimate of the servers' time is discarded")
    func clockIsSet() {
        var clock = BackupClock()
        let backup = BackupID(createdUnixSeconds: 0, series: Self.series, hash: .zero)
        clock.observe(backup, at: now(0, offset: -Self.start))
        #expect(!clock.isDue(after: backup, in: Self.series, at: now(60, offset: -Self.start)))
        #expect(clock.isDue(after: backup, in: Self.series, at: now(60, offset: 0)))
    }

    @Test("A backup belongs to a cluster that was rebuilt from it, but not to one after a reset")
    func history() {
        let (owner, ca) = (NodeID(.zero), sha256([1]))
        let series = BackupID.series(of: ClusterIdentity(generation: 1, caHash: ca), owner: owner)
        let id = BackupID(createdUnixSeconds: 1, series: series, hash: .zero)
        #expect(id.isInHistory(of: ClusterIdentity(generation: 9_000, caHash: ca), owner: owner))
        #expect(!id.isInHistory(of: ClusterIdentity(generation: 2, caHash: .zero), owner: owner))
    }

    @Test("A report starts with the fields of 0.4.0, and one from 0.4.0 is accepted")
    func reportLayout() throws {
        let released: [UInt8] = [1, 2, 0, 0, 0, 0, 0, 0, 0, 7]
        let report = BackupReport(.denied, newest: 7, series: Self.series, damagedCopies: 2)
        #expect(report.encoded.starts(with: released))
        #expect(try BackupReport(decoding: report.encoded) == report)
        #expect(try BackupReport(decoding: released) == BackupReport(.denied, newest: 7))
    }
}
