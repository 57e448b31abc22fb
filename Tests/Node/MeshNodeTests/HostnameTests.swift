import Cryptography
import Membership
import MeshBase
import MeshNode
import Testing

@Suite("Hostname conflicts")
struct HostnameTests {
    private struct Machine {
        let node: Node
        /// Its signed ledger entries, as every member stores them.
        let entries: [[UInt8]]
    }

    private let token: NetworkToken
    /// Sorted by node ID.
    private let identities: [NodeIdentity]
    private let now = Now(
        boot: BootInstant(nanoseconds: 1_000_000_000), wall: WallTime(seconds: 1_790_000_000))

    init() throws {
        var random = SeededGenerator(seed: 5)
        token = try NetworkToken.make(TokenRequest(), random: &random).token
        identities = (0..<16).map { _ in
            NodeIdentity(
                signingSeed: SecretBytes(copying: random.bytes(32)),
                staticSecret: SecretBytes(copying: random.bytes(32)))
        }.sorted { $0.node < $1.node }
    }

    private func start(
        _ identity: NodeIdentity, named hostname: String, knowing entries: [[UInt8]] = []
    ) throws -> Machine {
        let issuer = try #require(token.issuer(for: .member, of: identity.signingKey))
        let certificate = try MembershipCertificate.issue(
            nodeID: identity.node, staticKey: identity.staticKey.publicKey, roles: .member,
            serial: 1, meshID: token.meshID, delegation: issuer.delegation, issuerKey: issuer.key)
        var restored = RestoredState()
        restored.ledgerEntries = entries
        var actions: [NodeAction] = []
        let node = Node(
            configuration: NodeParameters(
                token: token, identity: identity, certificate: certificate, hostname: hostname,
                listenPort: 1),
            restored: restored, seed: .zero, at: now, into: &actions)
        return Machine(
            node: node,
            entries: actions.compactMap {
                if case .persist(.ledgerEntry(let bytes)) = $0 { bytes } else { nil }
            })
    }

    @Test("Machines with a duplicate hostname get a prefix of their ID appended")
    func duplicates() throws {
        let long = String(repeating: "y", count: 63)
        for (name, kept) in [("web", "web"), (long, String(long.prefix(56)))] {
            let others = try identities[1...2].map { try start($0, named: name).entries }
            let observer = try start(identities[0], named: name, knowing: others.flatMap(\.self))
            let names = observer.node.hostnames
            #expect(names[identities[0].node] == name)
            for identity in identities[1...2] {
                let digits = identity.node.description.prefix(6)
                #expect(names[identity.node] == "\(kept)-\(digits)")
            }
        }
    }

    @Test("A machine gets a unique name even if all its ID-based names are taken")
    func everyNameTaken() throws {
        let victim = try #require(identities.last)
        let digits = victim.node.description
        let claimed = ["x"] + stride(from: 6, through: 60, by: 6).map { "x-\(digits.prefix($0))" }
        var entries = try start(victim, named: "x").entries
        for (identity, name) in zip(identities.dropFirst(), claimed) {
            entries += try start(identity, named: name).entries
        }
        let observer = try start(identities[0], named: "observer", knowing: entries)
        let names = observer.node.hostnames
        #expect(names.count == claimed.count + 2)
        #expect(Set(names.values).count == names.count)
        let name = try #require(names[victim.node])
        #expect(MachineRecord.isValidHostname(name), "\(name)")
    }
}
