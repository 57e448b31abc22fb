import Cryptography
import MeshBase
import NetAddress
import Pairing
import Testing

@Suite("Pairing protocol")
struct PairingTests {
    private static let machine = PairingLink.address(1)
    private static let member = PairingLink.address(2)
    private static let other = PairingLink.address(3)

    /// Returns the short form of the code, without the key.
    private static func typed(_ code: PairingCode) throws -> PairingCode {
        try PairingCode(parsing: code.short)
    }

    private func expectPaired(_ link: PairingLink) {
        #expect(link.stored == [Self.machine: [PairingLink.package]])
        #expect(link.machineEnds[Self.machine] == .paired)
        #expect(link.memberEnds[Self.member] == .delivered(host: "machine1"))
    }

    @Test("A typed code pairs only after the user confirms the words")
    func typedCode() throws {
        var link = PairingLink()
        let code = link.addMachine(1)
        link.user = { _, _ in nil }
        try link.accept(Self.typed(code), at: 2)
        link.run(.seconds(280))
        #expect(link.wasAsked && link.stored.isEmpty && link.memberEnds.isEmpty)
        link.run(.seconds(30))
        #expect(link.memberEnds[Self.member] == .cancelled && link.news.last == .memberCancelled)

        link = PairingLink()
        try link.accept(Self.typed(link.addMachine(1)), at: 2)
        link.run()
        #expect(link.wasAsked)
        expectPaired(link)
    }

    @Test("A scanned code pairs without a prompt")
    func scannedCode() throws {
        var link = PairingLink()
        try link.accept(link.addMachine(1), at: 2)
        link.run()
        #expect(!link.wasAsked)
        expectPaired(link)
    }

    @Test("Pairing succeeds when any single message is lost")
    func pairingSurvivesAnySingleLoss() throws {
        var link = PairingLink()
        try link.accept(Self.typed(link.addMachine(1)), at: 2)
        link.run()
        let count = link.packetCount
        #expect(count > 10)
        for lost in 0..<count {
            var link = PairingLink()
            link.wire = { $0 == lost ? [] : [$1] }
            try link.accept(Self.typed(link.addMachine(1)), at: 2)
            link.run()
            expectPaired(link)
        }
    }

    @Test("Duplicated, delayed and reordered messages store the package exactly once")
    func pairingSurvivesDuplicationAndReordering() throws {
        for seed in 0..<40 as Range<UInt64> {
            var link = PairingLink()
            var random = SeededGenerator(seed: seed)
            var held: [PairingLink.Packet] = []
            link.wire = { _, packet in
                held.append(packet)
                held.shuffle(using: &random)
                let count = Int.random(in: 0...held.count, using: &random)
                let sent = held.prefix(count) + held.prefix(count)
                held.removeFirst(Int.random(in: 0...count, using: &random))
                return Array(sent)
            }
            try link.accept(Self.typed(link.addMachine(1)), at: 2)
            link.run(.seconds(200))
            #expect(link.stored == [Self.machine: [PairingLink.package]], "seed \(seed)")
        }
    }

    @Test("If the last response is lost, the machine is paired and the member times out")
    func lastResponseLost() throws {
        var link = PairingLink()
        let code = try Self.typed(link.addMachine(1))
        try link.accept(code, at: 2)
        link.run()
        // The last two packets are the `stored` response and the member's `bye`.
        let last = link.packetCount - 2
        link = PairingLink()
        link.wire = { $0 >= last && $1.from == Self.machine ? [] : [$1] }
        try link.accept(Self.typed(link.addMachine(1)), at: 2)
        link.run()
        #expect(link.stored == [Self.machine: [PairingLink.package]])
        #expect(link.machineEnds[Self.machine] == .paired)
        #expect(link.memberEnds[Self.member] == .silent(wasSent: true))
    }

