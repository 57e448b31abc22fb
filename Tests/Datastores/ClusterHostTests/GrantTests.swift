import ClusterHost
import ClusterModel
import Cryptography
import Glibc
import MeshBase
import NetAddress
import Prerequisites
import Testing

/// What the admitting server signs and what the joiner accepts, tested with a real etcd.
@Suite("Join grants", .serialized, .needsDatastorePrograms) struct GrantTests {
    /// One executor and its reports.
    final class Host {
        let scratch = ScratchDirectory()
        let box = ReportBox()
        let executor: ClusterExecutor
        let identity: HostIdentity
        let key: StaticPrivateKey
        var directory: String { scratch.path + "/cluster" }

        init(_ number: UInt64, host: Int) {
            key = testKey(number)
            identity = HostIdentity(
                name: "host\(number)-000000", node: testNode(number), ipv4: testAddress(host),
                ipv6: .v6(0xFD00 << 48, number), dnsName: "host\(number).mesh.internal")
            let box = box
            let settings = settings(scratch.path + "/cluster", key: number)
            executor = ClusterExecutor(settings: settings) { box.put($0) }
        }

        deinit {
            executor.execute(.stop(reason: "the test ends"))
            executor.shutDown()
        }

        func ask(_ command: HostCommand) -> HostReport? {
            executor.execute(command)
            return box.next()
        }
    }

    private let server = Host(1, host: 61)
    private let joiner = Host(2, host: 62)
    private let nonce = Array(UInt8(1)...16)

    /// Bootstraps and releases a cluster.
    private func found(on server: Host) throws -> ClusterIdentity {
        let report = server.ask(
            .found(server.identity, generation: 1, deadline: bootTime() + .seconds(600)))
        guard case .founded(let cluster, _) = report else {
            throw Problem(text: "not founded: \(String(describing: report))")
        }
        server.executor.execute(.release(cluster))
        return cluster
    }

    struct Problem: Error { var text: String }

    private func admission(
        _ request: [UInt8], _ cluster: ClusterIdentity, preference: RolePreference = .agent
    ) -> Admission {
        Admission(
            nonce: nonce, joiner: joiner.identity, joinerKey: joiner.key.publicKey,
            request: request, preference: preference, serverLimit: 3, replaces: 0, cluster: cluster)
    }

    /// Any agent's certificate can modify an etcd member.
    @Test("An overlong member URL postpones a server's join without crashing the node")
    func overlongMemberURLPostponesJoin() throws {
        let cluster = try found(on: server)
        guard case .observed(let seen) = server.ask(.probe()), let own = seen.members.first else {
            throw Problem(text: "no observation")
        }
        let (address, files) = (server.identity.ipv4, server.directory)
        let update = run([
            "/usr/bin/etcdctl", "--endpoints=\(EtcdPlan.clientURL(address))",
            "--cacert=\(files)/ca.crt", "--cert=\(files)/node.crt", "--key=\(files)/node.key",
            "member", "update", String(own.id, radix: 16),
            "--peer-urls=" + EtcdPlan.peerURL(address) + String(repeating: "0", count: 70_000),
        ])
        try #require(update.status == 0, "\(update.output.prefix(300))")
        guard case .requestMade(let request) = joiner.ask(.makeRequest(joiner.identity)) else {
            throw Problem(text: "no request")
        }
        let report = server.ask(.admit(admission(request, cluster, preference: .server)))
        #expect(report == .postponed(joiner: joiner.identity.node, nonce: nonce, .unhealthy))
    }

    @Test("etcd serves JSON, and the client skips a dead endpoint and recognizes etcd's errors")
    func clients() throws {
        _ = try found(on: server)
        let (address, path) = (server.identity.ipv4, server.directory)
        let json = run([
            "/usr/bin/curl", "-sS", "--noproxy", "*", "--cacert", path + "/ca.crt", "--cert",
            path + "/node.crt", "--key", path + "/node.key", "-d", "{}",
            EtcdPlan.clientURL(address) + "/v3/cluster/member/list",
        ])
        #expect(json.output.contains(server.identity.name), "\(json.output)")

        let client = EtcdClient(
            TLSFiles(
                authority: path + "/ca.crt", certificate: path + "/node.crt",
                key: path + "/node.key"),
            interrupt: -1)
        let own = try #require(try client.members(at: [testAddress(66), address]).first)
        #expect(own.name == server.identity.name && own.ipv4 == address && own.isVoter)
        #expect(try client.status(of: address, limit: .seconds(30)).leader == own.id)
        #expect(try client.promote(own.id, at: [address]) == nil)
        #expect(try !client.remove(7, at: [address]))
    }

