import ClusterHost
import Prerequisites
import Testing

@Suite("The files of a running etcd") struct EtcdDataFilesTests {
    private let scratch = ScratchDirectory()

    /// Deletes files from a complete data directory, and repairs the directory.
    private func repair(without deleted: String, databaseSize: UInt64 = 4_096)
        -> (defragmentations: Int, failure: String?)
    {
        let script = """
            cd \(scratch.path)
            mkdir -p member/snap member/wal
            touch member/snap/db member/wal/0.wal member/wal/0.tmp
            rm -rf \(deleted)
            """
        #expect(run(["/bin/sh", "-ec", script]).status == 0)
        var count = 0
        do throws(HostFailure) {
            try EtcdDataFiles(dataDirectory: scratch.path).repair(databaseSize: databaseSize) {
                () throws(HostFailure) in
                count += 1
                run(["/bin/touch", scratch.path + "/member/snap/db"])
            }
            return (count, nil)
        } catch {
            return (count, error.description)
        }
    }

    @Test("A member is defragmented only if its database file is missing")
    func recreatesDatabase() {
        let intact = repair(without: "member/wal/0.tmp")
        #expect(intact.defragmentations == 0 && intact.failure == nil)
        let repaired = repair(without: "member/snap/db")
        #expect(repaired.defragmentations == 1 && repaired.failure == nil)
    }

    @Test("A member is not defragmented while the disk has no room for the copy")
    func needsSpace() {
        let result = repair(without: "member/snap/db", databaseSize: .max)
        #expect(result.defragmentations == 0 && result.failure?.contains("free disk space") == true)
    }

    @Test(
        "A loss that etcd cannot repair is reported with its path",
        arguments: ["member/wal/0.wal", "member/wal", "member/snap", "member"])
    func reportsLoss(deleted: String) {
        let result = repair(without: deleted)
        #expect(result.defragmentations == 0 && result.failure?.contains(scratch.path) == true)
    }
}