    @Test("If the last fragment is lost, nothing is stored and the code works again")
    func lastFragmentLost() throws {
        var link = PairingLink()
        try link.accept(link.addMachine(1), at: 2)
        link.run()
        let last = link.packetCount - 3
        link = PairingLink()
        link.wire = { $0 >= last && $1.from == Self.member ? [] : [$1] }
        let code = link.addMachine(1)
        try link.accept(code, at: 2)
        link.run(.seconds(30))
        #expect(link.stored.isEmpty && link.news.last == .memberTimedOut)
        #expect(link.memberEnds[Self.member] == .silent(wasSent: true))

        link.wire = { [$1] }
        try link.accept(code, at: 2)
        link.run()
        expectPaired(link)
    }

    @Test("Wrong codes are rejected, and five of them invalidate the code")
    func guesses() throws {
        var link = PairingLink()
        let code = link.addMachine(1)
        // Keep the locator correct, since other codes get no response at all.
        var random = SeededGenerator(seed: 1)
        var guesses: [PairingCode] = []
        while guesses.count < 6 {
            let guess = PairingCode(key: NodeID(.zero), random: &random)
            let text = code.digits.prefix(2) + guess.digits.dropFirst(2)
            if let near = try? PairingCode(parsing: String(text)), near.digits != code.digits {
                guesses.append(near)
            }
        }
        for (index, guess) in guesses.prefix(5).enumerated() {
            try link.accept(guess, at: 2)
            link.run(.seconds(20))
            #expect(link.memberEnds[Self.member] == .wrongCode(guessesLeft: 4 - index))
        }
        #expect(link.machineEnds[Self.machine] == .guessesUsedUp && link.news.count == 5)
        try link.accept(code, at: 2)
        link.run(.seconds(20))
        #expect(link.memberEnds[Self.member] == .notFound && link.stored.isEmpty)
    }

