import ClusterHost
import ClusterModel
import MeshBase
import Prerequisites
import Testing

@Suite("Renamed data after a rebuild") struct NewerDataTests {
    private let scratch = ScratchDirectory()

    @Test("Only what an earlier generation of the same cluster wrote after the backup is listed")
    func listsNewerData() {
        let script = """
            cd \(scratch.path)
            log() { mkdir -p $1/member/wal; touch -d @$2 $1/member/wal/0.wal; }
            log cluster.fenced-g1/etcd 1001
            log server.fenced-g2/db/etcd 1001
            log fenced-g3 1001
            log cluster.fenced-g1-2/etcd 999
            log cluster.fenced-g5/etcd 1001
            mkdir cluster.fenced-g4
            """
        #expect(run(["/bin/sh", "-ec", script]).status == 0)
        let origin = RebuildOrigin(
            cluster: ClusterIdentity(generation: 5, caHash: .zero), backupUnixSeconds: 1_000)
        #expect(
            origin.newerData(in: [scratch.path], beside: scratch.path + "/cluster")
                == ["cluster.fenced-g1", "fenced-g3", "server.fenced-g2"].map {
                    "\(scratch.path)/\($0)"
                })
    }
}
