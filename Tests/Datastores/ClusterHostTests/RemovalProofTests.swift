import ClusterHost
import ClusterModel
import Cryptography
import Glibc
import MeshBase
import NetAddress
import Prerequisites
import Synchronization
import Testing

/// What a K3s server deletes or renames, and what it logs. A shell script stands in for K3s.
@Suite("Removal of members and data", .needsDatastorePrograms)
struct RemovalProofTests {
    private final class Log: Sendable {
        let lines = Mutex<[String]>([])
        var text: String { lines.withLock { $0.joined(separator: "\n") } }
    }

    private final class Server {
        let scratch = ScratchDirectory()
        let log = Log()
        let api: FakeAPI
        private let box = ReportBox()
        private let executor: ClusterExecutor
        private let cluster = ClusterIdentity(
            generation: 1, caHash: sha256(Array("authority\n".utf8)))

        /// - Parameter reason: the reason of the third server's EtcdIsVoter condition, whose status
        ///   is False.
        init(reason: String = "Unhealthy") {
            let path = scratch.path
            api = FakeAPI(in: path, servesMembers: true)
            api.writeKubeconfig(path + "/etc/k3s.yaml")
            api.writeCredentials(
                in: path + "/data/server/tls/etcd", "peer-ca.crt", "peer-server-client")
            run([
                "/bin/mkdir", "-p", path + "/cluster", path + "/data/server/tls",
                path + "/data/server/db/etcd/member/wal",
            ])
            write(path + "/data/server/tls/server-ca.crt", "authority\n")
            write(path + "/cluster/agent-token", "secret\n")
            write(path + "/cluster/settings", "")
            write(
                path + "/cluster/record",
                """
                version=1
                phase=server
                generation=1
                authority=\(cluster.caHash)
                node=\(String(repeating: "1", count: 64))
                name=n1-111111
                address=\(api.address)
                member=1
                endpoints=\(api.address)

                """)
            write(
                path + "/k3s",
                """
                #!/bin/sh
                cd '\(path)'
                case "$*" in
                server*) [ -e last-words ] || exec sleep 600; cat last-words; exit 2 ;;
                *) exit 1 ;;
                esac

                """)
            write(
                path + "/nodes",
                """
                n1-111111 1-0 \(api.address) true MemberNotLearner True <none> <none>
                n2-222222 2-0 \(testAddress(202)) true MemberNotLearner True <none> <none>
                n3-333333 3-0 \(testAddress(203)) true \(reason) Unknown <none> <none>

                """)
            run(["/bin/chmod", "755", path + "/k3s"])
            var settings = settings(path + "/cluster", key: 84)
            settings.runner = .k3s(
                K3sSettings(
                    program: path + "/k3s", dataDirectory: path + "/data",
                    configDirectory: path + "/etc", interface: "edgevpn0"))
            settings.log = { [log] line in log.lines.withLock { $0.append(line) } }
            settings.inform = settings.log
            executor = ClusterExecutor(settings: settings) { [box] in box.put($0) }
        }

        deinit {
            executor.execute(.stop(reason: "the test ends"))
            executor.shutDown()
        }

        var hasDeletedNode: Bool { api.requests.contains("DELETE /api/v1/nodes/") }

        func ask(_ command: HostCommand) -> HostReport? {
            executor.execute(command)
            return box.next()
        }

        /// The third server's next installation asks to join.
        func admitSuccessor(living: Set<String>) -> HostReport? {
            let joiner = HostIdentity(
                name: "n3-444444", node: testNode(4), ipv4: testAddress(204), ipv6: .v6(0, 4),
                dnsName: "n3.mesh.internal")
            var admission = Admission(
                nonce: [], joiner: joiner, joinerKey: testKey(4).publicKey,
                request: Array("k3s/1".utf8), preference: .auto, serverLimit: 3, replaces: 0,
                cluster: cluster)
            admission.predecessors = ["n3-333333"]
            admission.livePredecessors = living
            return ask(.admit(admission))
        }

        /// Starts K3s, which prints `words` and exits, or else keeps running.
        func start(printing words: String?) -> StartFailure? {
            if let words { write(scratch.path + "/last-words", words + "\n") }
            guard case .startFailed(let failure, _) = ask(.restartExisting()) else { return nil }
            return failure
        }
    }

    @Test(
        "Only a learner is evicted, and the eviction is logged",
        arguments: [("Unhealthy", false), ("NotAMember", false), ("MemberIsLearner", true)])
    func eviction(reason: String, isDeleted: Bool) {
        let server = Server(reason: reason)
        #expect(server.ask(.evict(memberID: 0x30)) == .evicted(memberID: 0x30))
        #expect(server.hasDeletedNode == isDeleted)
        #expect(server.log.text.contains("removing the server n3-333333") == isDeleted)
    }

