import ClusterHost
import Foundation
import Prerequisites
import Testing

@Suite("Logs, renamed data and expired certificates") struct HousekeepingTests {
    private let scratch = ScratchDirectory()

    private func shell(_ script: String) -> String {
        let result = run(["/bin/sh", "-ec", "cd \(scratch.path); \(script)"])
        #expect(result.status == 0, "\(result.output)")
        return result.output
    }

    @Test("A large log is emptied while its writer keeps it open, and its end is kept")
    func rotatesOpenLog() throws {
        let path = scratch.path + "/node.log"
        let writer = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o600)
        defer { close(writer) }
        for line in ["0123456789", "a", "bc", "defghijklmnop", "q"] {
            #expect(Glibc.write(writer, line, line.utf8.count) > 0)
            try LogRotation.rotate(path, limit: 10)
        }
        #expect(
            shell("echo $(ls) $(cat node.log.1) $(cat node.log)").hasPrefix(
                "node.log node.log.1 ghijklmnop q"))
    }

    @Test("A rotation does not follow symbolic links")
    func rotationIgnoresLinks() throws {
        _ = shell("printf kept >other; ln -s other a.log; printf long >b.log; ln -s other b.log.1")
        for name in ["a.log", "b.log"] {
            try LogRotation.rotate("\(scratch.path)/\(name)", limit: 2)
        }
        #expect(shell("cat other b.log.1").hasPrefix("keptng"))
    }

    @Test("Renamed data is listed by size, and data in use is not")
    func listsPreviousData() throws {
        _ = shell(
            """
            mkdir server etcd member cluster.snapshots server.fencing server.fenced-g1 etcd-old-17
            head -c 300000 /dev/urandom >server.fenced-g1/db; sync server.fenced-g1/db
            """)
        let found = PreviousData.all(in: [scratch.path, scratch.path + "/missing"])
        #expect(
            found.map(\.path)
                == ["server.fenced-g1", "etcd-old-17"].map { "\(scratch.path)/\($0)" })
        #expect((290_000..<400_000).contains(try #require(found.first?.sizeBytes)))
    }

    @Test(
        "A kubelet's certificate is replaced after its expiry, but not after the CA's",
        .needs("openssl"))
    func detectsExpiredKubeletCertificate() {
        _ = shell(
            """
            for days in 365 3650; do
                openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test \\
                    -days $days -keyout key -out $days.pem 2>/dev/null
            done
            cat key >>365.pem
            """)
        let now = UInt64(time(nil))
        func hasExpired(_ file: String, afterDays days: UInt64) -> Bool {
            KubeletCertificate.hasExpired(
                "\(scratch.path)/\(file)", authority: scratch.path + "/3650.pem",
                at: now + days * 86_400)
        }
        #expect(!hasExpired("365.pem", afterDays: 364))
        #expect(hasExpired("365.pem", afterDays: 366))
        #expect(!hasExpired("365.pem", afterDays: 5_000))
        #expect(!hasExpired("missing.pem", afterDays: 366))
    }
}
