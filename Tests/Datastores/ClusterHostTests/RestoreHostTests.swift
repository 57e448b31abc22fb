import ClusterHost
import ClusterModel
import Cryptography
import Glibc
import MeshBase
import Prerequisites
import Testing

/// The local steps of `cluster restore`, with a shell script in place of K3s.
@Suite("K3s restore", .needsDatastorePrograms)
struct RestoreHostTests {
    /// What K3s prints at the end of a reset.
    private static let confirmation: String = "echo restart without --cluster-reset flag now"

    private final class Machine {
        let scratch = ScratchDirectory()
        let authority = "-----BEGIN CERTIFICATE-----\nMIIB\n-----END CERTIFICATE-----\n"
        var cluster: String { scratch.path + "/cluster" }
        var databases: String { scratch.path + "/k3s/server/db" }
        var restore: K3sRestore {
            K3sRestore(
                k3s: K3sSettings(
                    program: scratch.path + "/program", dataDirectory: scratch.path + "/k3s",
                    configDirectory: scratch.path + "/etc", interface: ""),
                directory: cluster)
        }

        /// - Parameter script: the fake K3s; `$D` is its database directory.
        init(script: String = "exit 0") {
            run([
                "/bin/mkdir", "-p", cluster, databases + "/etcd/member/wal",
                scratch.path + "/k3s/server/tls", scratch.path + "/etc/config.yaml.d",
            ])
            write(databases + "/etcd/member/wal/0", "old")
            write(scratch.path + "/k3s/server/tls/server-ca.crt", authority)
            write(scratch.path + "/etc/config.yaml", "server: https://a:6443\ndebug: true\n")
            write(
                scratch.path + "/etc/config.yaml.d/90-edgevpn.yaml",
                "server: 'https://10.1.0.2:6443'\ntoken-file: '/t'\n")
            write(
                scratch.path + "/program",
                "#!/bin/sh\nD=\(databases)\necho \"$@\" >\(scratch.path)/words\n\(script)\n")
            run(["/bin/chmod", "755", scratch.path + "/program"])
            write(
                cluster + "/record",
                """
                version=1
                phase=server
                generation=1
                authority=\(sha256(Array(authority.utf8)))
                node=\(String(repeating: "1", count: 64))
                name=n1-111111
                address=10.1.0.1
                member=0
                endpoints=10.1.0.1

                """)
            write(cluster + "/server-token", "secret\n")
        }

        /// A snapshot as etcd writes it: full sectors, then their SHA-256.
        func snapshot(
            _ name: String, holding text: String, damage: (inout [UInt8]) -> Void = { _ in }
        )
            -> String
        {
            var bytes = [UInt8](repeating: 7, count: 1_048_576 - 30) + Array(text.utf8)
            bytes += [UInt8](repeating: 0, count: 512 - bytes.count % 512)
            bytes += sha256(bytes).bytes
            damage(&bytes)
            let path = scratch.path + "/" + name
            guard let file = fopen(path, "w") else { return path }
            fwrite(bytes, 1, bytes.count, file)
            fclose(file)
            return path
        }

        func text(_ path: String) -> String { run(["/bin/cat", path]).output }

        func problem(_ body: () throws -> Void) -> String {
            do {
                try body()
                return ""
            } catch {
                return "\(error)"
            }
        }
    }

