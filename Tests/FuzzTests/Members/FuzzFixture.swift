import Bootstrap
import Cryptography
import Ledger
import Membership
import MeshBase
import MeshNode
import NetAddress
import PathDiscovery
import Simulator

/// A node that has the certificates of 16 members. Each input starts from a copy.
struct FuzzFixture {
    static let crowd = 16
    let node: Node
    let now: Now
    /// The peer whose tunnel carries all frames. The ledger checks an entry's author, not its
    /// sender.
    let carrier: StaticPublicKey
    let members: [NodeID]
    /// The ledgers of the 16 members, then that of a live peer whose advertised routes are
    /// accepted.
    let ledgers: [LedgerState]
    /// An unknown node, and an impostor whose certificate claims the same tunnel key.
    let latecomer: PathConfiguration
    let impostor: PathConfiguration

    /// Created once and only ever copied.
    nonisolated(unsafe) static let shared = FuzzFixture()

    private init() {
        var options = SimulationOptions(
            seed: 12, machines: 3, policy: BootstrapPolicy(voterLimit: 3))
        options.acceptedNetworks = [0: ["0.0.0.0/0", "::/0"].compactMap { IPPrefix($0) }]
        let world = Simulation(options: options)
        guard
            world.run(until: world.now + .seconds(60), isDone: { $0.outstandingProblems.isEmpty }),
            var node = world.node(of: 0), let carrier = node.forwarding.first?.key,
            let neighbour = world.node(of: 1)
        else { preconditionFailure("the world did not become well") }
        let now = world.clock(of: 0)
        var random = SeededGenerator(seed: 12)
        let token = node.configuration.token
        let everybody = (0..<FuzzFixture.crowd + 2).map { _ in
            NodeIdentity(
                signingSeed: SecretBytes(random.bytes32()),
                staticSecret: SecretBytes(random.bytes32()))
        }
        let identities = everybody.prefix(FuzzFixture.crowd)
        let contested = everybody[FuzzFixture.crowd].staticKey.publicKey
        latecomer = FuzzFixture.paths(of: everybody[FuzzFixture.crowd], claiming: contested, token)
        impostor = FuzzFixture.paths(
            of: everybody[FuzzFixture.crowd + 1], claiming: contested, token)
        members = identities.map(\.node)
        let crowd = identities.map { identity in
            let certificate = FuzzFixture.certificate(
                of: identity.node, tunnelKey: identity.staticKey.publicKey, token)
            var ledger = LedgerState(
                configuration: LedgerConfiguration(
                    meshID: token.meshID, signer: identity.signingKey
                ) { _ in identity.node }, restored: [], at: now.boot)
            let frames = MemberHistory.write(
                LedgerBucket.members, LedgerBucket.certificateKey, certificate.encode(),
                to: &ledger, at: now, &random)
            for frame in frames {
                var actions: [NodeAction] = []
                node.receive(.controlFrame(frame, from: carrier), at: now, into: &actions)
            }
            return ledger
        }
        let present = LedgerState(
            configuration: LedgerConfiguration(
                meshID: token.meshID, signer: neighbour.configuration.identity.signingKey
            ) { try? MembershipCertificate(decoding: $0).nodeID },
            restored: neighbour.records.ledger.encodedEntries.compactMap {
                try? LedgerEntry(decoding: $0)
            },
            at: now.boot)
        ledgers = crowd + [present]
        precondition(node.members.count == 2 + FuzzFixture.crowd, "the members are known")
        self.node = node
        self.now = now
        self.carrier = carrier
    }

    static func certificate(
        of node: NodeID, tunnelKey: StaticPublicKey, isRenewed: Bool = false, _ token: NetworkToken
    ) -> MembershipCertificate {
        guard let issuer = token.issuer(for: .member),
            let certificate = try? MembershipCertificate.issue(
                nodeID: node, staticKey: tunnelKey, roles: .member, serial: isRenewed ? 2 : 1,
                meshID: token.meshID, delegation: issuer.delegation, issuerKey: issuer.key)
        else { preconditionFailure("the token issues certificates") }
        return certificate
    }

    private static func paths(
        of identity: NodeIdentity, claiming tunnelKey: StaticPublicKey, _ token: NetworkToken
    ) -> PathConfiguration {
        PathConfiguration(
            meshID: token.meshID, discoverySecret: token.discoverySecret,
            admissionSecret: token.admissionSecret, signingKey: identity.signingKey,
            staticKey: identity.staticKey,
            credential: certificate(of: identity.node, tunnelKey: tunnelKey, token).encode(),
            suites: 1, capabilities: 0, bootNonce: 1
        ) { bytes in
            (try? MembershipCertificate(decoding: bytes)).map {
                PeerCredential(node: $0.nodeID, staticKey: $0.staticKey)
            }
        }
    }
}