    @Test("A grant is valid for only one machine, request and cluster")
    func grantIsBoundToMachineRequestAndCluster() throws {
        let cluster = try found(on: server)
        guard case .requestMade(let request) = joiner.ask(.makeRequest(joiner.identity)),
            case .admitted(_, _, .agent, let sealed) = server.ask(
                .admit(admission(request, cluster)))
        else { throw Problem(text: "no grant") }
        #expect(request.count <= JoinMessage.requestLimit)

        let right = GrantDelivery(
            sealed: sealed, nonce: nonce, identity: joiner.identity, cluster: cluster)
        var wrongs: [(String, GrantDelivery)] = []
        var wrong = right
        wrong.sealed[sealed.count / 2] ^= 1
        wrongs.append(("a changed byte", wrong))
        wrong = right
        wrong.nonce = Array(repeating: 9, count: 16)
        wrongs.append(("another request", wrong))
        wrong = right
        wrong.cluster.caHash = .zero
        wrongs.append(("another authority", wrong))
        wrong = right
        wrong.cluster.generation = 2
        wrongs.append(("another generation", wrong))
        wrong = right
        wrong.identity.ipv4 = testAddress(63)
        wrongs.append(("another address", wrong))
        wrong = right
        wrong.identity.node = testNode(3)
        wrongs.append(("another node", wrong))
        for (what, delivery) in wrongs {
            guard case .startFailed(.badGrant, _) = joiner.ask(.startAgent(delivery)) else {
                Issue.record("accepted: \(what)")
                continue
            }
        }
        guard case .startFailed(.badGrant, _) = joiner.ask(.startJoined(right)) else {
            Issue.record("an agent's grant made a server")
            return
        }
        let thief = Host(3, host: 64)
        guard case .startFailed(.badGrant, _) = thief.ask(.startAgent(right)) else {
            Issue.record("another machine opened the grant")
            return
        }
        #expect(joiner.ask(.inspect) == .inspected(.none))
        #expect(joiner.ask(.startAgent(right)) == .running(cluster, .agent))
        #expect(joiner.ask(.inspect) == .inspected(.agent(cluster)))
    }

