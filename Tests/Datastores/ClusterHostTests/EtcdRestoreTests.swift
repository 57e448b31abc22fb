import ClusterHost
import ClusterModel
import Cryptography
import FoundationEssentials
import Glibc
import MeshBase
import Prerequisites
import Testing

/// Restores a plain etcd on one machine, with the installed etcd.
@Suite("etcd restore", .serialized, .needsDatastorePrograms) struct EtcdRestoreTests {
    private func bootstrap(firstHost: Int) throws -> LiveMesh {
        let mesh = LiveMesh(roles: [.auto], serverLimit: 1, firstHost: firstHost)
        mesh.setBootstrap(
            BootstrapSummary(
                phase: .starting, generation: 1, startDeadline: bootTime() + .seconds(600)),
            owner: 0)
        try #require(mesh.run { $0.bootstrapReady != nil }, "\(mesh.stateDescription)")
        mesh.setBootstrap(
            BootstrapSummary(phase: .ready, generation: 1, caHash: mesh.bootstrapReady), owner: 0)
        try #require(mesh.run { $0.view(0).members.count == 1 }, "\(mesh.stateDescription)")
        return mesh
    }

    private func snapshot(_ mesh: LiveMesh) -> String {
        let path = mesh.members[0].directory + " snapshot.db"
        #expect(mesh.etcdctl(as: 0, at: 0, ["snapshot", "save", path]).0 == 0)
        return path
    }

    private func problem(_ body: () throws -> Void) -> String {
        do {
            try body()
            return ""
        } catch {
            return "\(error)"
        }
    }

    @Test("A damaged, foreign or unloadable snapshot is rejected while etcd keeps running")
    func verification() throws {
        let mesh = try bootstrap(firstHost: 111)
        let other = try bootstrap(firstHost: 112)
        let directory = mesh.members[0].directory
        let restore = EtcdRestore(directory: directory)
        let process = etcdProcess(in: directory)
        let files = directoryEntries(directory)
        let check = { (path: String, allowsForeign: Bool) in
            problem { try restore.check(snapshot: path, allowsForeign: allowsForeign) }
        }
        let own = snapshot(mesh)
        #expect(check(own, false) == "")
        let foreign = snapshot(other)
        #expect(check(foreign, false).contains("--allow-foreign"))
        #expect(check(foreign, true) == "")
        run(["/bin/dd", "if=/dev/urandom", "of=\(own)", "bs=64", "count=1", "conv=notrunc"])
        #expect(check(own, true).contains("damaged"))
        let noise = [UInt8](repeating: 7, count: 32_768)
        try updateFile(own, noise + sha256(noise).bytes)
        #expect(check(own, true).contains("snapshot restore failed"))
        #expect(etcdProcess(in: directory) == process)
        try restore.checkReadiness()
        #expect(directoryEntries(directory) == files)
    }

