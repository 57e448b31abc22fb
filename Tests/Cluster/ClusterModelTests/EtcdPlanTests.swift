import ClusterModel
import Cryptography
import MeshBase
import NetAddress
import Prerequisites
import Testing

@Suite("etcd configuration and admission")
struct EtcdPlanTests {
    private let node = NodeID(Bytes32(word0: 0x1A2B_3C4D << 32, word1: 0, word2: 0, word3: 0))

    @Test("A member name is a DNS label that ends in six digits of the node ID")
    func memberNameFormat() {
        #expect(EtcdPlan.memberName(hostname: "Pi One.local", node: node) == "pi-one-local-1a2b3c")
        #expect(EtcdPlan.memberName(hostname: "--", node: node) == "node-1a2b3c")
        let long = EtcdPlan.memberName(hostname: String(repeating: "x", count: 300), node: node)
        #expect(long.utf8.count == EtcdPlan.nameLimit)
    }

    /// Addresses can be claimed by other nodes, so removal matches on the name.
    @Test("A leaving machine is matched by its name, not by its address alone")
    func leavingMachineIsMatchedByName() throws {
        let own = try #require(IPAddress("10.1.0.1"))
        let other = try #require(IPAddress("10.1.0.2"))
        let leaver = HostIdentity(
            name: "pi-1a2b3c", node: node, ipv4: own, ipv6: .v6(1, 1), dnsName: "pi")
        #expect(leaver.isMember(named: "pi-1a2b3c", at: own))
        #expect(leaver.isMember(named: "pi-1a2b3c", at: nil))
        #expect(leaver.isMember(named: "former-name-1a2b3c", at: own))
        #expect(!leaver.isMember(named: "server-4d5e6f", at: own))
        #expect(!leaver.isMember(named: "server-1a2b3c", at: other))
        #expect(!leaver.isMember(named: "", at: own), "one that joins has no name yet")
    }

    /// Any holder of an etcd certificate can modify a member.
    @Test("A member with an unusual name and address does not break the member list")
    func memberListToleratesUnusualMember() throws {
        let name = "a" + String(repeating: "ä", count: 100)
        let members = [
            DatastoreMember(
                id: 0x9B, name: "\n" + name, peerURLs: ["https://[fd00::1]:2380"], isLearner: false)
        ]
        #expect(!members[0].name.contains("\n"))
        #expect(members.map(\.ipv4) == [nil])
        let cluster = ClusterIdentity(generation: 1, caHash: .zero)
        let list = MemberListFact(cluster: cluster, members: members)
        #expect(try MemberListFact(decoding: list.encoded).members.map(\.id) == [0x9B])
    }

