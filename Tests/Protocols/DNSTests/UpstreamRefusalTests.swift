import DNS
import Testing

@Suite("An upstream that returns REFUSED") struct UpstreamRefusalTests {
    /// Answers one query with each code, and returns what the resolver reports about the upstream.
    private func refusals(after codes: [ResponseCode]) throws -> UpstreamRefusals? {
        var bench = try ResolverHarness()
        for (index, code) in codes.enumerated() {
            try bench.query("host\(index).example")
            let query = try bench.takeUpstreamQuery()
            bench.answer(query, try query.failure(code))
        }
        return bench.resolver.refusals[ResolverHarness.first]
    }

    @Test(
        "SERVFAIL, NXDOMAIN and occasional refusals are not reported",
        arguments: [
            [ResponseCode.serverFailure, .serverFailure, .serverFailure],
            [.nameError, .nameError, .nameError], [.refused, .refused],
            [.refused, .refused, .refused, .nameError, .refused],
        ])
    func otherReplies(codes: [ResponseCode]) throws {
        #expect(try refusals(after: codes) == nil)
    }

    @Test("An upstream that has refused every query needs no further query")
    func refusedFromTheStart() throws {
        let refusals = try #require(try refusals(after: [.refused, .refused, .refused]))
        let coversAll = refusals.coverAllQueries { _ in .noError }
        #expect(coversAll)
    }

    @Test(
        "After a series of refusals, the last accepted question decides",
        arguments: [ResponseCode.refused, .noError, .nameError, .serverFailure])
    func lastAcceptedQuestion(code: ResponseCode) throws {
        let refusals = try #require(try refusals(after: [.noError, .refused, .refused, .refused]))
        var names: [DNSName?] = []
        let coversAll = refusals.coverAllQueries {
            names.append($0.name)
            return code
        }
        #expect(coversAll == (code == .refused))
        #expect(names == [DNSName("host0.example")])
    }
}
