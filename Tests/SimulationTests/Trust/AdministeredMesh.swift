import AdminLog
import Cryptography
import Ledger
import Membership
import MeshBase
import MeshNode
import NetAddress
import PathDiscovery
import Simulator
import Testing

/// A simulated mesh with the operations of its admins and of a thief.
final class AdministeredMesh {
    let world: Simulation
    let token: NetworkToken
    /// The node IDs of the machines that started, by index.
    private(set) var ids: [NodeID] = []
    private var random = SeededGenerator(seed: 99)

    /// Returns once `machines` members are connected. `spare` more machines stay off.
    init(
        seed: UInt64, machines: Int, spare: Int = 0,
        change: (inout SimulationOptions) -> Void = { _ in }
    ) throws {
        var options = SimulationOptions(seed: seed, machines: machines + spare)
        options.startSpread = .seconds(1)
        for index in machines..<machines + spare {
            options.startDelays[index] = .seconds(1_000_000)
        }
        change(&options)
        world = Simulation(options: options)
        world.run(until: world.now + options.startSpread)
        token = try #require(world.node(of: 0)).configuration.token
        ids = try (0..<machines).map(id)
        try expect(within: 60, "the mesh forms") { try areConnected(0..<machines) }
    }

    var root: SigningKey { world.rootKey }

    func newKey() -> SigningKey { SigningKey(seed: newSecret()) }

    func newSecret() -> SecretBytes { SecretBytes(random.bytes32()) }