    @Test("Agent registrations are parsed and unrelated keys are skipped")
    func agentsAreReadAndForeignKeysSkipped() {
        let key = EtcdPlan.agentPrefix + node.description
        #expect(
            EtcdPlan.agent(key: key, value: "pi-1a2b3c")
                == ClusterAgent(name: "pi-1a2b3c", node: node))
        #expect(EtcdPlan.agent(key: key, value: "a; run `b`")?.name == "a??run??b?")
        #expect(EtcdPlan.agent(key: EtcdPlan.agentPrefix + "zz", value: "x") == nil)
        #expect(EtcdPlan.agent(key: key, value: String(repeating: "x", count: 71)) == nil)
    }

    @Test("A name with a quote is escaped in the configuration file")
    func configurationEscapesQuotedName() {
        let configuration = EtcdPlan.Configuration(
            name: "it's", address: .v4(0x0A01_0001), dataDirectory: "/d", authorityFile: "/a",
            certificateFile: "/c", keyFile: "/k",
            initialCluster: InitialCluster(name: "x", address: .v4(0x0A01_0001)),
            isNewCluster: true, clusterToken: "m-g1")
        #expect(configuration.text.contains("name: 'it''s'\n"))
        #expect(configuration.text.contains("initial-cluster-state: new\n"))
        #expect(configuration.text.contains("client-cert-auth: true"))
    }

    @Test("A configuration file follows its directory to another path, and gains the JSON gateway")
    func movedConfiguration() throws {
        let address = try #require(IPAddress("10.1.0.1"))
        func text(in directory: String) -> String {
            EtcdPlan.Configuration(
                name: "a", address: address, dataDirectory: "\(directory)/etcd",
                authorityFile: "\(directory)/ca.crt", certificateFile: "\(directory)/node.crt",
                keyFile: "\(directory)/node.key",
                initialCluster: InitialCluster(name: "a", address: .v4(0x0A01_0001)),
                isNewCluster: false, clusterToken: "t"
            ).text
        }
        let moved = EtcdPlan.configuration(text(in: "/var/lib/a"), movedTo: "/srv/it's")
        #expect(moved == text(in: "/srv/it's"))
        let released = text(in: "/a").replacing("enable-grpc-gateway: true\n", with: "")
        #expect(released != text(in: "/a"))
        #expect(EtcdPlan.configuration(released, movedTo: "/a") == text(in: "/a"))
    }

    private func admission(
        preference: RolePreference = .auto, limit: Int = 3, replaces: UInt64 = 0
    ) -> Admission {
        Admission(
            nonce: Array(repeating: 1, count: 16),
            joiner: HostIdentity(
                name: "b-2", node: node, ipv4: .v4(2), ipv6: .v6(0, 2), dnsName: "b.mesh"),
            joinerKey: StaticPublicKey(.zero), request: [1], preference: preference,
            serverLimit: limit,
            replaces: replaces, cluster: ClusterIdentity(generation: 1, caHash: .zero))
    }

    private func member(
        _ id: UInt64, _ name: String, at address: UInt32, started: Bool = true,
        learner: Bool = false
    ) -> DatastoreMember {
        DatastoreMember(
            id: id, name: name, ipv4: .v4(address), isStarted: started, isLearner: learner)
    }

    @Test("The admission step depends on the existing members")
    func admissionDependsOnMembers() {
        let founder = member(1, "a-1", at: 1)
        let third = member(3, "c-3", at: 3)
        let step = { (admission: Admission, members: [DatastoreMember]) in
            EtcdPlan.admissionStep(admission, members: members)
        }
        #expect(step(admission(), [founder]) == .addLearner)
        #expect(step(admission(preference: .agent), [founder]) == .grantAgent)
        #expect(step(admission(limit: 1), [founder]) == .grantAgent)
        #expect(step(admission(preference: .server, limit: 1), [founder]) == .postpone(.full))
        // While a learner is joining, add no second learner and do not settle for agent.
        let learner = member(3, "c-3", at: 3, learner: true)
        #expect(step(admission(), [founder, learner]) == .postpone(.anotherJoining))
        #expect(step(admission(limit: 2), [founder, learner]) == .postpone(.anotherJoining))
        // Left over from the joiner's earlier attempt.
        let left = member(2, "", at: 2, started: false, learner: true)
        #expect(step(admission(), [founder, left]) == .remove(2))
        // A started member with this name is removed only if the joiner confirms its ID.
        let own = member(2, "b-2", at: 2)
        #expect(step(admission(), [founder, own, third]) == .confirm(2))
        #expect(step(admission(replaces: 7), [founder, own, third]) == .confirm(2))
        #expect(step(admission(replaces: 2), [founder, own, third]) == .remove(2))
        // Another machine's address is never taken over.
        let other = member(4, "d-4", at: 2)
        #expect(step(admission(replaces: 4), [founder, other]) == .refuse(.addressInUse))
    }

    /// A reinstalled machine gets its slot back once its previous member has been down long enough.
    @Test("A joiner replaces an unreachable member only if that is its predecessor")
    func joinerReplacesUnreachableMember() {
        var admission = admission()
        admission.joiner.name = "b-222222"
        let former = member(9, "b-999999", at: 9)
        let members = [member(1, "a-111111", at: 1), former, member(3, "c-333333", at: 3)]
        func step(_ silence: [UInt64: Duration]) -> EtcdPlan.AdmissionStep {
            EtcdPlan.admissionStep(admission, members: members, silence: silence)
        }
        #expect(step([9: EtcdPlan.silenceLimit]) == .grantAgent, "a namesake")
        admission.predecessors = ["b-999999"]
        #expect(step([:]) == .grantAgent)
        #expect(step([9: .zero]) == .postpone(.anotherJoining))
        #expect(step([9: EtcdPlan.silenceLimit]) == .remove(9))
        // An unreachable member with another hostname is irrelevant.
        #expect(step([3: EtcdPlan.silenceLimit]) == .grantAgent)
        admission.preference = .agent
        #expect(step([9: EtcdPlan.silenceLimit]) == .grantAgent)
    }

    @Test("A member whose node is alive in the mesh is not replaced while its etcd restarts")
    func liveMemberIsNotReplaced() {
        var admission = admission()
        admission.joiner.name = "b-222222"
        admission.predecessors = ["b-999999"]
        admission.livePredecessors = ["b-999999"]
        let members = [member(1, "a-111111", at: 1), member(9, "b-999999", at: 9)]
        let step = EtcdPlan.admissionStep(admission, members: members, silence: [9: .seconds(600)])
        #expect(step == .postpone(.anotherJoining))
    }

    @Test("A wiped machine replaces its member also when it gets the same address")
    func wipedMachineAtItsOldAddress() {
        var admission = admission()
        admission.joiner.name = "b-222222"
        admission.predecessors = ["b-999999"]
        let members = [member(1, "a-111111", at: 1), member(9, "b-999999", at: 2)]
        let step = EtcdPlan.admissionStep(admission, members: members, silence: [9: .seconds(30)])
        #expect(step == .remove(9))
    }
}

