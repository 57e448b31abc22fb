import Bootstrap
import MeshBase
import Testing

@Suite("Bootstrap policy")
struct PolicyTests {
    @Test(
        "The quorum is a majority of voters plus disk losses",
        arguments: [
            (1, 0, 1), (2, 0, 2), (2, 1, 2), (3, 0, 2), (3, 1, 3), (3, 2, 3), (4, 1, 3), (4, 2, 4),
            (5, 1, 4), (7, 1, 5), (7, 3, 6), (64, 1, 33), (64, 63, 64),
        ])
    func quorum(voters: Int, losses: Int, expected: Int) {
        let policy = BootstrapPolicy(voterLimit: voters, diskLosses: losses, servers: 1)
        #expect(policy.quorum == expected)
        #expect(policy.problems.isEmpty)
    }

    @Test("The quorum is the smallest size at which any two quorums intersect")
    func quorumIsMinimalIntersectingSize() {
        for voters in 1...64 {
            for losses in 0...64 {
                let policy = BootstrapPolicy(voterLimit: voters, diskLosses: losses, servers: 1)
                #expect(2 * policy.quorum > voters + losses)
                #expect(2 * (policy.quorum - 1) <= voters + losses)
                #expect(policy.problems.isEmpty == (policy.quorum <= voters))
            }
        }
    }

    @Test("Default disk losses and servers depend on the number of voters")
    func defaults() {
        #expect(BootstrapPolicy(voterLimit: 1).diskLosses == 0)
        #expect(BootstrapPolicy(voterLimit: 2).diskLosses == 1)
        #expect(BootstrapPolicy(voterLimit: 2).servers == 1)
        #expect(BootstrapPolicy(voterLimit: 3).servers == 3)
        #expect(BootstrapPolicy(voterLimit: 5).takeover == .manual)
    }

    @Test("Validation reports all errors at once")
    func validationReportsAllErrors() {
        let policy = BootstrapPolicy(
            mode: .single, voterLimit: 3, diskLosses: 3, servers: 2, takeover: .minutes(0))
        #expect(
            policy.problems.map(\.option) == [
                "--nodes", "--disk-losses", "--servers", "--takeover",
            ])
        #expect(BootstrapPolicy(voterLimit: 0).problems.first?.option == "--nodes")
        #expect(BootstrapPolicy(voterLimit: 65).problems.first?.option == "--nodes")
        #expect(BootstrapPolicy(voterLimit: 3, servers: 5).problems.first?.option == "--servers")
    }

    @Test("The token alone cannot bootstrap with one voter, unless that node is designated")
    func tokenAloneIsNotEnoughForOneVoter() {
        #expect(!BootstrapPolicy(voterLimit: 1).foundsFromTokenAlone)
        #expect(!BootstrapPolicy(mode: .single, voterLimit: 1).foundsFromTokenAlone)
        #expect(!BootstrapPolicy(mode: .external, voterLimit: 3).foundsFromTokenAlone)
        #expect(BootstrapPolicy(mode: .designated(nodeID(1)), voterLimit: 1).foundsFromTokenAlone)
        #expect(BootstrapPolicy(voterLimit: 2).foundsFromTokenAlone)
    }

    static let samples = [
        BootstrapPolicy(voterLimit: 3),
        BootstrapPolicy(mode: .voters, voterLimit: 5, diskLosses: 2, takeover: .minutes(30)),
        BootstrapPolicy(mode: .designated(nodeID(4)), voterLimit: 1),
        BootstrapPolicy(mode: .single, voterLimit: 1),
        BootstrapPolicy(mode: .external, voterLimit: 64, diskLosses: 63, servers: 5),
    ]

    @Test("A policy round-trips and rejects truncated or trailing bytes", arguments: samples)
    func policyRoundTrips(_ policy: BootstrapPolicy) throws {
        let bytes = policy.encoded
        #expect(try BootstrapPolicy(decoding: bytes) == policy)
        for count in 0..<bytes.count {
            #expect(throws: DecodingFailure.self) {
                try BootstrapPolicy(decoding: Array(bytes.prefix(count)))
            }
        }
        #expect(throws: DecodingFailure.self) { try BootstrapPolicy(decoding: bytes + [0]) }
    }

    @Test("The policy hash covers every field")
    func everyFieldIsInTheHash() {
        let hashes = Set(Self.samples.map(\.hash))
        #expect(hashes.count == Self.samples.count)
        let base = BootstrapPolicy(voterLimit: 5)
        var other = base
        other.diskLosses = 2
        #expect(base.hash != other.hash)
        other = base
        other.servers = 1
        #expect(base.hash != other.hash)
        other = base
        other.takeover = .minutes(1)
        #expect(base.hash != other.hash)
    }

    @Test("A policy whose quorum exceeds its voters fails to decode")
    func rejectsQuorumAboveVoterCount() throws {
        var bytes = BootstrapPolicy(voterLimit: 3).encoded
        bytes[5] = 3
        #expect(throws: DecodingFailure.field("genesis policy")) {
            try BootstrapPolicy(decoding: bytes)
        }
    }
}