    @Test("A snapshot from before a rotation of the server token is rejected")
    func snapshotNeedsTheCurrentToken() throws {
        let machine = Machine()
        write(machine.cluster + "/server-token.previous", "earlier\n")
        let snapshot = { (secret: String) in
            let record = String(
                decoding: K3sBootstrapKey(secret: secret).prefix + [5], as: UTF8.self)
            return machine.snapshot(secret, holding: machine.authority + record)
        }
        try machine.restore.check(snapshot: snapshot("secret"), allowsForeign: false)
        let failure = #expect(throws: HostFailure.self) {
            try machine.restore.check(snapshot: snapshot("earlier"), allowsForeign: false)
        }
        #expect(failure?.description.contains("before the server token was rotated") == true)
    }

    @Test("A compressed snapshot is verified and restored like a plain one", arguments: [0, 1, 9])
    func compressedSnapshot(level: Int) async {
        let machine = Machine(
            script: """
                for word; do case $word in *restore-path=*) cp "${word#*=}" $D/loaded ;; esac; done
                \(Self.confirmation)
                """)
        // Text has matches of many lengths and distances.
        let text = (0..<9_000).map { "/registry/\($0 * $0 % 1_009)" }.joined()
        let plain = machine.snapshot("plain", holding: text + "\n" + machine.authority)
        let script = """
            import sys, zipfile
            with zipfile.ZipFile(sys.argv[1] + '.zip', 'w', zipfile.ZIP_DEFLATED, compresslevel=\(level)) as archive:
                archive.write(sys.argv[1], 'snapshot')
            whole = open(sys.argv[1] + '.zip', 'rb').read()
            half = len(whole) // 2
            open(sys.argv[1] + '-short.zip', 'wb').write(whole[:half])
            open(sys.argv[1] + '-damaged.zip', 'wb').write(whole[:half] + b'x' * 9 + whole[half + 9:])
            """
        write(plain + ".py", script)
        #expect(run(["/usr/bin/python3", "-IS", plain + ".py", plain]).status == 0)
        let executor = ClusterExecutor(settings: settings(machine.cluster, key: 1)) { _ in }
        defer { executor.shutDown() }
        let host = DatastoreAccess(
            DatastoreServer(executor: executor, k3s: nil, restore: machine.restore))
        for bad in ["-short.zip", "-damaged.zip"] {
            let result = await host.perform(.checkSnapshot(plain + bad, allowsForeign: false))
            #expect(result != .done && "\(result)".contains(bad))
        }
        #expect(await host.perform(.checkSnapshot(plain + ".zip", allowsForeign: false)) == .done)
        #expect(await host.perform(.reset(snapshot: plain + ".zip", number: 1)) == .done)
        #expect(run(["/usr/bin/cmp", plain, machine.databases + "/loaded"]).status == 0)
        #expect(!directoryEntries(machine.scratch.path).contains { $0.contains("-snapshot") })
    }

    @Test("A large restore number counts only with a server's proof")
    func largeRestoreNumberNeedsServerProof() async throws {
        let machine = Machine()
        let cluster = try #require(machine.restore.cluster)
        func order(_ number: UInt32, proof: Bytes32 = .zero) -> ClusterRestoreRequest {
            ClusterRestoreRequest(
                cluster: cluster, number: number, phase: .cancelled, members: [], proof: proof)
        }
        let settings = ClusterExecutor.Settings(
            directory: machine.restore.directory, privateKey: StaticPrivateKey(SecretBytes(.zero)),
            clusterToken: "")
        let executor = ClusterExecutor(settings: settings) { _ in }
        defer { executor.shutDown() }
        let access = DatastoreAccess(
            DatastoreServer(executor: executor, k3s: nil, restore: machine.restore))
        func lastNumber(among orders: [NodeID: ClusterRestoreRequest]) async -> UInt32? {
            guard case .inspected(let found) = await access.perform(.inspect(orders)) else {
                return nil
            }
            return found.lastNumber(among: orders)
        }
        var orders = [testNode(2): order(3), testNode(3): order(.max - 1)]
        #expect(await lastNumber(among: orders) == 3)
        let proof = try machine.restore.proof(cluster, number: 100_000, restorer: testNode(4))
        orders[testNode(4)] = order(100_000, proof: proof)
        #expect(await lastNumber(among: orders) == 100_000)
    }

    /// The CA certificate spans two read chunks.
    @Test("Only an intact snapshot of this cluster is accepted")
    func rejectsDamagedOrForeignSnapshot() {
        let machine = Machine()
        let check = { (path: String) in
            machine.problem { try machine.restore.check(snapshot: path, allowsForeign: true) }
        }
        let authority = machine.authority
        #expect(check(machine.snapshot("own", holding: authority)) == "")
        let other = machine.snapshot("other", holding: authority.replacing("MIIB", with: "MIIC"))
        #expect(check(other).contains("another cluster"))
        let damaged = machine.snapshot("damaged", holding: authority) { $0[5] = 8 }
        #expect(check(damaged).contains("damaged"))
        let short = machine.snapshot("short", holding: authority) { $0.removeLast(100) }
        #expect(check(short).contains("not a complete snapshot"))
        #expect(check(machine.scratch.path).contains("not a regular file"))
        #expect(check(machine.scratch.path + "/none").contains("No such file"))
        #expect(
            machine.problem { try machine.restore.check(snapshot: nil, allowsForeign: false) } == ""
        )
    }

    @Test("K3s is reset with a configuration that has no server to join")
    func k3sResetsWithoutAServerToJoin() throws {
        let machine = Machine(
            script: """
                cat "$3" "$3".d/* >$D/../configuration
                mv $D/etcd $D/etcd-old-1 && mkdir -p $D/etcd/member/wal && echo new >$D/etcd/member/wal/0
                touch $D/reset-flag
                \(Self.confirmation)
                """)
        write(machine.databases + "/reset-flag", "")
        try machine.restore.reset(to: "/mnt/usb/snapshot 1", number: 1)
        let words = machine.text(machine.scratch.path + "/words")
        #expect(words.hasPrefix("server --config "))
        #expect(words.contains("--cluster-reset --cluster-reset-restore-path=/mnt/usb/snapshot 1 "))
        #expect(words.hasSuffix(" --etcd-s3=false\n"), "K3s would look for the file in S3")
        #expect(
            machine.text(machine.databases + "/../configuration")
                == "debug: true\ntoken-file: '/t'\nlog: []\n")
        #expect(machine.text(machine.databases + "/etcd/member/wal/0") == "new\n")
        machine.restore.commit()
        #expect(access(machine.cluster + "/reset", F_OK) != 0)
        let own = machine.text(machine.scratch.path + "/etc/config.yaml.d/90-edgevpn.yaml")
        #expect(own.contains("server:"), "the files themselves stay")
    }

    @Test(
        "A reset of the current data requests a Raft snapshot if K3s has the option",
        arguments: ["--etcd-arg", "--etcd-s3"])
    func resetRequestsARaftSnapshot(option: String) throws {
        let machine = Machine(
            script: """
                [ "$2" = --help ] && echo "   \(option) value" && exit
                cat "$3".d/* >$D/configuration
                \(Self.confirmation)
                """)
        try machine.restore.reset(to: nil, number: 1)
        let configuration = machine.text(machine.databases + "/configuration")
        #expect(configuration.contains("snapshot-count=") == (option == "--etcd-arg"))
    }

    @Test("A reset fails if K3s exits with status 0 before it is complete, as after SIGTERM")
    func interruptedResetFails() {
        let machine = Machine(script: "exit 0")
        let problem = machine.problem { try machine.restore.reset(to: nil, number: 1) }
        #expect(problem.contains("before the reset was complete"))
        #expect(machine.text(machine.databases + "/etcd/member/wal/0") == "old")
    }

    @Test("A failed reset restores the previous data", arguments: [true, false])
    func failedResetRestoresData(hasSnapshot: Bool) {
        let machine = Machine(
            script: """
                [ -d $D/etcd-old-1 ] || [ -z "$5" ] || mv $D/etcd $D/etcd-old-1
                mkdir -p $D/etcd/member/wal; echo half >$D/etcd/member/wal/0
                echo starting; echo "level=fatal msg=no" >&2; exit 1
                """)
        run(["/bin/mkdir", "-p", machine.databases + "/etcd-old-0/member/wal"])
        let problem = machine.problem {
            try machine.restore.reset(to: hasSnapshot ? "/s" : nil, number: 1)
        }
        #expect(problem.contains("level=fatal msg=no"))
        #expect(machine.text(machine.databases + "/etcd/member/wal/0") == "old")
    }

    /// The first attempt is killed halfway.
    @Test("A repeated reset that fails restores the data from before the first attempt")
    func repeatedResetRestoresOriginalData() {
        let machine = Machine(script: "mv $D/etcd $D/etcd-old-2; exit 1")
        // The state after a power loss during the first attempt.
        run(["/bin/mkdir", "-p", machine.cluster + "/reset"])
        write(machine.cluster + "/reset/known", "etcd\n")
        write(machine.cluster + "/reset/authority", machine.authority)
        run(["/bin/mv", machine.databases + "/etcd", machine.databases + "/etcd-old-1"])
        run(["/bin/mkdir", "-p", machine.databases + "/etcd/member/wal"])
        #expect(machine.problem { try machine.restore.reset(to: "/s", number: 2) } != "")
        #expect(machine.text(machine.databases + "/etcd/member/wal/0") == "old")
    }

    @Test("The kubeconfig comes from the path that the datastore supplied")
    func kubeconfigOfAnotherDatastore() throws {
        let machine = Machine()
        let path = machine.scratch.path + "/admin.conf"
        write(path, "- cluster:\n    server: https://localhost:6443\n  name: local\n")
        #expect(KubeconfigSource(in: machine.cluster) == nil)
        try KubeconfigSource(path: path, prefixLength: 16).store(in: machine.cluster)
        let source = try #require(KubeconfigSource(in: machine.cluster))
        #expect(source.prefixLength == 16)
        let text = try serverKubeconfig(directory: machine.cluster, path: source.path) { $0 }
        #expect(text == "- cluster:\n    server: https://10.1.0.1:6443\n  name: local\n")
        write(path, #"{"clusters": [{"cluster": {"server": "https://localhost:6443"}}]}"#)
        let fromJSON = try serverKubeconfig(directory: machine.cluster, path: path) { $0 }
        #expect(fromJSON == "clusters:\n- cluster:\n    server: 'https://10.1.0.1:6443'\n")
    }

    /// The datastore is held, then outdated.
    @Test("A paused datastore does not start, and reports the reason")
    func pausedDatastoreDoesNotStart() async throws {
        let machine = Machine()
        let box = ReportBox()
        let settings = settings(machine.cluster, key: 1)
        let executor = ClusterExecutor(settings: settings) { box.put($0) }
        try executor.pause(DatastorePause(.held, reason: "n2 restores"))
        #expect(box.takeAll() == [.exited(reason: "n2 restores")])
        executor.execute(.restartExisting())
        #expect(box.next() == .paused(.held, reason: "n2 restores"))
        try executor.pause(DatastorePause(.outdated, reason: "n2 restored"))
        _ = box.takeAll()
        executor.execute(.restartExisting())
        #expect(box.next() == .startFailed(.removed, reason: "n2 restored"))
        executor.shutDown()
    }
}
