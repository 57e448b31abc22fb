import Cryptography
import Foundation
import Ledger
import MeshBase
import Runtime
import Storage
import Testing

@Suite("The ledger's write budget")
struct LedgerBudgetTests {
    private let own = SigningKey(seed: SecretBytes(.zero))
    private let other = SigningKey(
        seed: SecretBytes(Bytes32(word0: 1, word1: 0, word2: 0, word3: 0)))
    private let meshID = [UInt8](repeating: 1, count: 16)

    private func certificate(_ value: UInt8, of key: SigningKey) throws -> [UInt8] {
        var ledger = LedgerState(
            configuration: LedgerConfiguration(
                meshID: meshID, signer: key, certificateVerifier: { _ in key.publicKey }),
            at: .zero)
        var random = SeededGenerator(seed: 1)
        var actions: [LedgerAction] = []
        return try withCoreContext(at: .zero, random: &random, into: &actions) {
            try ledger.put(bucket: "members", key: "certificate", value: [value], &$0)
        }.encode()
    }

    /// Runs `body` on a store with an exhausted budget, and returns the entries that the next start
    /// restores.
    private func restored(after body: (NodeStore) throws -> Void) throws -> [[UInt8]] {
        let path = NSTemporaryDirectory() + "budget-\(UUID().uuidString.prefix(8))"
        defer { try? FileManager.default.removeItem(atPath: path) }
        do {
            let store = try NodeStore(StateDirectory(StateLocation(path: path)))
            let flood = Array(repeating: [UInt8](repeating: 0, count: 4_096), count: 511)
            for _ in 0..<8 { store.store(flood, on: own.publicKey, at: .zero, ledger: []) }
            store.compactLedger([])
            try body(store)
        }
        return try NodeStore(StateDirectory(StateLocation(path: path))).restored.ledgerEntries
    }

    @Test("The node's own entries and revocations are written even over budget")
    func ownEntriesAndRevocationsBypassBudget() throws {
        let withdrawal = LedgerEntry.policy(key: "a", value: [1], meshID: meshID, rootKey: other)
        let entries = [
            try certificate(1, of: other), try certificate(2, of: own), withdrawal.encode(),
        ]
        let found = try restored { $0.store(entries, on: own.publicKey, at: .zero, ledger: []) }
        #expect(found == Array(entries.dropFirst()))
    }

    @Test("Deferred entries are written at shutdown")
    func flushesDeferredEntriesAtShutdown() throws {
        let entries = [try certificate(1, of: other)]
        let found = try restored { store in
            store.store(entries, on: own.publicKey, at: .zero, ledger: entries)
            store.flush(ledger: entries)
        }
        #expect(found == entries)
    }

    @Test(
        "Deferred entries are written once the budget allows", arguments: [(0, false), (60, true)])
    func flushesDeferredEntriesWithinBudget(seconds: Int, areWritten: Bool) throws {
        let entries = [try certificate(1, of: other)]
        let found = try restored { store in
            store.store(entries, on: own.publicKey, at: .zero, ledger: entries)
            store.catchUp(at: .zero + .seconds(seconds), ledger: entries)
        }
        #expect(found == (areWritten ? entries : []))
    }

    @Test("Peers' entries are appended again after the store has caught up")
    func afterCatchingUpEntriesAreAppendedAgain() throws {
        let (first, second) = (try certificate(1, of: other), try certificate(2, of: other))
        let later = BootInstant.zero + .seconds(60)
        let found = try restored { store in
            store.store([first], on: own.publicKey, at: .zero, ledger: [])
            store.catchUp(at: later, ledger: [first])
            store.store([second], on: own.publicKey, at: later, ledger: [])
        }
        #expect(found == [first, second])
    }
}
