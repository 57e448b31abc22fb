import ClusterModel
import Cryptography
import MeshBase
import NetAddress
import Testing

/// Three servers, an agent (3), a machine that is off (4), and malicious mesh members.
@Suite("Malicious mesh members")
struct LyingMemberTests {
    private func cluster() throws -> SimulatedMesh {
        var mesh = SimulatedMesh(roles: [.auto, .auto, .auto, .agent, .agent])
        mesh.crash(4)
        mesh.foundByNode0()
        try #require(mesh.run(for: .seconds(600)) { $0.isComplete(servers: 3, agents: 1) })
        return mesh
    }

    /// - Parameter digits: the prefix of its ID; 0 sorts before all machines.
    private func addMaliciousPeer(
        to mesh: inout SimulatedMesh, digits: UInt64 = 0, hostname: String = "liar",
        mayServe: Bool = true
    ) -> NodeID {
        let number = UInt64(mesh.maliciousPeers.count)
        let id = NodeID(Bytes32(word0: digits, word1: 0, word2: 7, word3: number))
        mesh.maliciousPeers.append(
            ClusterPeer(
                id: id, staticKey: mesh.key(99), ipv4: .v4(0x0A01_0900 + UInt32(number)),
                ipv6: .v6(1, number), hostname: hostname, isAlive: true, mayServe: mayServe))
        for index in mesh.nodes.indices { mesh.reportMembership(index) }
        return id
    }

    private func say(_ message: JoinMessage, as liar: NodeID, in mesh: inout SimulatedMesh) {
        mesh.apply(0) { $0.receive(message.encoded, from: liar, &$1) }
    }

    private func publish(
        _ key: String, _ value: [UInt8], as liar: NodeID, to index: Int,
        in mesh: inout SimulatedMesh
    ) {
        mesh.apply(index) {
            $0.factChanged(owner: liar, key: key, value: value, &$1)
        }
    }

    private func identity(of mesh: SimulatedMesh) -> ClusterIdentity {
        ClusterIdentity(generation: 1, caHash: mesh.bootstrapReady ?? .zero)
    }

    private func count(in mesh: SimulatedMesh, _ isCounted: (HostCommand) -> Bool) -> Int {
        mesh.history.count { $0.node == 0 && isCounted($0.command) }
    }

    private let nonce = [UInt8](repeating: 1, count: JoinMessage.nonceCount)

    @Test(
        "A node that spoofs a member's name can neither remove nor replace it", arguments: [1, 3])
    func spoofedNameCannotEvictMember(victim: Int) throws {
        var mesh = try cluster()
        let liar = addMaliciousPeer(
            to: &mesh, digits: mesh.node(victim).bytes.prefix64, hostname: "n\(victim)")
        mesh.history = []
        let request = JoinRequest(
            nonce: nonce, cluster: identity(of: mesh), preference: .auto, replaces: 0,
            signingRequest: [1])
        say(.leave(nonce: nonce), as: liar, in: &mesh)
        say(.request(request), as: liar, in: &mesh)
        mesh.run(for: .seconds(60)) { _ in false }
        #expect(count(in: mesh) { !$0.isProbe } == 0)
        #expect(mesh.isComplete(servers: 3, agents: 1))
    }

    @Test("A server can leave although another node spoofs its name")
    func serverLeavesDespiteSpoofedName() throws {
        var mesh = try cluster()
        _ = addMaliciousPeer(to: &mesh, digits: mesh.node(1).bytes.prefix64, hostname: "n1")
        mesh.apply(1) { try? $0.leave(&$1) }
        #expect(mesh.run(for: .seconds(120)) { $0.store.members.count == 2 })
    }

    @Test(
        "A self-declared server that no trusted member lists is ignored", arguments: [false, true])
    func ignoresUnlistedServer(hasDigitsOfAServer: Bool) throws {
        var mesh = try cluster()
        let digits = hasDigitsOfAServer ? mesh.node(1).bytes.prefix64 : 0
        let liar = addMaliciousPeer(to: &mesh, digits: digits)
        mesh.restart(4)
        let role = RoleFact(cluster: identity(of: mesh), role: .server, isReady: true, name: "liar")
        let itself = DatastoreMember(
            id: 1, name: "liar-" + liar.description.prefix(6), ipv4: .v4(0x0A01_0900),
            isStarted: true, isLearner: false)
        let list = MemberListFact(cluster: identity(of: mesh), members: [itself])
        for index in [0, 3, 4] {
            publish(ClusterFactKey.role, role.encoded, as: liar, to: index, in: &mesh)
            publish(ClusterFactKey.members, list.encoded, as: liar, to: index, in: &mesh)
            #expect(mesh.nodes[index].coordinator.readyServers == (0..<3).map(mesh.node))
            #expect(mesh.view(index).members.count == 3)
        }
    }

    /// The founder was revoked, and its ledger entries were deleted.
    @Test("Without the founder's member list, only nodes allowed to be servers are trusted")
    func trustsEligibleServersWithoutFounderList() throws {
        var mesh = try cluster()
        let liar = addMaliciousPeer(to: &mesh, mayServe: false)
        mesh.facts[0] = nil
        mesh.crash(0, withProcess: true)
        mesh.restart(4)
        let role = RoleFact(cluster: identity(of: mesh), role: .server, isReady: true, name: "liar")
        publish(ClusterFactKey.role, role.encoded, as: liar, to: 4, in: &mesh)
        #expect(mesh.nodes[4].coordinator.readyServers == [1, 2].map(mesh.node))
    }

    @Test("A flood of leave requests does not block probes or joins")
    func leaveFloodDoesNotBlockJoins() throws {
        var mesh = try cluster()
        let maliciousPeers = (1...2).map { addMaliciousPeer(to: &mesh, digits: $0 << 40) }
        for index in [1, 2] { mesh.crash(index) }
        mesh.history = []
        for step in 0..<12_000 {
            if step == 6_000 { mesh.restart(4) }
            for liar in maliciousPeers { say(.leave(nonce: nonce), as: liar, in: &mesh) }
            mesh.run(for: .milliseconds(10)) { _ in false }
        }
        #expect(count(in: mesh) { if case .expel = $0 { true } else { false } } <= 64 + 24)
        #expect(count(in: mesh) { $0.isProbe } >= 9)
        #expect(mesh.store.agents.count == 2)
    }

    @Test("Conflict alarms are rate-limited")
    func conflictAlarmsAreRateLimited() throws {
        var mesh = try cluster()
        let liar = addMaliciousPeer(to: &mesh)
        for number: UInt64 in 1...1_000 {
            let authority = Bytes32(word0: number, word1: 0, word2: 0, word3: 0)
            publish(ClusterFactKey.conflict, authority.bytes, as: liar, to: 0, in: &mesh)
        }
        #expect(mesh.alarms.count == 16)
    }
}
