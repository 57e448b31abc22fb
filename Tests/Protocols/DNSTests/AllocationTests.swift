import CAllocationCounter
import DNS
import MeshBase
import NetAddress
import Prerequisites
import Testing

/// Counts heap allocations per query, which dominate the cost on the DNS server's thread.
@Suite("Resolver allocations")
struct AllocationTests {
    /// A cache hit takes three allocations, including the query name and the response. A zone
    /// answer takes six, because its records are assembled. Debug builds take many more.
    @Test(
        "A cache hit or zone answer stays within its allocation budget",
        .needsReleaseBuild,
        arguments: [
            ("www.example.com", optimised: 3, plain: 32),
            ("node-1.mesh.internal", optimised: 6, plain: 52),
        ])
    func cacheHitAllocationBudget(_ name: String, optimised: Int, plain: Int) throws {
        #if DEBUG
            let bound = plain
        #else
            let bound = optimised
        #endif
        try #require(allocation_count_works() == 1, "run this test without a sanitizer")
        var bench = try ResolverHarness()
        var message = DNSMessage(id: 1, flags: .recursionDesired)
        message.questions = [DNSQuestion(try #require(DNSName(name)), .a)]
        message.edns = EDNS()
        let query = message.encoded()
        bench.send(query)
        if name.hasSuffix(".com") {
            let asked = try bench.takeUpstreamQuery()
            var reply = DNSMessage(
                id: asked.message.id, flags: [.response, .recursionDesired, .recursionAvailable])
            reply.questions = asked.message.questions
            reply.answers = [
                ResourceRecord(
                    asked.message.questions[0].name, .address(.v4(0xC633_6401)), ttl: 3_600)
            ]
            withCoreContext(at: bench.now, random: &bench.random, into: &bench.actions) {
                bench.resolver.receive(
                    reply: reply.encoded(), exchange: asked.exchange, from: asked.upstream, &$0)
            }
        }
        bench.actions.removeAll(keepingCapacity: true)
        let rounds = 1_000
        let before = allocation_count()
        for _ in 0..<rounds {
            bench.send(query)
            bench.actions.removeAll(keepingCapacity: true)
        }
        let each = Int(allocation_count() - before) / rounds
        print("measured: \(each) allocations for a query of \(name)")
        #expect(each <= bound)
        let hits = bench.resolver.counters
        #expect(hits.cacheHits + hits.ownAnswers >= UInt64(rounds))
    }
}
