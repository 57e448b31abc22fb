import MeshBase
import MeshNode
import NetAddress
import Testing

@Suite("Address range selection")
struct AddressPlanTests {
    @Test(
        "Only a network within the mesh's address range conflicts with it",
        arguments: [
            ("10.0.0.0/8", false), ("10.0.0.0/15", false), ("0.0.0.0/1", false),
            ("10.1.0.0/16", true), ("10.1.7.0/24", true), ("10.1.7.9/32", true),
            ("10.2.0.0/16", false), ("10.2.7.0/24", false), ("fd00::/64", false),
        ])
    func conflict(block: String, isOne: Bool) throws {
        let plan = try #require(IPPrefix("10.1.0.0/16"))
        let network = try network(block)
        #expect(network.conflicts(with: plan) == isOne)
    }

    @Test("All nodes derive the same fallback ranges, distinct from the token's")
    func candidates() throws {
        let token = try token("10.57.0.0/20")
        let plans = MeshAddressRanges(token).candidates
        #expect(plans == MeshAddressRanges(try NetworkToken(parsing: token.text)).candidates)
        #expect(plans.count == 8)
        #expect(plans.first == token.ipv4Range)
        #expect(Set(plans).count == 8)
        #expect(plans.allSatisfy { $0.length == 20 })
        #expect(plans != MeshAddressRanges(try self.token("10.57.0.0/20", seed: 2)).candidates)
        #expect(MeshAddressRanges(try self.token("10.0.0.0/12")).candidates.count == 1)
    }

    @Test("Local networks and a static address mark ranges as unusable")
    func marksUnusableRanges() throws {
        let token = try token("10.1.0.0/16")
        let third = MeshAddressRanges(token).candidates[2]
        let networks = [try network("10.0.0.0/8"), OutsideNetwork(third, interface: "eth0")]
        let plans = MeshAddressRanges(token, outside: networks)
        #expect(plans.unusable() == 0b100)
        #expect(plans.unusable(fixed: IPAddress("10.1.0.5")) == 0b1111_1110)
        #expect(plans.conflicts.isEmpty)
        #expect(MeshAddressRanges(token).unusable() == 0)
    }

    @Test(
        "The current range stays unless it is unusable, and the chooser must have an address",
        arguments: [
            // own, others, canMove, chosen from index 1
            (0, 0, true, 1), (0b10, 0, true, 0), (0, 0b10, true, 0), (0b11, 0b100, true, 3),
            (0b10, 0, false, nil), (0, 0b10, false, 1), (0, 0b1111_1111, true, 1),
            (0b10, 0b1111_1111, true, 0), (0b1111_1111, 0, true, nil),
        ] as [(UInt8, UInt8, Bool, Int?)])
    func keepsUsableRange(own: UInt8, others: UInt8, canMove: Bool, chosen: Int?) throws {
        var plans = MeshAddressRanges(try token("10.1.0.0/16"))
        plans.index = 1
        #expect(plans.choice(own: own, others: others, canMove: canMove) == chosen)
    }

    @Test("A new mesh gets a range that is free on the machine that creates the token")
    func newMeshGetsFreeRange() throws {
        var random = SeededGenerator(seed: 1)
        let free = try #require(MeshAddressRanges.rarelyUsed.first)
        let outside = MeshAddressRanges.rarelyUsed.dropFirst().map {
            OutsideNetwork($0, interface: "eth0")
        }
        #expect(MeshAddressRanges.draw(besides: outside, random: &random) == free)
        let company = [try network("10.0.0.0/8")]
        let drawn = Set(
            (0..<50).map { _ in MeshAddressRanges.draw(besides: company, random: &random) })
        #expect(drawn.count > 10)
    }

    private func network(_ block: String) throws -> OutsideNetwork {
        OutsideNetwork(try #require(IPPrefix(block)), interface: "eth0")
    }

    private func token(_ plan: String, seed: UInt64 = 1) throws -> NetworkToken {
        var request = TokenRequest()
        request.ipv4Range = IPPrefix(plan)
        var random = SeededGenerator(seed: seed)
        return try NetworkToken.make(request, random: &random).token
    }
}
