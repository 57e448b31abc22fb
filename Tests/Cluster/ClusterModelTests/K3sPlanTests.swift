import ClusterModel
import Cryptography
import FoundationEssentials
import MeshBase
import NetAddress
import Testing

@Suite("K3s configuration and admission")
struct K3sPlanTests {
    private let identity = HostIdentity(
        name: "pi-1a2b3c",
        node: NodeID(Bytes32(word0: 0x1A2B_3C << 40, word1: 0, word2: 0, word3: 0)),
        ipv4: .v4(10 << 24 | 1 << 16 | 5), ipv6: .v6(0xFD00 << 48, 5),
        dnsName: "pi.mesh.internal")
    private let hash = Bytes32(word0: 1, word1: 2, word2: 3, word3: 4)

    // MARK: - Configuration

    @Test("The founder's drop-in matches K3s' documented configuration")
    func founderDropInMatchesK3sDocs() {
        var dropIn = K3sPlan.DropIn(
            role: .server, identity: identity, interface: "edgevpn0", tokenFile: "/s/server-token")
        dropIn.isBootstrapping = true
        dropIn.agentTokenFile = "/s/agent-token"
        dropIn.names = ["api.mesh.internal", "10.1.255.254"]
        dropIn.settings = ["cluster-cidr: 10.52.0.0/16"]
        #expect(
            dropIn.text
                == """
                # Written by edgevpn-swift; changes here are lost.
                cluster-init: true
                token-file: '/s/server-token'
                agent-token-file: '/s/agent-token'
                node-name: 'pi-1a2b3c'
                node-ip: '10.1.0.5'
                flannel-iface: 'edgevpn0'
                advertise-address: '10.1.0.5'
                tls-san+:
                  - '10.1.0.5'
                  - 'fd00:0:0:0:0:0:0:5'
                  - 'pi.mesh.internal'
                  - 'api.mesh.internal'
                  - '10.1.255.254'
                cluster-cidr: 10.52.0.0/16

                """.replacing("fd00:0:0:0:0:0:0:5", with: "\(identity.ipv6)"))
    }

    @Test("An agent's drop-in contains no server settings")
    func agentDropInOmitsServerSettings() {
        var dropIn = K3sPlan.DropIn(
            role: .agent, identity: identity, interface: "edgevpn0", tokenFile: "/s/agent's")
        dropIn.server = "https://10.1.0.9:6443"
        dropIn.settings = ["cluster-cidr: 10.52.0.0/16"]
        dropIn.dataDirectory = "/d"
        #expect(
            dropIn.text == """
                # Written by edgevpn-swift; changes here are lost.
                server: 'https://10.1.0.9:6443'
                token-file: '/s/agent''s'
                node-name: 'pi-1a2b3c'
                node-ip: '10.1.0.5'
                flannel-iface: 'edgevpn0'
                data-dir: '/d'

                """)
    }

    @Test("Tokens round-trip in K3s' full format, and other formats are rejected")
    func fullFormatTokensRoundTrip() throws {
        let token = K3sToken(caHash: hash, user: "server", secret: "a:b")
        #expect(token.text == "K10\(hash)::server:a:b")
        #expect(K3sToken(token.text) == token)
        for text in [
            "secret", "K10::server:x", "K10\(hash)::server:", "K10\(hash):server:x",
            "K10\(hash)::x", "K10zz\(String(repeating: "0", count: 62))::server:x", "",
        ] {
            #expect(K3sToken(text) == nil, "\(text)")
        }
    }

    // MARK: - Nodes

    private func decode(_ json: String) throws -> DatastoreNode? {
        DatastoreNode(
            try JSONDecoder().decode(KubernetesNode.self, from: Data(json.utf8)), serverRole: "etcd"
        )
    }

    @Test("Nodes are read from the API's JSON")
    func nodesAreDecoded() throws {
        let json = """
            {"metadata": {"name": "n1-1a2b3c", "uid": "5d9ab0aa-7e2f-4b4c-9c56-0123456789ab",
                "labels": {"node-role.kubernetes.io/etcd": "true"}, "deletionTimestamp": "2026-12-18T17:00:00Z"},
            "spec": {"podCIDRs": ["10.42.0.0/24", "fd42::/64"]},
            "status": {"conditions": [{"type": "Ready", "status": "True"}], "addresses": [
                {"type": "ExternalIP", "address": "192.0.2.1"}, {"type": "InternalIP", "address": "fd00::1"},
                {"type": "InternalIP", "address": "10.1.0.1"}]}}
            """
        var expected = DatastoreNode(
            id: 0x5D9A_B0AA_7E2F_4B4C, name: "n1-1a2b3c", ipv4: IPAddress("10.1.0.1"),
            isServer: true, isVoter: true, isReady: true, isLeaving: true)
        expected.podNetworks = ["10.42.0.0/24", "fd42::/64"].compactMap { IPPrefix($0) }
        expected.zone = ZoneLabel(
            try JSONDecoder().decode(KubernetesMetadata.self, from: Data(#"{"name": "a"}"#.utf8)))
        expected.cordon = NodeCordon(
            try JSONDecoder().decode(KubernetesNode.self, from: Data(json.utf8)))
        #expect(expected.cordon?.state(age: 0) == OwnMachine.Cordon.none)
        #expect(try decode(json) == expected)
        var minimal = DatastoreNode(
            id: 1, name: "a", ipv4: nil, isServer: false, isVoter: false, isReady: false)
        minimal.zone = expected.zone
        minimal.cordon = expected.cordon
        #expect(try decode(#"{"metadata": {"name": "a", "uid": "1"}}"#) == minimal)
        #expect(try decode(#"{"metadata": {"name": "a", "uid": "zz"}}"#) == nil)
    }

    private func server(_ number: Int, reason: String) throws -> DatastoreNode {
        let json = """
            {"metadata": {"name": "s\(number)-00000\(number)", "uid": "\(number)-0",
                "labels": {"node-role.kubernetes.io/etcd": "true"}},
            "status": {"conditions": [{"type": "EtcdIsVoter", "status": "False", "reason": "\(reason)"}],
                "addresses": [{"type": "InternalIP", "address": "10.1.1.\(number)"}]}}
            """
        return try #require(try decode(json))
    }

    private func member(_ number: UInt64, _ name: String, isLearner: Bool = false)
        -> DatastoreMember
    {
        DatastoreMember(
            id: number, name: name, peerURLs: ["https://10.1.1.\(number):2380"],
            isLearner: isLearner)
    }

    @Test("etcd's members decide which Nodes are servers, and a member without a Node is listed")
    func etcdMembersDetermineServers() throws {
        // A worker's kubelet can report any address.
        let worker = DatastoreNode(
            id: 4, name: "w-000004", ipv4: IPAddress("10.1.1.2"), isServer: false, isVoter: false,
            isReady: true)
        let nodes = MembershipPlan.combine(
            [try server(1, reason: ""), worker],
            with: [member(1, "s1-000001"), member(2, "b-000002"), member(255, "", isLearner: true)])
        #expect(nodes.map(\.name) == ["s1-000001", "w-000004", "b-000002", "ff"])
        #expect(nodes.map(\.isServer) == [true, false, true, true])
        #expect(nodes.map(\.isVoter) == [true, false, true, false])
        #expect(nodes.map(\.isRegistered) == [true, true, false, false])
    }

    @Test("K3s members match Nodes under both naming schemes, and only voters are added")
    func k3sMembers() throws {
        let nodes = MembershipPlan.combine(
            try (1...3).map { try server($0, reason: "") },
            withK3s: [
                member(1, "s1-000001-0a0b0c0d"), member(2, "host-0a0b0c0d"),
                member(4, "s4-000004-0a0b0c0d"), member(5, "s5-000005-0a0b0c0d", isLearner: true),
            ])
        #expect(nodes.map(\.name) == ["s1-000001", "s2-000002", "s3-000003", "s4-000004"])
        #expect(nodes.map(\.memberID) == [1, 2, nil, 4])
        #expect(nodes.map(\.isVoter) == [true, true, false, true])
        #expect(nodes.allSatisfy { $0.isServer && !$0.isLearner })
    }

    @Test(
        "A server is a learner only if K3s gives that reason",
        arguments: [
            ("MemberNotLearner", true, false), ("Unhealthy", true, false), ("", true, false),
            ("OfALaterRelease", true, false), ("MemberIsLearner", false, true),
            ("NotAMember", false, false),
        ])
    func voterReasons(reason: String, isVoter: Bool, isLearner: Bool) throws {
        let node = try server(1, reason: reason)
        #expect(node.isVoter == isVoter && node.isLearner == isLearner)
    }

    @Test(
        "A server that is off blocks no join and keeps its slot",
        arguments: ["Unhealthy", "NotAMember"])
    func absentServerBlocksNoJoin(reason: String) throws {
        let off = try server(3, reason: reason)
        #expect(step([node("a-000001", 1), node("b-000002", 2), off]) == .grantAgent)
        #expect(step([node("a-000001", 1), off]) == .reserve)
    }

    // MARK: - Admission

    private func node(
        _ name: String, _ last: UInt32, server: Bool = true, voter: Bool = true,
        ready: Bool = true
    ) -> DatastoreNode {
        DatastoreNode(
            id: UInt64(last), name: name, ipv4: .v4(10 << 24 | 1 << 16 | last), isServer: server,
            isVoter: server && voter, isReady: ready)
    }

    private func step(
        _ nodes: [DatastoreNode], preference: RolePreference = .auto, replaces: UInt64 = 0,
        reservation: String? = nil, living: Set<String> = [], isReinstalled: Bool = true
    ) -> MembershipPlan.AdmissionStep {
        var admission = Admission(
            nonce: Array(0..<16), joiner: identity,
            joinerKey: StaticPublicKey(Bytes32(word0: 1, word1: 1, word2: 1, word3: 1)),
            request: [1], preference: preference, serverLimit: 3, replaces: replaces,
            cluster: ClusterIdentity(generation: 1, caHash: hash))
        admission.predecessors = isReinstalled ? ["pi-999999", "pi-ffffff"] : []
        admission.livePredecessors = living
        return MembershipPlan.admissionStep(admission, nodes: nodes, reservation: reservation)
    }

    @Test("Servers join one at a time")
    func serversJoinOneAtATime() {
        let founder = node("a-000001", 1)
        #expect(step([founder]) == .reserve)
        #expect(step([founder], reservation: "pi-1a2b3c") == .grantServer)
        #expect(step([founder], reservation: "other-aaaaaa") == .postpone(.anotherJoining))
        let learner = node("b-000002", 2, voter: false)
        #expect(step([founder, learner]) == .postpone(.anotherJoining))
        // An agent does not have to wait for the learner.
        #expect(step([founder, learner], preference: .agent) == .grantAgent)
    }

    @Test("A node joins as an agent when all server slots are taken")
    func joinsAsAgentWhenSlotsAreFull() {
        let three = [node("a-000001", 1), node("b-000002", 2), node("c-000003", 3)]
        #expect(step(three) == .grantAgent)
        #expect(step(three, preference: .server) == .postpone(.full))
        // The joiner does not become an agent while a slot may still become free.
        let unsettled = three[..<2] + [node("c-000003", 3, voter: false)]
        #expect(step(Array(unsettled)) == .postpone(.anotherJoining))
    }

    /// Kubernetes keeps a Node until its finalizers are done, which may be never.
    @Test("A Node that is being deleted blocks only a joiner with the same name")
    func terminatingNodeBlocksOnlySameName() {
        let founder = node("a-000001", 1)
        var former = node("pi-999999", 5, ready: false)
        #expect(step([founder, former]) == .remove("pi-999999"))
        former.isLeaving = true
        #expect(step([founder, former]) == .reserve)
        var learner = node("b-000002", 2, voter: false)
        learner.isLeaving = true
        #expect(step([founder, learner]) == .reserve)
        // The name must be free before the joiner registers, regardless of who deleted the Node.
        var own = node("pi-1a2b3c", 5, ready: false)
        own.isLeaving = true
        #expect(step([founder, own]) == .remove("pi-1a2b3c"))
    }

    @Test("A reinstalled machine replaces its previous Node, and a namesake does not")
    func reinstalledMachineReplacesNode() {
        let others = [node("a-000001", 1), node("b-000002", 2)]
        // Same identity, but data and node password lost: the joiner must confirm.
        let own = node("pi-1a2b3c", 5, ready: false)
        #expect(step(others + [own]) == .confirm(own.id))
        #expect(step(others + [own], replaces: own.id) == .remove("pi-1a2b3c"))
        #expect(step(others + [own], replaces: own.id + 1) == .confirm(own.id))
        // New identity, same hardware: replaced once the old Node is not ready.
        let old = node("pi-ffffff", 6, ready: false)
        #expect(step(others + [old]) == .remove("pi-ffffff"))
        #expect(step(others + [node("pi-ffffff", 6)]) == .postpone(.anotherJoining))
        #expect(step(others + [old], living: ["pi-ffffff"]) == .postpone(.anotherJoining))
        #expect(step(others + [old], isReinstalled: false) == .grantAgent)
        #expect(step([others[0], old], isReinstalled: false) == .reserve)
        #expect(step([others[0], node("pi-eeeeee", 7), old]) == .remove("pi-ffffff"))
    }

    @Test("A Node is not deleted because the joiner has its address")
    func addressReuseDoesNotDeleteNode() {
        let rival = node("rival-000009", 5)
        #expect(step([node("a-000001", 1), rival]) == .refuse(.addressInUse))
        let dead = node("rival-000009", 5, ready: false)
        #expect(step([node("a-000001", 1), dead]) == .refuse(.addressInUse))
    }

    @Test("A learner that an earlier attempt left at the joiner's address is removed")
    func leftoverLearner() {
        let learner = node("9b3a086a", 5, voter: false, ready: false)
        #expect(step([node("a-000001", 1), learner]) == .remove("9b3a086a"))
    }
}
