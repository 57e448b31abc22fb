import AccessFixtures
import AccessPolicy
import MeshBase
import NetAddress
import Testing

@Suite("Encoding of policies")
struct PolicyCodingTests {
    private func node(_ number: Int) -> NodeID {
        NodeID(Bytes32(word0: UInt64(number), word1: 1, word2: 2, word3: 3))
    }

    @Test("The layout is stable")
    func layout() throws {
        let policy = ResolvedPolicy(
            groups: ["a": [node(9)]],
            networks: ["n": PolicyNetwork(ranges: ExampleSite.prefixes("10.7.0.0/16"), via: [])],
            rules: [
                AccessRule(
                    from: [.group("a")], to: [.network("n"), .internet],
                    allow: [.tcp(22...23), .ping], line: 5)
            ], exits: [.machine(node(9))])
        let fields = [
            "01", "0002 0161 016e", "0001", node(9).description, "0001 0000 0001 0000",
            "0001 0001 0001 040a070000 10 0000", "0000",
            "0001 0001 020000 0002 050001 06 0002 0300160017 02 00000005", "0000 0000 0001 030000",
        ]
        #expect(try policy.encoded().hex == fields.joined().filter { $0 != " " })
    }

    @Test("A policy with 1,000 rules and 500 machines takes less than 50 KB")
    func largePolicySize() throws {
        var policy = ResolvedPolicy()
        for number in 0..<500 {
            policy.groups["group-\(number % 50)", default: []].insert(node(number))
        }
        policy.rules = (0..<1_000).map { number in
            ExampleSite.rule(
                .group("group-\(number % 50)"), [.machine(node(number / 2))],
                "tcp/\(number + 1) udp/53 ping")
        }
        let bytes = try policy.encoded()
        #expect(bytes.count < 50_000)
        #expect(try ResolvedPolicy(decoding: bytes) == policy)
    }

    @Test("A policy beyond a limit is not encoded, and the last allowed rule works")
    func limits() throws {
        let rule = ExampleSite.rule(.everyone, [], "ping")
        var policy = ResolvedPolicy(rules: Array(repeating: rule, count: PolicyLimits.rules))
        policy.rules[PolicyLimits.rules - 1].to = [.internet]
        let evaluator = AccessEvaluator(content: try policy.encoded())
        let machine = evaluator.machine(node(1), invitedGroups: [])
        #expect(evaluator.explain(from: machine, to: .internet, .ping) == .rule(3_999))
        #expect(evaluator.explain(from: machine, to: machine, .udp(53...53)) == .meshDNS)
        policy.rules.append(rule)
        #expect(throws: PolicyProblem.tooManyRules) { try policy.encoded() }

        policy.rules = [AccessRule(from: [], to: [], allow: Array(repeating: .ping, count: 16_385))]
        #expect(throws: PolicyProblem.tooManyServices) { try policy.encoded() }
        let ranges = (0...1_024).map { IPPrefix(host: .v4($0)) }
        policy = ResolvedPolicy(networks: ["n": PolicyNetwork(ranges: ranges, via: [])])
        #expect(throws: PolicyProblem.tooManyRanges) { try policy.encoded() }
        policy = ResolvedPolicy(groups: ["all": Set((0..<8_000).map(node))])
        #expect(throws: PolicyProblem.tooLarge) { try policy.encoded() }
        policy = ResolvedPolicy(exits: Array(repeating: .everyone, count: 65_536))
        #expect(throws: PolicyProblem.tooLarge) { try policy.encoded() }
        for name in ["", "a b", "\u{1B}[2J", String(repeating: "n", count: 300)] {
            #expect(throws: PolicyProblem.invalidName) {
                try ResolvedPolicy(exits: [.group(name)]).encoded()
            }
        }
    }

    @Test("Content that cannot be decoded denies everything except mesh DNS")
    func failsClosed() throws {
        let bytes = try ExampleSite.policy.encoded()
        #expect(AccessEvaluator(content: bytes).policy == ExampleSite.policy)
        let broken = bytes.indices.map { Array(bytes.prefix($0)) }
        let changed: [[UInt8]] = [bytes + [0], [2] + Array(bytes.dropFirst())]
        for content in broken + changed {
            let evaluator = AccessEvaluator(content: content)
            let (alpha, beta) = (
                evaluator.machine(Host.alpha.id, invitedGroups: []),
                evaluator.machine(Host.beta.id, invitedGroups: [])
            )
            #expect(evaluator.failure != nil)
            #expect(!evaluator.allowsAny(from: alpha, to: beta))
            #expect(evaluator.explain(from: alpha, to: beta, .udp(53...53)) == .meshDNS)
        }
    }

    @Test("Services are parsed and printed")
    func services() {
        for text in ["all", "ping", "icmp", "tcp", "udp", "tcp/22", "udp/1-65535", "ip/47"] {
            #expect(AccessService(text)?.description == text)
        }
        for text in [
            "", "/", "tcp/", "tcp/0", "tcp/65536", "tcp/9-8", "tcp/+1", "tcp/1-", "tcp/1-2-3",
            "tcp/1/2", "ping/1", "ip", "ip/256", "22",
        ] {
            #expect(AccessService(text) == nil, "\(text)")
        }
    }
}
