import Ledger
import MeshBase
import Testing

@Suite("Transfer of owners")
struct OwnerTransferTests {
    private let peers: [NodeID] = (1...2).map { ledgerKey($0).publicKey }

    private func messages(of ledger: TestLedger) throws -> [LedgerMessage] {
        try ledger.sends.map { try LedgerMessage(decoding: $0) }
    }

    /// Lists `handles` to the ledger, and returns those that it requests.
    private func list(_ handles: [UInt64], from peer: NodeID, to ledger: inout TestLedger) throws
        -> [UInt64]
    {
        ledger.actions = []
        ledger.receive(LedgerMessage.haveOwners(handles).encode(), from: peer)
        return try messages(of: ledger).flatMap { message -> [UInt64] in
            if case .wantOwners(let wanted) = message { wanted } else { [] }
        }
    }

    @Test("An owner that two peers list is requested from one of them")
    func requestedOnce() throws {
        var ledger = TestLedger(0)
        for peer in peers { ledger.connect(peer) }
        #expect(try list([1, 2], from: peers[0], to: &ledger) == [1, 2])
        #expect(try list([1, 2, 3], from: peers[1], to: &ledger) == [3])
    }

    @Test("A peer that lists an owner and never sends it cannot keep it from a node")
    func withheldOwner() throws {
        var ledger = TestLedger(0)
        for peer in peers { ledger.connect(peer) }
        for _ in 0..<3 {
            ledger.advance(by: .seconds(2))
            #expect(try list([1], from: peers[0], to: &ledger) == [1])
        }
        #expect(try list([1], from: peers[1], to: &ledger) == [1])
    }

    @Test("A large ledger lists its owners instead of pushing them")
    func largeLedger() throws {
        var ledger = TestLedger(0, restored: (10..<30).map { TestLedger($0).certificate })
        withCoreContext(at: ledger.now, random: &ledger.random, into: &ledger.actions) {
            ledger.state.peerConnected(peers[0], &$0)
        }
        ledger.actions = []
        let empty = DigestItem(upperBound: .max, content: .listing([]))
        ledger.receive(LedgerMessage.digest(root: 0, items: [empty]).encode(), from: peers[0])
        var (listed, pushed) = (0, 0)
        for message in try messages(of: ledger) {
            if case .haveOwners(let handles) = message { listed += handles.count }
            if case .answer(let entries) = message { pushed += entries.count }
        }
        #expect([listed, pushed] == [21, 0])
    }
}
