import ClusterHost
import ClusterModel
import Cryptography
import Glibc
import MeshBase
import NetAddress
import Prerequisites
import Testing

/// Two servers of one cluster receive concurrent join requests from different machines.
///
/// The cluster is a fake API that keeps the Nodes and the join lock in files.
@Suite("Server admission", .needsDatastorePrograms)
struct AdmissionTests {
    private final class Cluster {
        private let scratch = ScratchDirectory()
        let api: FakeAPI
        var path: String { scratch.path }

        init() { api = FakeAPI(in: scratch.path, servesMembers: true) }
    }

    private final class Server {
        let scratch: Cluster
        private let box = ReportBox()
        private let executor: ClusterExecutor
        let cluster: ClusterIdentity

        init(_ number: UInt64, of scratch: Cluster) {
            self.scratch = scratch
            let own = scratch.path + "/server\(number)"
            cluster = ClusterIdentity(
                generation: 1, caHash: sha256(Array("authority\n".utf8)))
            run(["/bin/mkdir", "-p", own + "/cluster", own + "/k0s/pki"])
            write(own + "/k0s/pki/ca.crt", "authority\n")
            write(
                own + "/cluster/record",
                """
                version=1
                phase=server
                generation=1
                authority=\(cluster.caHash)
                node=\(String(repeating: "\(number)", count: 64))
                name=n\(number)-111111
                address=\(scratch.api.address)
                member=1
                endpoints=10.0.0.1

                """)
            scratch.api.writeKubeconfig(own + "/k0s/pki/admin.conf")
            scratch.api.writeCredentials(in: own + "/k0s/pki/etcd", "ca.crt", "peer")
            var k0s = K0sSettings()
            k0s.program = scratch.path + "/k0s"
            k0s.dataDirectory = own + "/k0s"
            var settings = settings(own + "/cluster", key: number)
            settings.runner = .k0s(k0s)
            executor = ClusterExecutor(settings: settings) { [box] in box.put($0) }
        }

        deinit { executor.shutDown() }

        private func identity(_ number: UInt64) -> HostIdentity {
            HostIdentity(
                name: "n\(number)-111111", node: testNode(number),
                ipv4: .v4(10 << 24 | UInt32(number)), ipv6: .v6(0xFD00 << 48, number),
                dnsName: "n\(number).mesh.internal")
        }

        func expel(_ number: UInt64) -> HostReport? {
            executor.execute(.expel(identity(number), nonce: []))
            return box.next()
        }

        func admit(_ number: UInt64) -> HostReport? {
            executor.execute(
                .admit(
                    Admission(
                        nonce: Array(repeating: 7, count: 16), joiner: identity(number),
                        joinerKey: testKey(number).publicKey, request: Array("k0s/1".utf8),
                        preference: .auto, serverLimit: 3, replaces: 0, cluster: cluster)))
            return box.next()
        }
    }

    /// Lists machines 1 to `count` as servers.
    private static func list(_ count: Int, in scratch: Cluster) {
        let numbers = 1...count
        write(
            scratch.path + "/nodes",
            numbers.map {
                "n\($0)-111111 0000000\($0)-0 10.0.0.\($0) true <none> True <none> <none>\n"
            }
            .joined())
        scratch.api.list(members: numbers.map { ("n\($0)-111111", .v4(10 << 24 | UInt32($0))) })
    }

    private func clusterOfTwo() -> Cluster {
        let scratch = Cluster()
        write(
            scratch.path + "/k0s",
            """
            #!/bin/sh
            cd '\(scratch.path)'
            case "$*" in
            "etcd leave "*) ;;
            "token create "*) echo secret ;;
            *) echo "what is $*?" >&2; exit 64 ;;
            esac

            """)
        run(["/bin/chmod", "755", scratch.path + "/k0s"])
        AdmissionTests.list(2, in: scratch)
        return scratch
    }

    @Test("Removing the last server that joined releases the join lock")
    func serverRemovalReleasesJoinLock() {
        let scratch = clusterOfTwo()
        let server = Server(1, of: scratch)
        for number in UInt64(3)...4 {
            let answer = server.admit(number)
            guard case .admitted(testNode(number), _, .server, _) = answer else {
                Issue.record("a slot is free for \(number): \(String(describing: answer))")
                return
            }
            AdmissionTests.list(Int(number), in: scratch)
            #expect(server.expel(number) == .expelled(testNode(number), nonce: []))
            AdmissionTests.list(2, in: scratch)
        }
    }

    @Test("The last server slot is granted once when two servers admit concurrently")
    func lastServerSlotIsGrantedOnce() throws {
        let scratch = clusterOfTwo()
        let servers = [Server(1, of: scratch), Server(2, of: scratch)]

        let first = servers[0].admit(3)
        guard case .admitted(testNode(3), _, .server, _) = first else {
            Issue.record("the first has the last slot: \(String(describing: first))")
            return
        }
        // The first joiner is not listed yet; only the join lock records it.
        for server in servers {
            let second = server.admit(4)
            guard case .postponed(testNode(4), _, .anotherJoining) = second else {
                Issue.record("there may be a slot or not: \(String(describing: second))")
                return
            }
        }
        guard case .admitted(testNode(3), _, .server, _) = servers[1].admit(3) else {
            Issue.record("the slot is the first one's, whomever it asks")
            return
        }
        AdmissionTests.list(3, in: scratch)
        let last = servers[1].admit(4)
        guard case .admitted(testNode(4), _, .agent, _) = last else {
            Issue.record("all places are taken: \(String(describing: last))")
            return
        }
    }
}
