import Ledger
import MeshBase
import NetAddress
import Testing

@Suite("Address claims")
struct AddressClaimTests {
    @Test("Candidates are within the address range and exclude its first and last address")
    func candidates() throws {
        for text in ["10.1.0.0/16", "192.168.7.0/29", "10.0.0.4/30", "0.0.0.0/1"] {
            let plan = try #require(IPPrefix(text))
            #expect(AddressCandidates.isUsable(plan: plan))
            var seen: Set<IPAddress> = []
            for number in 0..<200 {
                let node = NodeID(Bytes32(word0: UInt64(number), word1: 0, word2: 0, word3: 0))
                let address = AddressCandidates.candidate(nodeKey: node, index: 3, plan: plan)
                #expect(plan.contains(address))
                guard case .v4(let value) = address else { continue }
                let hostMask = ~UInt32(0) >> UInt32(plan.length)
                #expect(value & hostMask != 0 && value & hostMask != hostMask)
                seen.insert(address)
            }
            let hosts = 1 << min(12, 32 - plan.length)
            #expect(seen.count >= min(hosts - 2, 190))
        }
        for text in ["10.0.0.0/31", "10.0.0.0/32", "0.0.0.0/0", "fd00::/48"] {
            #expect(!AddressCandidates.isUsable(plan: try #require(IPPrefix(text))))
        }
    }

    @Test("Each index gives a different candidate")
    func indices() throws {
        let plan = try #require(IPPrefix("10.0.0.0/8"))
        let node = ledgerKey(1).publicKey
        let all = (0..<50).map { AddressCandidates.candidate(nodeKey: node, index: $0, plan: plan) }
        #expect(Set(all).count == 50)
    }

    @Test("The winner of a claim does not depend on the order of the nodes")
    func winners() {
        let nodes = (0..<8).map { ledgerKey(UInt64($0)).publicKey }
        let address = IPAddress.v4(0x0A01_0001).bytes
        let winner = ContestedClaim.winner(among: nodes, value: address)
        #expect(winner == ContestedClaim.winner(among: nodes.reversed(), value: address))
        let ranks = nodes.map { ContestedClaim.rank(of: $0, value: address) }
        #expect(winner.map { ContestedClaim.rank(of: $0, value: address) } == ranks.min())
    }
}