    @Test("The end of a stopped member's log is the index that etcd has reported")
    func logPosition() throws {
        let mesh = try bootstrap(firstHost: 117)
        let executor = mesh.members[0].executor
        for size in [1, 2, 3, 70_000] {
            #expect(
                mesh.etcdctl(as: 0, at: 0, ["put", "k", String(repeating: "v", count: size)]).0 == 0
            )
        }
        let status = mesh.etcdctl(as: 0, at: 0, ["endpoint", "status", "--write-out=fields"]).1
        let index = try #require(
            status.firstMatch(of: /"RaftIndex" : (\d+)/).flatMap { UInt64($0.1) })
        try executor.pause(DatastorePause(.held, reason: "restoring"))
        let log = WriteAheadLog(dataDirectory: executor.directory + "/etcd")
        #expect(log.end?.committed == index && log.end?.last == index)
        #expect(WriteAheadLog(dataDirectory: executor.directory).end == nil)
    }

    @Test(
        "A restore keeps a write that the log does not mark as committed, and skips the earlier revisions"
    )
    func uncommittedWrite() throws {
        let mesh = try bootstrap(firstHost: 119)
        let executor = mesh.members[0].executor
        #expect(mesh.etcdctl(as: 0, at: 0, ["put", "first", "kept"]).0 == 0)
        let database = URL(filePath: executor.directory + "/etcd/member/snap/db")
        try executor.pause(DatastorePause(.held, reason: "copying"))
        let earlier = try Data(contentsOf: database)
        executor.resume()
        try #require(
            mesh.run { _ in mesh.etcdctl(as: 0, at: 0, ["put", "last", "acknowledged"]).0 == 0 })
        try executor.pause(DatastorePause(.held, reason: "restoring"))
        // A follower that loses power has the entry, but neither its commit index nor its effect.
        try earlier.write(to: database)
        try truncateLog(in: executor.directory + "/etcd", after: "acknowledged")

        let restore = EtcdRestore(directory: executor.directory)
        try restore.reset(to: nil, number: 1)
        try restore.commit()
        executor.resume()
        try #require(mesh.run { _ in (try? restore.checkReadiness()) != nil })
        #expect(mesh.etcdctl(as: 0, at: 0, ["get", "last"]).1.contains("acknowledged"))
        #expect(mesh.etcdctl(as: 0, at: 0, ["get", "last", "--rev=1000"]).1.contains("compacted"))
    }

    /// Zeroes the records that follow the one with `text`. Each begins with a word of its size and padding.
    private func truncateLog(in data: String, after text: String) throws {
        let name = try #require(
            try FileManager.default.contentsOfDirectory(atPath: data + "/member/wal").first {
                $0.hasSuffix(".wal")
            })
        let file = URL(filePath: "\(data)/member/wal/\(name)")
        var bytes = try Data(contentsOf: file)
        let target = try #require(bytes.firstRange(of: Data(text.utf8))).lowerBound
        var end = 0
        while end < target {
            end += 8 + Int(bytes[end]) + Int(bytes[end + 1]) << 8 + Int(bytes[end + 7] & 7)
        }
        bytes.resetBytes(in: end..<end + 4_096)
        try bytes.write(to: file)
    }

    @Test("A restore uses the data of its trial only for the snapshot that was checked")
    func trialIsUsedForItsSnapshot() async throws {
        let mesh = try bootstrap(firstHost: 173)
        let executor = mesh.members[0].executor
        let restore = EtcdRestore(directory: executor.directory)
        let trial = executor.directory + "/restore-trial"
        let (file, marker) = (snapshot(mesh), "/from-trial")
        try restore.check(snapshot: file, allowsForeign: false)
        try Data().write(to: URL(filePath: trial + marker))
        try restore.check(snapshot: file, allowsForeign: false)
        #expect(mesh.etcdctl(as: 0, at: 0, ["put", "late", "kept"]).0 == 0)
        #expect(mesh.etcdctl(as: 0, at: 0, ["snapshot", "save", file + ".later"]).0 == 0)
        try executor.pause(DatastorePause(.held, reason: "restoring"))
        try restore.reset(to: file, number: 1)
        #expect(access(executor.directory + "/etcd" + marker, F_OK) == 0)

        try restore.check(snapshot: file, allowsForeign: false)
        try restore.reset(to: file + ".later", number: 2)
        try restore.commit()
        #expect(access(trial, F_OK) != 0)
        executor.resume()
        #expect(
            mesh.run { _ in (try? restore.checkReadiness()) != nil }, "\(mesh.stateDescription)")
        #expect(mesh.etcdctl(as: 0, at: 0, ["get", "late"]).1.contains("kept"))
    }

    /// The node crashes after the data was replaced, and the snapshot's drive is gone at the next boot.
    @Test("A repeated reset that fails returns to the data from before the first attempt")
    func repeatedReset() async throws {
        let mesh = try bootstrap(firstHost: 113)
        let executor = mesh.members[0].executor
        let restore = EtcdRestore(directory: executor.directory)
        let file = snapshot(mesh)
        #expect(mesh.etcdctl(as: 0, at: 0, ["put", "late", "kept"]).0 == 0)
        try executor.pause(DatastorePause(.held, reason: "restoring"))
        try restore.reset(to: file, number: 1)
        unlink(file)
        #expect(problem { try restore.reset(to: file, number: 2) } != "")
        executor.resume()
        #expect(
            mesh.run { _ in (try? restore.checkReadiness()) != nil }, "\(mesh.stateDescription)")
        #expect(mesh.etcdctl(as: 0, at: 0, ["get", "late"]).1.contains("kept"))
    }
}
