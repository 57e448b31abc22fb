import MeshBase
import MeshNode
import NetAddress
import Testing

@Suite("Exit nodes")
struct ExitTests {
    @Test(
        "Subtracting a prefix yields the fewest prefixes that cover the rest",
        arguments: [
            ("10.0.0.0/8", "10.64.0.0/10", ["10.0.0.0/10", "10.128.0.0/9"]),
            ("10.0.0.0/8", "10.0.0.0/8", []), ("10.1.0.0/16", "10.0.0.0/8", []),
            ("10.0.0.0/8", "11.0.0.0/8", ["10.0.0.0/8"]),
            ("::/0", "c000::/2", ["::/1", "8000::/2"]),
            ("fd00::/64", "fd00::1/66", ["fd00::4000:0:0:0/66", "fd00::8000:0:0:0/65"]),
        ])
    func prefixSubtractionIsMinimal(block: String, hole: String, rest: [String]) throws {
        let found = try #require(IPPrefix(block)).without(try #require(IPPrefix(hole)))
        #expect(found.sorted().map(\.description) == rest)
    }

    @Test("The default route minus a /16 mesh is 16 prefixes that cover all other addresses")
    func defaultRouteMinusMesh() throws {
        let all = try #require(IPPrefix("0.0.0.0/0"))
        let mesh = try #require(IPPrefix("10.1.0.0/16"))
        let rest = all.without(mesh)
        #expect(rest.count == 16)
        for (text, isInside) in [
            ("10.1.0.1", false), ("10.1.255.255", false), ("10.0.255.255", true),
            ("10.2.0.0", true), ("8.8.8.8", true), ("255.255.255.255", true),
        ] {
            let address = try #require(IPAddress(text))
            #expect(rest.count { $0.contains(address) } == (isInside ? 1 : 0), "\(text)")
        }
    }

    @Test("The exit node fact round-trips and ignores unknown bits and bytes")
    func exitNodeFactRoundTrips() {
        var facts = MachineFacts()
        #expect(facts.offeredExit == nil)
        facts.offeredExit = .ipv4
        #expect(MachineFacts(decoding: facts.encoded).offeredExit == .ipv4)
        facts[.offeredExit] = [0b1000_0010, 9, 9]
        #expect(facts.offeredExit == .ipv6)
        facts[.offeredExit] = []
        #expect(facts.offeredExit == [])
    }
}
