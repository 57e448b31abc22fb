import CoreInputs
import Cryptography
import Ledger
import MeshBase
import Prerequisites
import Testing

/// Tests write permissions and size limits.
@Suite("Policies and quotas")
struct PolicyTests {
    static let root = ledgerKey(777)

    /// Creates a ledger that trusts the admin key and accepts policy values that start with 1.
    static func author(_ number: UInt64) -> TestLedger {
        var author = TestLedger(number)
        var configuration = ledgerConfiguration(ledgerKey(number))
        configuration.root = root.publicKey
        configuration.policyVerifier = { $1.first == 1 }
        author.state = LedgerState(configuration: configuration, at: author.now)
        _ = try? author.put("members", "certificate", ledgerCertificate(author.state.local))
        return author
    }

    static func word(_ value: [UInt8], by key: SigningKey = root) -> LedgerEntry {
        LedgerEntry.policy(
            key: "word", value: value, meshID: LedgerNetwork.meshID, rootKey: key)
    }

    @Test("A local write must respect its bucket's size limit and writer")
    func sizes() throws {
        var author = TestLedger(2)
        #expect(throws: LedgerWriteError.policy) {
            try author.put("egress", "exit", [UInt8](repeating: 0, count: 257))
        }
        try author.put("egress", "exit", [UInt8](repeating: 0, count: 256))
        try author.put("members", "other", [1])
        #expect(throws: LedgerWriteError.policy) { try author.put("policy", "word", [1]) }
    }

    @Test("Only the admin key's policy entries are accepted, and they need no certificate")
    func policyEntriesRequireAdminKey() throws {
        let peer = ledgerKey(9).publicKey
        var victim = Self.author(1)
        victim.connect(peer)
        let before = victim.snapshot
        for forged in [Self.word([1], by: ledgerKey(9)), Self.word([2])] {
            victim.actions = []
            victim.receive([6] + framed(forged), from: peer)
            #expect(victim.actions == [.dropped(.policy)])
        }
        let unsigned = Array(Self.word([1]).encode().dropLast()) + [0]
        victim.actions = []
        var writer = ByteWriter()
        writer.write(long: unsigned)
        victim.receive([6] + writer.bytes, from: peer)
        #expect(victim.actions == [.dropped(.signature)])
        #expect(victim.snapshot.changes(since: before) == [])

        victim.connect(ledgerKey(8).publicKey)
        victim.actions = []
        victim.receive([6] + framed(Self.word([1, 2])), from: peer)
        #expect(victim.state.entries(bucket: "policy").map(\.value) == [[1, 2]])
        #expect(victim.sends.contains { $0.first == 6 }, "it is passed on")

        // The entry survives a reverification that rejects every certificate.
        var actions: [LedgerAction] = []
        withCoreContext(into: &actions) { victim.state.reverify(with: { _ in nil }, &$0) }
        #expect(victim.state.knownOwners == [Self.root.publicKey])
        #expect(victim.state.allEntries.count == 1)
    }

    @Test("A policy entry beyond the limit is rejected and evicts no earlier one")
    func rejectsExcessPolicyEntries() {
        var victim = Self.author(1)
        var random = SeededGenerator(seed: 1)
        var actions: [LedgerAction] = []
        func adopt(_ number: Int) -> LedgerDropReason? {
            let word = LedgerEntry.policy(
                key: "word\(number)", value: [1], meshID: LedgerNetwork.meshID, rootKey: Self.root)
            let now = victim.now + .seconds(number)
            return withCoreContext(at: now, random: &random, into: &actions) {
                victim.state.adopt(word, &$0)
            }
        }
        for number in 1...128 { #expect(adopt(number) == nil) }
        let before = victim.state.allEntries
        for number in 129...140 { #expect(adopt(number) == .ownerFull) }
        #expect(adopt(128) == nil, "what is there may be said again")
        #expect(victim.state.allEntries == before)
    }

    @Test("A quarantined entry is rejected from disk and from peers, but a newer write is not")
    func quarantine() throws {
        let peer = ledgerKey(9).publicKey
        var other = TestLedger(2)
        let entry = try other.put("notes", "k", [1])
        var configuration = ledgerConfiguration(ledgerKey(1))
        configuration.quarantine = [sha256(entry.encode())]
        var victim = TestLedger(1)
        victim.state = LedgerState(
            configuration: configuration, restored: [other.certificate, entry], at: victim.now)
        #expect(victim.state.discardedAtRestore == 1)
        victim.connect(peer)
        victim.actions = []
        victim.receive([6] + framed(entry), from: peer)
        #expect(victim.actions == [.dropped(.quarantine)])
        let next = try other.put("notes", "k", [2])
        victim.receive([6] + framed(next), from: peer)
        #expect(victim.state.entries(bucket: "notes") == [next])
    }

    @Test("User buckets cannot use up the space that machines need")
    func quotas() throws {
        let peer = ledgerKey(9).publicKey
        var victim = TestLedger(1)
        victim.connect(peer)
        let value = [UInt8](repeating: 7, count: 600)
        var number: UInt64 = 100
        var isFull = false
        while !isFull, number < 300 {
            number += 1
            var other = TestLedger(number)
            victim.receive([6] + framed(other.certificate), from: peer)
            for key in 0..<60 {
                victim.actions = []
                let entry = try other.put("notes", "\(key)", value)
                victim.receive([6] + framed(entry), from: peer)
                isFull = isFull || victim.actions.contains(.dropped(.ledgerFull))
            }
        }
        #expect(isFull)
        #expect(victim.state.byteCount <= LedgerLimits.bytes)
        #expect(victim.state.userByteCount <= LedgerLimits.userBytes)
        #expect(throws: LedgerWriteError.ledgerFull) { try victim.put("notes", "mine", value) }
        // A new node's certificate and machine record still fit.
        var newcomer = TestLedger(999)
        victim.receive([6] + framed(newcomer.certificate), from: peer)
        victim.receive([6] + framed(try newcomer.put("machines", "self", [1])), from: peer)
        #expect(
            victim.state.entry(bucket: "machines", key: "self", owner: newcomer.state.local) != nil)
        // Removing owners frees their space.
        var actions: [LedgerAction] = []
        let holder = victim.state.local
        withCoreContext(into: &actions) { step in
            victim.state.reverify(
                with: {
                    ledgerConfiguration(ledgerKey(1)).certificateVerifier($0).flatMap {
                        $0 == holder ? $0 : nil
                    }
                }, &step)
        }
        #expect(victim.state.userByteCount == 0)
        try victim.put("notes", "mine", value)
    }

    @Test(
        "Owners that were never seen alive are evicted to make room for live ones",
        .needsReleaseBuild)
    func evictsOwnersNeverSeenAlive() throws {
        let peer = ledgerKey(9).publicKey
        var victim = TestLedger(1)
        victim.connect(peer)
        let value = [UInt8](repeating: 7, count: 1_000)
        var number: UInt64 = 100
        func isFull() -> Bool { victim.actions.contains(.dropped(.ledgerFull)) }
        while !isFull(), number < 300 {
            number += 1
            var other = TestLedger(number)
            victim.receive([6] + framed(other.certificate), from: peer)
            for key in 0..<55 {
                victim.receive([6] + framed(try other.put("cluster", "\(key)", value)), from: peer)
            }
        }
        #expect(isFull())
        var member = TestLedger(999)
        let record = try member.put("machines", "self", value)
        victim.receive([6] + framed(member.certificate), from: peer)
        victim.receive([6] + framed(record), from: peer)
        #expect(victim.state.entries(bucket: "machines").isEmpty)

        victim.state.markSeenAlive(member.state.local)
        victim.receive([6] + framed(member.certificate), from: peer)
        victim.receive([6] + framed(record), from: peer)
        #expect(victim.state.entries(bucket: "machines") == [record])
        try victim.put("cluster", "mine", value)
        // More fake identities do not evict it.
        for number in UInt64(400)..<410 {
            var other = TestLedger(number)
            victim.receive([6] + framed(other.certificate), from: peer)
            for key in 0..<55 {
                victim.receive([6] + framed(try other.put("cluster", "\(key)", value)), from: peer)
            }
        }
        #expect(victim.state.entries(bucket: "machines") == [record])
        #expect(victim.state.byteCount <= LedgerLimits.bytes)
        let counted = victim.state.allEntries.reduce(0) { $0 + $1.encodedCount }
        #expect(victim.state.byteCount == counted, "what left is not counted")
    }

    @Test("Peers that missed a rumor get an offer of the write")
    func offers() throws {
        // Five peers, three of which get the rumor.
        var writer = TestLedger(1)
        let peers = (10..<15).map { ledgerKey(UInt64($0)).publicKey }
        for peer in peers { writer.connect(peer) }
        writer.actions = []
        try writer.put("notes", "k", [1])
        let rumored = Set(
            writer.actions.compactMap { action -> NodeID? in
                if case .send(let node, let bytes) = action, bytes.first == 6 { node } else { nil }
            })
        #expect(rumored.count == 3)
        writer.actions = []
        writer.advance(by: .milliseconds(600))
        let offered = Set(
            writer.actions.compactMap { action -> NodeID? in
                if case .send(let node, let bytes) = action, bytes.first == 8 { node } else { nil }
            })
        #expect(offered == Set(peers))
        // A peer that offers us the entry gets no further offers.
        let offer = try #require(writer.sends.first { $0.first == 8 })
        writer.receive(offer, from: peers[0])
        writer.actions = []
        writer.advance(by: .seconds(2))
        #expect(
            !writer.actions.contains { action in
                if case .send(let node, let bytes) = action {
                    node == peers[0] && bytes.first == 8
                } else {
                    false
                }
            })
    }
}
