import ClusterModel
import MeshBase
import Testing

@Suite("When etcd is repaired")
struct EtcdRepairScheduleTests {
    @Test("A full etcd is rewritten again only after a deletion, or after an hour")
    func reclaiming() {
        var schedule = EtcdRepairSchedule()
        let probes: [(second: Int, revision: UInt64)] = [
            (0, 1), (10, 2), (40, 2), (600, 2), (3_700, 2),
        ]
        let attempts = probes.map {
            schedule.beginReclaiming(
                size: 1_000, revision: $0.revision, at: .zero + .seconds($0.second))
        }
        #expect(attempts == [true, false, true, false, true])
        #expect(schedule.hasRoom(atSize: 900) && !schedule.hasRoom(atSize: 950))
    }

    @Test(
        "An etcd that is starting gets more time than one that has responded",
        arguments: [false, true])
    func hanging(hasResponded: Bool) {
        var schedule = EtcdRepairSchedule()
        if hasResponded { schedule.noteResponse(isFull: false) }
        let restarts = [0, 80, 100, 1_000].map { schedule.noteTimeout(at: .zero + .seconds($0)) }
        #expect(restarts == [false, false, hasResponded, true])
    }
}
