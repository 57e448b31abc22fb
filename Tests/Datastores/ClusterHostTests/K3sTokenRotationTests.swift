import ClusterHost
import ClusterModel
import Cryptography
import Glibc
import MeshBase
import Prerequisites
import Testing

/// `k3s token rotate`, simulated by its two effects: K3s' token file and a key in etcd's database.
@Suite("K3s token rotation", .serialized, .needsDatastorePrograms) struct K3sTokenRotationTests {
    private final class Server {
        let machine = K3sDriverTests.Machine()
        let cluster: ClusterIdentity
        private var database: [UInt8] = []

        init() throws {
            var founded: ClusterIdentity?
            if case .founded(let cluster, _) = machine.found() { founded = cluster }
            cluster = try #require(founded)
            machine.daemon.execute(.release(cluster))
            _ = machine.ask(.inspect)
            machine.put("cluster/server-token", "K10\(cluster.caHash)::server:old\n")
            writeK3sToken("old")
            createKey(of: "old", revision: 200)
        }

        func writeK3sToken(_ secret: String) {
            machine.put("data/server/token", "K10\(cluster.caHash)::server:\(secret)\n")
        }

        /// - Parameter revision: 128 to 16,383.
        func createKey(of secret: String, revision: Int, padding: Int = 0) {
            database +=
                [UInt8](repeating: 0, count: padding) + K3sBootstrapKey(secret: secret).prefix
            database += [UInt8(revision & 0x7F | 0x80), UInt8(revision >> 7)]
            _ = try? updateFile(
                machine.scratch.path + "/data/server/db/etcd/member/snap/db", database)
        }

        /// The secret that K3s would start with, once all commands have run.
        var secret: String? {
            _ = machine.ask(.inspect)
            return K3sToken(String(machine.text("cluster/server-token").dropLast()))?.secret
        }

        /// Returns the secret, sealed to the key that all test machines have.
        func share() -> [UInt8]? {
            machine.daemon.execute(
                .shareSecret([SecretRecipient(node: testNode(2), key: testKey(82).publicKey)]))
            guard case .secretSealed(let sealed, testNode(2)) = machine.ask(.inspect) else {
                return nil
            }
            // Consumes the report of the inspection.
            _ = machine.ask(.shareSecret([]))
            return sealed
        }

        func restart() {
            machine.daemon.execute(.stop(reason: "a restart"))
            _ = machine.ask(.restartExisting())
        }
    }

    @Test(
        "A rotated token goes into grants and to other servers, which never return to the old one")
    func rotatedTokenIsAdoptedAndShared() throws {
        let (first, second) = (try Server(), try Server())
        #expect(first.share() == nil, "a token that was never rotated is not sent")
        for server in [first, second] {
            // The record spans two chunks of the search.
            server.createKey(of: "new-secret", revision: 300, padding: (1 << 20) - 40)
        }
        first.writeK3sToken("new-secret")
        let sealed = try #require(first.share())
        #expect(first.secret == "new-secret")
        #expect(first.machine.text("cluster/server-token.previous").hasSuffix(":old\n"))

        second.machine.daemon.execute(.acceptSecret(sealed))
        #expect(second.secret == "new-secret")
        // K3s' own file on this server still has the old token.
        second.restart()
        #expect(second.secret == "new-secret")

        let joiner = HostIdentity(
            name: "n2-222222", node: testNode(2), ipv4: testAddress(2), ipv6: .v6(1, 2),
            dnsName: "n2")
        let admission = Admission(
            nonce: Array(1...16), joiner: joiner, joinerKey: testKey(2).publicKey,
            request: Array("k3s/1".utf8), preference: .server, serverLimit: 3, replaces: 0,
            cluster: second.cluster)
        var grant: [UInt8]?
        if case .admitted(_, _, .server, let bytes) = second.machine.ask(.admit(admission)) {
            grant = SealedBox.open(bytes, with: testKey(2))
        }
        #expect(String(decoding: try #require(grant), as: UTF8.self).contains("new-secret"))
    }

    @Test("A server that was off keeps the old token until its own data has the new one")
    func tokenWaitsForTheData() throws {
        let server = try Server()
        let sealed = SealedBox.seal(
            server.cluster.caHash.bytes + Array("new".utf8), to: testKey(82).publicKey)
        server.machine.daemon.execute(.acceptSecret(try #require(sealed)))
        server.restart()
        #expect(server.secret == "old")
        server.createKey(of: "new", revision: 300)
        server.restart()
        #expect(server.secret == "new")
    }

    @Test("The token of a failed rotation is neither adopted nor sent")
    func failedRotationIsIgnored() throws {
        let server = try Server()
        server.writeK3sToken("rejected")
        #expect(server.share() == nil && server.secret == "old")
    }

    @Test("The start gate adopts a token that the node has not seen yet, or blocks the start")
    func gateAdoptsTheToken() throws {
        let server = try Server()
        #expect(server.secret == "old")
        server.createKey(of: "new", revision: 300)
        server.writeK3sToken("new")
        let path = server.machine.scratch.path
        let k3s = K3sSettings(
            program: path + "/k3s", dataDirectory: path + "/data", configDirectory: path + "/etc",
            interface: "no-such-device")
        let draft = path + "/cluster/server-token.new"
        mkdir(draft, 0o700)
        #expect(
            UnitGate.verdict(directory: path + "/cluster", k3s: k3s, role: .server)
                == .refused("cannot adopt the rotated server token: open \(draft): Is a directory"))
        rmdir(draft)
        _ = UnitGate.verdict(directory: path + "/cluster", k3s: k3s, role: .server)
        #expect(server.secret == "new")
    }

    @Test("The search pattern matches the records that a real etcd writes")
    func patternMatchesRealEtcd() throws {
        let mesh = LiveMesh(roles: [.auto], serverLimit: 1, firstHost: 85)
        mesh.setBootstrap(
            BootstrapSummary(
                phase: .starting, generation: 1, startDeadline: bootTime() + .seconds(600)),
            owner: 0)
        try #require(mesh.run { $0.bootstrapReady != nil })
        let server = try Server()
        #expect(server.secret == "old")
        // The first twelve digits of the SHA-256 of "old" and of "new".
        let (old, new) = ("/bootstrap/cba06b5736fa", "/bootstrap/11507a0e2f5e")
        let snapshot = server.machine.scratch.path + "/data/server/db/etcd/member/snap/db"
        for command in [
            ["put", old, "x"], ["put", new, "x"], ["del", old], ["snapshot", "save", snapshot],
        ] {
            try #require(mesh.etcdctl(as: 0, at: 0, command).0 == 0)
        }
        server.writeK3sToken("new")
        #expect(server.share() != nil && server.secret == "new")
        server.writeK3sToken("old")
        server.restart()
        #expect(server.secret == "new")
    }
}