    @Test("A probe lists an agent and a member that never started, until they are removed")
    func listsAndRemovesAgentAndUnstartedMember() throws {
        let cluster = try found(on: server)
        let agent = Host(3, host: 64)
        guard case .requestMade(let request) = agent.ask(.makeRequest(agent.identity)) else {
            throw Problem(text: "no request")
        }
        var asAgent = admission(request, cluster)
        (asAgent.joiner, asAgent.joinerKey) = (agent.identity, agent.key.publicKey)
        guard case .admitted(_, _, .agent, let sealed) = server.ask(.admit(asAgent)),
            case .admitted(_, _, .server, _) = server.ask(
                .admit(admission(request, cluster, preference: .server)))
        else { throw Problem(text: "no grant") }
        let delivery = GrantDelivery(
            sealed: sealed, nonce: nonce, identity: agent.identity, cluster: cluster)
        #expect(agent.ask(.startAgent(delivery)) == .running(cluster, .agent))
        func observe(on host: Host) throws -> Observation {
            guard case .observed(let seen) = host.ask(.probe()) else {
                throw Problem(text: "no observation")
            }
            return seen
        }
        let seen = try observe(on: agent)
        #expect(seen.agents.map(\.node) == [agent.identity.node] && seen.clients.isEmpty)
        let learner = try #require(seen.members.first { !$0.isStarted })
        #expect(learner.isLearner && learner.ipv4 == joiner.identity.ipv4)
        #expect(learner.name == String(learner.id, radix: 16))

        #expect(server.ask(.evict(memberID: learner.id)) == .evicted(memberID: learner.id))
        // An agent is identified by its node ID, because its hostname may have changed.
        var renamed = agent.identity
        renamed.name = "other-000000"
        #expect(server.ask(.expel(renamed, nonce: nonce)) == .expelled(renamed.node, nonce: nonce))
        let rest = try observe(on: server)
        #expect(rest.members.map(\.name) == [server.identity.name] && rest.agents.isEmpty)
        // An agent that keeps running registers again at its second probe.
        for _ in 0..<2 { #expect(try observe(on: agent).agents.isEmpty) }
        #expect(try observe(on: server).agents.count == 1)
    }

    @Test("A server whose learner was evicted finds that it was removed, with or without data")
    func evictedJoinerIsRemoved() throws {
        let cluster = try found(on: server)
        guard case .requestMade(let request) = joiner.ask(.makeRequest(joiner.identity)),
            case .admitted(_, _, .server, let sealed) = server.ask(
                .admit(admission(request, cluster, preference: .server))),
            case .observed(let seen) = server.ask(.probe()),
            let learner = seen.members.first(where: \.isLearner)
        else { throw Problem(text: "no learner") }
        #expect(server.ask(.evict(memberID: learner.id)) == .evicted(memberID: learner.id))
        let delivery = GrantDelivery(
            sealed: sealed, nonce: nonce, identity: joiner.identity, cluster: cluster)
        let removed = HostReport.startFailed(
            .removed, reason: "this member was removed from the cluster")
        #expect(joiner.ask(.startJoined(delivery)) == removed)
        // Every start of etcd writes to its log, which must not count as progress.
        let log = joiner.directory + "/etcd/member/wal"
        try #require(run(["/usr/bin/install", "-D", "/dev/null", log + "/0.tmp"]).0 == 0)
        #expect(joiner.ask(.restartExisting(servers: [])) == removed)
    }

    @Test("A deadline that is renewed during the bootstrap stays in effect")
    func renewedDeadlineStaysInEffect() throws {
        let first = bootTime() + .seconds(10)
        server.executor.execute(.found(server.identity, generation: 1, deadline: first))
        guard case .founded = server.ask(.extendDeadline(first + .seconds(600))) else {
            throw Problem(text: "not founded")
        }
        #expect(eventually { bootTime() > first + .seconds(3) })
        #expect(server.box.takeAll() == [] && etcdProcess(in: server.directory) != nil)
    }

    @Test("A malformed, forged or RSA certificate request is rejected")
    func rejectsInvalidCSR() throws {
        let cluster = try found(on: server)
        guard case .requestMade(let request) = joiner.ask(.makeRequest(joiner.identity)) else {
            throw Problem(text: "no request")
        }
        let file = joiner.scratch.path + "/rsa.der"
        let made = run([
            "/usr/bin/openssl", "req", "-new", "-newkey", "rsa:1024", "-nodes", "-subj",
            "/CN=x", "-keyout", joiner.scratch.path + "/rsa.key", "-outform", "DER", "-out", file,
        ])
        #expect(made.status == 0)
        var forged = request
        forged[forged.count - 1] ^= 1
        let requests: [(String, [UInt8])] = [
            ("garbage", [1, 2, 3]), ("an RSA key", contents(of: file)), ("a forged one", forged),
        ]
        for (what, bytes) in requests {
            for preference in [RolePreference.agent, .auto] {
                let report = server.ask(.admit(admission(bytes, cluster, preference: preference)))
                let refused = HostReport.refused(
                    joiner: joiner.identity.node, nonce: nonce, .badRequest)
                #expect(report == refused, "\(what)")
            }
        }
        // The rejected requests did not change the membership.
        guard case .observed(let observation) = server.ask(.probe()) else {
            throw Problem(text: "no observation")
        }
        #expect(observation.members.map { $0.name } == [server.identity.name])
    }

    @Test("The CA key never appears in plaintext in grants, logs, configuration or arguments")
    func caKeyNeverAppearsInPlaintext() throws {
        let cluster = try found(on: server)
        guard case .requestMade(let request) = joiner.ask(.makeRequest(joiner.identity)),
            case .admitted(_, _, .server, let sealed) = server.ask(
                .admit(admission(request, cluster, preference: .auto)))
        else { throw Problem(text: "no grant") }
        #expect(sealed.count <= 2 * JoinMessage.partSize, "\(sealed.count) bytes")
        let key = contents(of: server.directory + "/ca.key")
        #expect(key.count == 32)
        let spellings = [key, Array(key.hex.utf8), Array(key.base64.utf8)]
        let commandLines = run(["/bin/sh", "-c", "cat /proc/[0-9]*/cmdline 2>/dev/null"]).output
        let locations: [(String, [UInt8])] = [
            ("the sealed grant", sealed), ("the log", contents(of: server.directory + "/etcd.log")),
            ("the configuration", contents(of: server.directory + "/etcd.yaml")),
            ("the record", contents(of: server.directory + "/record")),
            ("a command line", Array(commandLines.utf8)),
        ]
        for (location, bytes) in locations {
            #expect(!bytes.isEmpty, "\(location)")
            for spelling in spellings {
                #expect(!contains(bytes, spelling), "the key is in \(location)")
            }
        }
        #expect(contains(key + [7], key))
    }

    private func contents(of path: String) -> [UInt8] {
        guard let file = fopen(path, "r") else { return [] }
        defer { fclose(file) }
        var bytes = [UInt8](repeating: 0, count: 1 << 20)
        let count = fread(&bytes, 1, bytes.count, file)
        return Array(bytes.prefix(count))
    }

    private func contains(_ bytes: [UInt8], _ part: [UInt8]) -> Bool {
        guard bytes.count >= part.count else { return false }
        return (0...bytes.count - part.count).contains { start in
            bytes[start] == part[0] && Array(bytes[start..<start + part.count]) == part
        }
    }
}
