import AdminLog
import Bootstrap
import Cryptography
import MeshBase
import MeshNode
import NetAddress
import Simulator
import Testing

/// A mesh whose first machines have the token. The others start when a test invites them.
final class InvitedMesh {
    let world: Simulation
    let token: NetworkToken
    private var random: SeededGenerator

    init(
        seed: UInt64 = 1, members: Int, invited: Int, policy: BootstrapPolicy? = nil,
        configure: (inout SimulationOptions) -> Void = { _ in }
    ) throws {
        var options = SimulationOptions(seed: seed, machines: members + invited, policy: policy)
        options.growth = invited
        options.usesLocalDiscovery = false
        for index in members..<options.machines { options.startDelays[index] = .seconds(86_400) }
        configure(&options)
        world = Simulation(options: options)
        random = SeededGenerator(seed: seed)
        world.run(until: world.now + .seconds(15))
        token = try #require(world.node(of: 0)).configuration.token
    }

    func node(_ index: Int) throws -> Node { try #require(world.node(of: index)) }

    func id(_ index: Int) throws -> NodeID { try node(index).configuration.identity.node }

    func newKey() -> SigningKey { SigningKey(seed: SecretBytes(random.bytes32())) }

    func run(_ seconds: Int) { world.run(until: world.now + .seconds(seconds)) }

    /// Signs a command, by default with the root key, and submits it on one machine.
    func submit(
        on index: Int = 0, key: SigningKey? = nil, _ build: (AdminSigner) throws -> AdminCommand
    ) throws {
        let command = try build(
            AdminSigner(
                key: key ?? world.rootKey, meshID: token.meshID,
                state: try node(index).adminLog.state, now: world.clock(of: index).wall))
        let result = world.perform(on: index) { $0.trust.submit(command, &$0.context) }
        try #require(result?.rejected == [:])
    }

    func invite(
        uses: Int = 1, lifetime: Duration? = nil, sponsors: [Int] = [0], key: SigningKey? = nil
    ) throws -> NetworkToken {
        let (issuer, ids) = (newKey(), Set(try sponsors.map(id)))
        try submit(key: key) {
            try $0.invite(issuer: issuer.publicKey, uses: uses, lifetime: lifetime, sponsors: ids)
        }
        run(1)
        return token.invitation(issuerKey: issuer, owner: try node(0).adminLog.state.owner)
    }

    /// Starts machines with an invitation. Without `peers`, they contact machine 0.
    func start(_ machines: some Sequence<Int>, with invitation: NetworkToken, peers: [Int] = []) {
        for index in machines { world.start(index, with: invitation) }
        run(0)
        guard !peers.isEmpty else { return }
        for index in machines { world.inject(.candidates(peers.map(address)), into: index) }
    }

    func address(_ index: Int) -> SocketAddress {
        SocketAddress(ip: .v4(0xC0A8_0001 + UInt32(index)), port: 41_641)
    }

    /// Whether each of the two machines routes packets to the other over a session.
    func exchangePackets(_ first: Int, _ second: Int) -> Bool {
        routes(first, to: second) && routes(second, to: first)
    }

    func routes(_ index: Int, to other: Int) -> Bool {
        let key = world.node(of: other)?.configuration.identity.staticKey.publicKey
        return world.node(of: index)?.forwarding.contains {
            $0.key == key && $0.sending != nil && !$0.prefixes.isEmpty
        } ?? false
    }

    func warning(_ index: Int) -> String { world.node(of: index)?.findings.warnings.first ?? "" }

    /// Returns the uses that are left according to one machine.
    func remainingUses(of invitation: NetworkToken, on index: Int = 0) throws -> Int {
        let state = try node(index).adminLog.state
        let issuer = try #require(invitation.invitationIssuer)
        return state.remainingUses(of: try #require(state.invitation(issuer: issuer)))
    }

    /// The credentials of the members that a machine knows, itself included.
    func credentials(on index: Int = 0) throws -> [NodeID: Credential] {
        Dictionary(try node(index).trustReport.members.map { ($0.id, $0.credential) }) { $1 }
    }
}
