import ClusterHost
import ClusterModel
import Cryptography
import Glibc
import MeshBase
import Prerequisites
import Testing

@Suite("K3s upgrade", .needsDatastorePrograms, .needsRoot)
struct K3sUpgradeTests {
    private let scratch = ScratchDirectory()
    private let upgrade: K3sUpgrade

    private var bin: String { scratch.path + "/bin" }
    private var candidate: String { scratch.path + "/k3s-arm64" }
    /// The path of every binary that was run.
    private var executed: [Substring] {
        guard access(scratch.path + "/executed", F_OK) == 0 else { return [] }
        return contents(scratch.path + "/executed").split(separator: "\n")
    }

    init() {
        upgrade = K3sUpgrade(
            k3s: K3sSettings(
                program: scratch.path + "/bin/k3s", dataDirectory: scratch.path, interface: ""),
            directory: scratch.path, cgroups: Cgroups(root: scratch.path))
        mkdir(bin, 0o755)
        makeK3s(bin + "/k3s", version: "v1.32.4+k3s1")
    }

    /// - Returns: the file's SHA-256.
    @discardableResult
    private func makeK3s(_ path: String, version: String, action: String = "") -> Bytes32 {
        let text = """
            #!/bin/sh
            echo "$0" >>\(scratch.path)/executed
            \(action)
            echo "${0##*/} version \(version) (6b330558)"

            """
        write(path, text)
        chmod(path, 0o755)
        return sha256(Array(text.utf8))
    }

    private func contents(_ path: String) -> String { run(["/bin/cat", path]).output }

    @Test("A file with the wrong hash is neither run nor installed")
    func wrongHash() {
        makeK3s(candidate, version: "v1.33.0+k3s1")
        let before = contents(bin + "/k3s")
        #expect(throws: HostFailure.self) { try upgrade.check(candidate, expecting: .zero) }
        #expect(throws: HostFailure.self) { try upgrade.replace(with: candidate, hash: .zero) }
        #expect(executed.isEmpty)
        #expect(contents(bin + "/k3s") == before && directoryEntries(bin) == ["k3s"])
    }