    @Test("A joiner replaces its predecessor only when that node is down in the mesh")
    func joinerReplacesOnlyOfflineServer() {
        let server = Server()
        write(server.scratch.path + "/pods", "shop db-0 n3-333333\n")
        let answer = server.admitSuccessor(living: ["n3-333333"])
        #expect(answer == .postponed(joiner: testNode(4), nonce: [], .anotherJoining))
        #expect(!server.hasDeletedNode)
        _ = server.admitSuccessor(living: [])
        #expect(server.hasDeletedNode)
        #expect(run(["/bin/cat", server.scratch.path + "/pods"]).output == "")
        #expect(server.log.text.contains("n3-444444 replaces it"), "\(server.log.text)")
    }

    @Test("A removal deletes a machine's Pods unless its kubelet runs", arguments: [false, true])
    func removalDeletesPods(isKubeletRunning: Bool) throws {
        let server = Server()
        let pods = server.scratch.path + "/pods"
        // The two cases run at the same time, and must not find each other's kubelet.
        let address = testAddress(isKubeletRunning ? 205 : 206)
        write(
            server.scratch.path + "/nodes",
            "n5-555555 5-0 \(address) <none> <none> True <none> <none>\n")
        write(pods, "shop db-0 n5-555555\n")
        let kubelet = socket(AF_INET, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        defer { close(kubelet) }
        if isKubeletRunning {
            var local = sockaddr_in()
            local.sin_family = sa_family_t(AF_INET)
            local.sin_port = UInt16(10250).bigEndian
            local.sin_addr.s_addr = inet_addr("\(address)")
            let bound = withUnsafeBytes(of: local) {
                bind(
                    kubelet, $0.assumingMemoryBound(to: sockaddr.self).baseAddress,
                    socklen_t($0.count))
            }
            try #require(bound == 0 && listen(kubelet, 1) == 0)
        }
        let leaver = HostIdentity(
            name: "n5-555555", node: testNode(5), ipv4: address, ipv6: .v6(0, 5),
            dnsName: "n5.mesh.internal")
        #expect(
            server.ask(.expel(leaver, nonce: [], reason: "a test"))
                == .expelled(testNode(5), nonce: []))
        #expect(server.hasDeletedNode)
        #expect(run(["/bin/cat", pods]).output.isEmpty == !isKubeletRunning)
    }

    @Test("A voter without a Node is listed and recorded", arguments: [true, false])
    func voterWithoutNode(hasQuorum: Bool) throws {
        let server = Server()
        let (path, own) = (server.scratch.path, server.api.address)
        write(path + "/nodes", "n1-111111 1-0 \(own) true <none> True <none> <none>\n")
        try #require(server.start(printing: nil) == nil)
        server.api.list(members: [
            ("n1-111111-0a0b0c0d", own), ("n2-222222-0a0b0c0d", testAddress(202)),
        ])
        if !hasQuorum { write(path + "/failure", "etcdserver: request timed out") }
        guard case .observed(let seen) = server.ask(.probe()) else {
            Issue.record("the members were not reported")
            return
        }
        #expect(seen.isHealthy == hasQuorum)
        #expect(seen.members.filter(\.isVoter).map(\.name) == ["n1-111111", "n2-222222"])
        #expect(run(["/bin/cat", path + "/cluster/record"]).output.contains("\(testAddress(202))"))
    }

    @Test("The cause of a postponed join is logged once")
    func postponement() {
        let server = Server()
        write(server.scratch.path + "/failure", "database space exceeded")
        for _ in 0..<2 { _ = server.admitSuccessor(living: []) }
        #expect(
            server.log.text
                == "postponed the join of n3-444444: GET /api/v1/nodes: database space exceeded")
    }

    @Test(
        "Moving data aside needs an order or the host's own proof, and logs the location and the reason"
    )
    func dataIsMovedWithALogLine() {
        let server = Server()
        #expect(server.ask(.setAside(generation: 1, .proof("a guess"))) != .dataSetAside)
        #expect(server.ask(.setAside(generation: 1, .order("the reason"))) == .dataSetAside)
        #expect(server.log.text.contains(server.scratch.path + "/cluster.fenced-g1"))
        #expect(
            server.log.text.hasSuffix(": the reason; it contains the cluster's keys and secrets"))
    }

    @Test("A rolled-back server keeps its data while no other server shows that it has the writes")
    func rollback() {
        let panic = "tocommit(11) is out of range [lastIndex(10)]. Was the raft log corrupted?"
        let server = Server()
        write(server.scratch.path + "/cluster/k3s.log", "yesterday \(panic)\n")
        for _ in 0..<2 { #expect(server.start(printing: "address already in use") == .transient) }
        #expect(server.start(printing: "today \(panic)\nshutting down") == .transient)
        #expect(server.start(printing: "still failing") == .transient)
    }
}