    func node(_ index: Int) throws -> Node { try #require(world.node(of: index)) }

    func id(_ index: Int) throws -> NodeID { try node(index).configuration.identity.node }

    // MARK: - Time

    func run(seconds: Int) { world.run(until: world.now + .seconds(seconds)) }

    /// Starts a machine that is off.
    func start(_ index: Int) {
        world.crash(index, downTime: .zero)
        world.run(until: world.now + .milliseconds(1))
    }

    func expect(
        within seconds: Int, _ text: String, sourceLocation: SourceLocation = #_sourceLocation,
        _ condition: () throws -> Bool
    ) throws {
        let holds = world.run(until: world.now + .seconds(seconds)) { _ in
            (try? condition()) == true
        }
        try #require(holds, "\(text)\n\(world.traceTail(30))", sourceLocation: sourceLocation)
    }

    // MARK: - Observations

    /// Whether these machines know exactly each other, with their records and wanted sessions.
    func areConnected(_ machines: some Collection<Int>) throws -> Bool {
        let all = Set(try machines.map(id))
        return try machines.allSatisfy { index in
            let node = try node(index)
            return Set(node.members.keys) == all.subtracting([try id(index)])
                && node.members.values.allSatisfy { $0.record != nil && $0.ipv4 != nil }
                && node.wantedSessions.allSatisfy { node.members[$0]?.isConnected == true }
        }
    }

    /// Whether any of these machines still has a trace of `other` that carries traffic or names.
    func knows(_ other: NodeID, on machines: some Collection<Int>) throws -> Bool {
        try machines.contains { index in
            let node = try node(index)
            return node.members[other] != nil || node.hostnames[other] != nil
                || node.ledgerEntries(bucket: nil).contains { $0.owner == other }
        }
    }

    func agree(_ machines: some Collection<Int>) throws -> Bool {
        Set(try machines.map { try node($0).adminLog.state.digest }).count == 1
    }

    func pending(on index: Int) throws -> [NodeID] { try node(index).trustReport.pending.map(\.id) }

    // MARK: - Commands

    /// Signs a command against the log of a machine and submits it there.
    @discardableResult
    func submit(
        on index: Int, key: SigningKey? = nil, _ build: (AdminSigner) throws -> AdminCommand
    ) throws -> [AdminEntry] {
        let command = try build(signer(on: index, key: key ?? root))
        let result = world.perform(on: index) { $0.trust.submit(command, &$0.context) }
        try #require(result?.rejected == [:])
        return command.entries
    }

    func signer(on index: Int, key: SigningKey) throws -> AdminSigner {
        AdminSigner(
            key: key, meshID: token.meshID, state: try node(index).adminLog.state,
            now: world.clock(of: index).wall)
    }

    @discardableResult
    func importEntries(_ entries: [AdminEntry], on index: Int) -> AdminImport? {
        world.perform(on: index) { $0.trust.merge(entries, &$0.context) }
    }

    /// Revokes a member, keeps all others except `dropped`, and rotates the discovery secret.
    func revoke(
        _ member: NodeID, on index: Int, key: SigningKey? = nil, dropping dropped: Set<NodeID> = []
    ) throws {
        let members = try node(index).trustReport.members.filter { !dropped.contains($0.id) }
        let credentials = Dictionary(uniqueKeysWithValues: members.map { ($0.id, $0.credential) })
        try submit(on: index, key: key) {
            try $0.revoke([member: .token], keeping: credentials, secret: newSecret())
        }
    }

    /// Transfers ownership and keeps everything that the machine knows.
    @discardableResult
    func transfer(from previous: SigningKey?, to owner: SigningKey, on index: Int) throws
        -> [AdminEntry]
    {
        let objects = try node(index).trustReport.ownerObjects
        return try submit(on: index, key: owner) {
            try $0.takeOwnership(from: previous, keeping: objects, appointing: [], secret: nil)
        }
    }

    /// Writes the ledger entry that released versions use to revoke a member.
    @discardableResult
    func withdraw(_ member: NodeID, on index: Int) throws -> LedgerDropReason? {
        var list = RevocationList()
        list.revoke(member, throughSerial: .max)
        let entry = LedgerEntry.policy(
            key: "withdrawn-\(member.short)", value: list.encode(), meshID: token.meshID,
            rootKey: root)
        return try #require(world.perform(on: index) { [$0.records.adopt(entry, &$0.context)] })[0]
    }

    // MARK: - Made-up identities

    /// Returns an issuer whose delegation `key` signs. An invitation's issuer signs its own.
    func issuer(_ issuer: SigningKey, signedBy key: SigningKey, roles: MembershipRoles = .member)
        -> TokenIssuer
    {
        let delegation = IssuerDelegation.issue(
            issuer: issuer.publicKey, roles: roles, epoch: 0, meshID: token.meshID, rootKey: key)
        return TokenIssuer(delegation: delegation, key: issuer)
    }

    /// Sends a hello to a machine, by default from a new identity that the token certifies.
    ///
    /// - Returns: whether the machine sent anything to the hello's source.
    @discardableResult
    func greet(
        _ index: Int, as key: SigningKey? = nil, issuer: TokenIssuer? = nil,
        roles: MembershipRoles = .member, host: UInt32 = 1
    ) throws -> Bool {
        let key = key ?? newKey()
        let issuer = try #require(issuer ?? token.issuer(for: .member, of: key))
        let staticKey = StaticPrivateKey(key.seed)
        let certificate = try MembershipCertificate.issue(
            nodeID: key.publicKey, staticKey: staticKey.publicKey, roles: roles, serial: 1,
            meshID: token.meshID, delegation: issuer.delegation, issuerKey: issuer.key)
        var paths = PathFinder(
            configuration: PathConfiguration(
                meshID: token.meshID, discoverySecret: token.discoverySecret,
                admissionSecret: token.admissionSecret, signingKey: key, staticKey: staticKey,
                credential: certificate.encode(), suites: 1, capabilities: 0, bootNonce: 5,
                verifyCredential: { _ in nil }))
        let source = SocketAddress(ip: .v4(0xC0A8_0900 + host), port: 41_641)
        var sends: [PathAction] = []
        paths.addCandidate(source, source: .configured, at: world.now)
        withCoreContext(at: world.now, random: &random, into: &sends) { paths.timeout(&$0) }
        guard case .send(let hello, _)? = sends.first else { throw NoHello() }
        try #require(world.node(of: index) != nil)
        return world.inject(.datagram(hello, from: source), into: index).contains {
            if case .send(_, source) = $0 { true } else { false }
        }
    }

    private struct NoHello: Error {}
}