    @Test("A K3s that rejects a root without keyCertSign is not installed", .needs("openssl"))
    func rootWithoutCertificateSigning() throws {
        let script = """
            cd \(scratch.path); mkdir -p server/tls
            for key in root ca; do openssl ecparam -name prime256v1 -genkey -noout -out $key.key; done
            new="openssl req -x509 -config /dev/null -addext basicConstraints=CA:true"
            $new -key root.key -subj /CN=root >plain.crt
            $new -key root.key -subj /CN=root -addext keyUsage=keyCertSign >signing.crt
            $new -key ca.key -subj /CN=ca -addext keyUsage=keyCertSign -CA plain.crt -CAkey root.key >ca.crt
            cat ca.crt plain.crt >server/tls/server-ca.crt
            """
        #expect(run(["/bin/sh", "-ec", script]).status == 0)
        makeK3s(candidate, version: "v1.36.4+k3s1")
        _ = try upgrade.check(candidate, expecting: nil)
        makeK3s(candidate, version: "v1.36.5+k3s1")
        let failure = #expect(throws: HostFailure.self) {
            try upgrade.check(candidate, expecting: nil)
        }
        #expect(failure?.description.contains("keyCertSign") == true)
        run(["/bin/sh", "-c", "cd \(scratch.path); cat signing.crt >>server/tls/server-ca.crt"])
        _ = try upgrade.check(candidate, expecting: nil)
        // K3s checks the key usage only in a chain.
        run(["/bin/sh", "-c", "cd \(scratch.path); cp plain.crt server/tls/server-ca.crt"])
        _ = try upgrade.check(candidate, expecting: nil)
    }

    @Test("K3s 1.35 is installed on cgroup v1 only if a kubelet drop-in allows it")
    func cgroupV1() throws {
        let dropIns = scratch.path + "/agent/etc/kubelet.conf.d"
        run(["/bin/mkdir", "-p", scratch.path + "/sys/fs/cgroup/memory", dropIns])
        let hash = makeK3s(candidate, version: "v1.35.1+k3s1")
        let failure = #expect(throws: HostFailure.self) {
            try upgrade.replace(with: candidate, hash: hash)
        }
        #expect(failure?.description.contains("cgroup v1") == true)
        #expect(upgrade.obstacleToStart == nil && directoryEntries(bin) == ["k3s"])
        write(dropIns + "/10-cgroups.conf", "failCgroupV1: false\n")
        _ = try upgrade.replace(with: candidate, hash: hash)
        #expect(upgrade.obstacleToStart == nil)
        unlink(dropIns + "/10-cgroups.conf")
        #expect(upgrade.obstacleToStart?.cause.contains("cgroup v1") == true)
    }

    @Test("A revert installs only the version that was replaced, and can be repeated")
    func revert() throws {
        let previous = try upgrade.installed()
        let hash = makeK3s(candidate, version: "v1.33.0+k3s1")
        let next = try upgrade.replace(with: candidate, hash: hash)
        let other = try #require(K3sVersion("v1.31.0+k3s1"))
        #expect(throws: HostFailure.self) { try upgrade.revert(to: other) }
        #expect(try upgrade.installed() == next)
        for _ in 0..<2 { try upgrade.revert(to: previous) }
        #expect(try upgrade.installed() == previous)
    }

    @Test("Only a copy in a private directory is run, and the directory is removed afterwards")
    func onlyTheCopyRuns() throws {
        let hash = makeK3s(
            candidate, version: "v1.33.0+k3s1",
            action: "stat -c '%u %a' \"${0%/*}\" >\(scratch.path)/mode")
        mkdir(bin + "/.k3s-upgrade-crashd", 0o700)
        write(bin + "/.k3s-upgrade-crashd/k3s", "left by a crash")
        let found = try upgrade.check(candidate, expecting: nil)
        #expect(found.hash == hash && found.version.text == "v1.33.0+k3s1")
        #expect(executed.count == 1 && executed.allSatisfy { $0.hasPrefix(bin + "/.k3s-upgrade-") })
        #expect(contents(scratch.path + "/mode") == "0 700\n")
        #expect(directoryEntries(bin) == ["k3s"])
    }

    @Test("A file that is swapped after verification is not the file that gets installed")
    func swappedFile() throws {
        let hash = makeK3s(candidate, version: "v1.33.0+k3s1", action: "echo swapped >\(candidate)")
        let verified = contents(candidate)
        _ = try upgrade.replace(with: candidate, hash: hash)
        #expect(contents(candidate) == "swapped\n")
        #expect(contents(bin + "/k3s") == verified && mode(of: bin + "/k3s") == 0o755)
    }

    @Test("A rollback to k3s.previous succeeds, also when it is repeated")
    func rollback() throws {
        let original = contents(bin + "/k3s")
        _ = try upgrade.replace(with: candidate, hash: makeK3s(candidate, version: "v1.33.0+k3s1"))
        let previous = try upgrade.check(bin + "/k3s.previous", expecting: nil)
        for _ in 1...2 {
            let version = try upgrade.replace(with: bin + "/k3s.previous", hash: previous.hash)
            #expect(version.text == "v1.32.4+k3s1" && contents(bin + "/k3s") == original)
        }
        #expect(directoryEntries(bin) == ["k3s", "k3s.previous"])
    }

    @Test("Symbolic links that belong to root are followed")
    func followsRootOwnedSymlinks() throws {
        let hash = makeK3s(candidate, version: "v1.33.0+k3s1")
        symlink(scratch.path, scratch.path + "/here")
        symlink("bin/../here/k3s-arm64", scratch.path + "/latest")
        #expect(try upgrade.check(scratch.path + "/here/latest", expecting: hash).hash == hash)
    }

    @Test(
        "An unsafe file is rejected without being run",
        arguments: [
            ("mkfifo -m 755 file", "file", "not a regular file"),
            ("mkdir file", "file", "not a regular file"),
            ("cp k3s-arm64 file; truncate -s 8G file", "file", "larger than 512 MiB"),
            ("cp k3s-arm64 file; chown 1000 file", "file", "must be owned by root"),
            ("cp k3s-arm64 file; chmod 775 file", "file", "writable only by root"),
            ("cp k3s-arm64 file; chmod 644 file", "file", "not executable"),
            ("ln -s k3s-arm64 file; chown -h 1000 file", "file", "link file must be owned by root"),
            ("ln -s . dir; chown -h 1000 dir", "dir/k3s-arm64", "link dir must be owned by root"),
            ("ln -s file file", "file", "Too many levels"),
            ("true", "file", "No such file"),
        ])
    func unsafeFile(_ setup: String, _ name: String, _ reason: String) {
        makeK3s(candidate, version: "v1.33.0+k3s1")
        #expect(run(["/bin/sh", "-ec", "cd \(scratch.path); \(setup)"]).status == 0)
        let failure = #expect(throws: HostFailure.self) {
            try upgrade.check("\(scratch.path)/\(name)", expecting: nil)
        }
        #expect(failure?.description.contains(reason) == true, "\(String(describing: failure))")
        #expect(executed.isEmpty && directoryEntries(bin) == ["k3s"])
    }
}