@Suite("Join protocol encoding")
struct CodingTests {
    private let cluster = ClusterIdentity(
        generation: 3, caHash: Bytes32(word0: 1, word1: 2, word2: 3, word3: 4))
    private let nonce = Array(UInt8(0)..<16)

    @Test("Join messages round-trip, reject truncation and ignore trailing fields")
    func joinMessagesRoundTrip() throws {
        let request = JoinRequest(
            nonce: nonce, cluster: cluster, preference: .server, replaces: 77,
            signingRequest: [UInt8](repeating: 5, count: JoinMessage.requestLimit))
        let part = GrantPart(
            nonce: nonce, role: .agent, index: 2, count: 3,
            bytes: [UInt8](repeating: 6, count: JoinMessage.partSize))
        var messages: [JoinMessage] = [
            .request(request), .part(part), .confirm(nonce: nonce, memberID: .max),
            .leave(nonce: nonce), .left(nonce: nonce),
        ]
        for reason in PostponeReason.allCases { messages.append(.wait(nonce: nonce, reason)) }
        for reason in JoinRejectionReason.allCases {
            messages.append(.refusal(nonce: nonce, reason))
        }
        for message in messages {
            let bytes = message.encoded
            #expect(bytes.count <= JoinMessage.limit)
            #expect(try JoinMessage(decoding: bytes) == message)
            for count in bytes.indices {
                #expect(throws: DecodingFailure.self) {
                    try JoinMessage(decoding: Array(bytes[..<count]))
                }
            }
            // After a request, the first byte has flags, of which this sets only unknown ones.
            #expect(try JoinMessage(decoding: bytes + [8, 9]) == message, "a later field")
        }
    }

    @Test("A grant is split into parts within the size limits")
    func grantPartsFitSizeLimits() throws {
        let sealed: [UInt8] = (0..<2500).map { (index: Int) in UInt8(truncatingIfNeeded: index) }
        let parts = try #require(grantParts(sealed, nonce: nonce, role: .server))
        let sizes: [Int] = parts.map { $0.bytes.count }
        #expect(sizes == [1100, 1100, 300])
        let joined: [UInt8] = parts.flatMap { $0.bytes }
        #expect(joined == sealed)
        #expect(grantParts([], nonce: nonce, role: .server) == nil)
        let tooLarge = [UInt8](
            repeating: 0, count: JoinMessage.partSize * JoinMessage.partLimit + 1)
        #expect(grantParts(tooLarge, nonce: nonce, role: .server) == nil)
    }

    @Test("Facts round-trip and fit in a ledger value")
    func factsRoundTripWithinLedgerLimit() throws {
        let role = RoleFact(cluster: cluster, role: .server, isReady: true, name: "pi-1a2b3c")
        #expect(try RoleFact(decoding: role.encoded) == role)
        let name = String(repeating: "m", count: EtcdPlan.nameLimit)
        var members: [DatastoreMember] = []
        for index in 0..<40 {
            let address: IPAddress? = index == 0 ? nil : .v4(UInt32(index))
            members.append(
                DatastoreMember(
                    id: UInt64(index), name: name, ipv4: address,
                    isStarted: index.isMultiple(of: 2), isLearner: index.isMultiple(of: 3)))
        }
        let list = MemberListFact(cluster: cluster, members: members)
        #expect(list.members.count == MemberListFact.memberLimit)
        #expect(list.encoded.count <= 4096)
        #expect(try MemberListFact(decoding: list.encoded) == list)
    }

    @Test("Decoding random bytes never traps", .needsReleaseBuild)
    func randomBytesNeverTrap() {
        var random = SeededGenerator(seed: 5)
        for _ in 0..<20_000 {
            var bytes = random.bytes(Int(random.next() % 200))
            if bytes.count > 2 { bytes[0] = 1 }
            _ = try? JoinMessage(decoding: bytes)
            _ = try? RoleFact(decoding: bytes)
            _ = try? MemberListFact(decoding: bytes)
        }
    }
}