    @Test("A second member with the same code is rejected, and all three report it")
    func secondMember() throws {
        var link = PairingLink()
        let code = try Self.typed(link.addMachine(1))
        link.user = { _, _ in nil }
        try link.accept(code, at: 2)
        link.run(.seconds(5))
        try link.accept(code, at: 3)
        link.run(.seconds(5))
        #expect(link.memberEnds == [Self.other: .taken(by: "member2")])
        #expect(
            link.news.last
                == .secondMemberRejected(name: "member3", mesh: "lab", address: Self.other))
        #expect(link.warnings == 1 && link.stored.isEmpty)
    }

    @Test("If the user declines, nothing is sent and the code stays valid")
    func decliningKeepsCodeValid() throws {
        var link = PairingLink()
        let code = try Self.typed(link.addMachine(1))
        link.user = { _, _ in false }
        try link.accept(code, at: 2)
        link.run(.seconds(5))
        #expect(link.memberEnds[Self.member] == .cancelled && link.news.last == .memberCancelled)
        #expect(link.stored.isEmpty)
        link.user = { $0 == $1 }
        try link.accept(code, at: 2)
        link.run()
        expectPaired(link)
    }

    @Test("A storage error is reported to the member and ends pairing on both sides")
    func fullDisk() throws {
        var link = PairingLink()
        link.storingProblem = "no room"
        try link.accept(link.addMachine(1), at: 2)
        link.run()
        #expect(link.memberEnds[Self.member] == .refused("no room"))
        #expect(link.machineEnds[Self.machine] == .storingFailed("no room"))
    }

    @Test("An unused code expires")
    func expiry() throws {
        var link = PairingLink()
        let code = link.addMachine(1)
        link.run(.seconds(601))
        #expect(link.machineEnds[Self.machine] == .expired)
        try link.accept(code, at: 2)
        link.run()
        #expect(link.memberEnds[Self.member] == .notFound)
    }

    @Test("The member finds the right machine among several with the same locator")
    func locatorCollision() throws {
        var link = PairingLink()
        let code = link.addMachine(1)
        var random = SeededGenerator(seed: 3)
        while link.machines.count < 3 {
            let guess = PairingCode(key: NodeID(.zero), random: &random)
            let text = code.digits.prefix(2) + guess.digits.dropFirst(2)
            guard let near = try? PairingCode(parsing: String(text)) else { continue }
            // One responds before the right machine, and one after it.
            _ = link.addMachine(link.machines.count == 1 ? 0 : 4, digits: near)
        }
        try link.accept(Self.typed(code), at: 2)
        link.run()
        expectPaired(link)
    }

    @Test("A man in the middle who knows the code is detected by the words or the key")
    func manInTheMiddle() throws {
        for isTyped in [true, false] {
            // The real machine is on another link, where the attacker acts as the member.
            var far = PairingLink()
            far.random = SeededGenerator(seed: 99)
            let code = far.addMachine(1)
            far.user = { _, _ in nil }
            try far.accept(Self.typed(code), at: 2)
            far.run(.seconds(1))
            var shown: String?
            if case .member(_, _, _, let words)? = far.news.last { shown = words }

            var near = PairingLink()
            _ = near.addMachine(1, digits: code)
            near.user = { words, _ in words == shown }
            try near.accept(isTyped ? Self.typed(code) : code, at: 2)
            near.run()
            #expect(near.memberEnds[Self.member] == (isTyped ? .cancelled : .impostor))
            #expect(near.stored.isEmpty && shown != nil)
        }
    }

    @Test("The member ignores a share that does not match the commitment")
    func ignoresCommitmentMismatch() throws {
        var link = PairingLink()
        var share: ArraySlice<UInt8> = []
        link.wire = { _, packet in
            var changed = packet
            switch packet.bytes[3] {
            case 3: share = packet.bytes.suffix(32)
            // The member's own share is also a valid group element.
            case 4: changed.bytes.replaceSubrange(20..., with: share)
            default: break
            }
            return [changed]
        }
        try link.accept(Self.typed(link.addMachine(1)), at: 2)
        link.run()
        #expect(link.memberEnds[Self.member] == .silent(wasSent: false) && link.news.isEmpty)
    }

    @Test("Corrupted and random packets change no state and get no response")
    func pairingIgnoresCorruptPackets() throws {
        var link = PairingLink()
        let code = try Self.typed(link.addMachine(1))
        link.user = { _, _ in nil }
        var seen: [PairingLink.Packet] = []
        link.wire = { _, packet in
            seen.append(packet)
            return [packet]
        }
        try link.accept(code, at: 2)
        link.run(.seconds(5))
        let before = link.snapshot
        let count = link.packetCount
        var random = SeededGenerator(seed: 11)
        for packet in seen {
            var changed: [PairingLink.Packet] = []
            for length in 0..<packet.bytes.count {
                changed.append(packet)
                changed[changed.count - 1].bytes = Array(packet.bytes.prefix(length))
            }
            for position in 0..<20 {
                changed.append(packet)
                changed[changed.count - 1].bytes[position] ^= UInt8.random(
                    in: 1...255, using: &random)
            }
            for bytes in [random.bytes(68), random.bytes(1_400), packet.bytes + [0]] {
                changed.append(packet)
                changed[changed.count - 1].bytes = bytes
            }
            // A `find` with another session ID or padding is still valid.
            for stranger in changed where !isFindMessage(stranger.bytes) { link.deliver(stranger) }
        }
        #expect(link.snapshot.changes(since: before) == [] && link.packetCount == count)
    }

    private func isFindMessage(_ bytes: [UInt8]) -> Bool {
        bytes.count >= 68 && bytes.starts(with: [0xEF, 0x57, 1, 1])
    }

    @Test("A flood of find messages does not evict the accepted member's session")
    func flood() throws {
        var link = PairingLink()
        let code = try Self.typed(link.addMachine(1))
        link.user = { _, _ in nil }
        var question: PairingLink.Packet?
        link.wire = { _, packet in
            question = question ?? packet
            return [packet]
        }
        try link.accept(code, at: 2)
        link.run(.seconds(1))
        var flood = try #require(question)
        flood.from = Self.other
        for _ in 0..<1_000 {
            flood.bytes.replaceSubrange(4..<20, with: link.random.bytes(16))
            link.deliver(flood)
        }
        link.run(.seconds(10))
        #expect(link.memberEnds.isEmpty && !link.news.contains(.memberTimedOut))
    }
}
