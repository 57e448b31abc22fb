import MeshBase
import Testing

@Suite("The rules in a finding's declaration")
struct FindingRuleTests {
    private static let levels: [Diagnostic.Level] = [
        .good, .detail, .note, .starting, .waiting, .problem, .outage,
    ]
    private let cause = FindingCode("cause", .node, .problem)

    private func codes(_ findings: Diagnostic...) -> [String] {
        findings.reported(DiscardGuard()).map(\.code)
    }

    @Test("A finding is hidden only by one that is at least as severe", arguments: levels, levels)
    func explanation(own: Diagnostic.Level, other: Diagnostic.Level) {
        let effect = FindingCode("effect", .paths, .problem, explainedBy: [cause])
        let expected = other >= own ? ["cause"] : ["cause", "effect"]
        #expect(codes(Diagnostic(cause, other), Diagnostic(effect, own)) == expected)
    }

    @Test("A condition is reported, and explains others, only once it has lasted")
    func threshold() {
        let slow = FindingCode("slow", .node, .problem, after: Diagnostic.Streak(.seconds(25)))
        let works = Diagnostic(FindingCode("works", .node, .good, vouchesForSection: true))
        #expect(codes(Diagnostic(slow).lasting(.seconds(24)), works) == ["works"])
        #expect(codes(Diagnostic(slow).lasting(.seconds(25)), works) == ["slow"])
        #expect(codes(Diagnostic(cause).listed(under: .pods), works) == ["cause", "works"])
    }

    @Test("A start that misses its deadline is a problem, with its last error and without a wait")
    func deadline() throws {
        let start = Diagnostic(
            FindingCode("start", .node, .starting, deadline: .seconds(600)), "t", cause: "no disk",
            remedy: Remedy(.wait(.seconds(1), because: "r")))
        #expect(Verdict([start.lasting(.seconds(599))].reported(DiscardGuard())) == .starting)
        let late = try #require([start.lasting(.seconds(600))].reported(DiscardGuard()).first)
        #expect(late.level == .problem && late.text.contains("no disk"))
        #expect(late.fix?.hasPrefix("run `edgevpn-swift logs`") == true)
    }

    @Test(
        "Advice that gives up servers is withheld while one may be booting",
        arguments: [
            Remedy.Command.clusterReset(evenIfReady: true), .clusterRebuild(backup: nil),
            .clusterRestore(without: [Remedy.Machine(nil, name: "b")]),
        ])
    func discarding(command: Remedy.Command) {
        let safe = Remedy(.manual("start b"))
        let finding = Diagnostic(cause, remedy: safe.or(.run(command, on: .thisMachine)))
        var discardGuard = DiscardGuard()
        #expect([finding].reported(discardGuard) == [finding])
        discardGuard.isServerBooting = true
        #expect([finding].reported(discardGuard).map(\.remedy) == [safe])
    }

    @Test("The only server is not advised to copy its data from the others")
    func onlyServer() {
        var discardGuard = DiscardGuard()
        discardGuard.isOnlyServer = true
        #expect(discardGuard.filter(Remedy(.run(.clusterRejoin, on: .thisMachine))).steps.isEmpty)
    }
}
