import Cryptography
import MeshBase
import NetAddress
import Testing
import WireGuard

@Suite("Hostile and stale handshake messages")
struct HostileInputTests {
    let stranger = SocketAddress("203.0.113.9:9")

    /// Feeds `bytes` to `host`; returns the drop reasons and whether any trace was left.
    func feed(_ bytes: [UInt8], to host: TunnelHost, from source: SocketAddress)
        -> (reasons: [HandshakeDropReason], changed: Bool, sent: Int)
    {
        let before = host.snapshot()
        let drops = host.drops.count
        let sent = host.world.sent.count
        host.perform { $0.receive(bytes, from: source, &$1) }
        return (
            Array(host.drops.dropFirst(drops)), host.snapshot() != before,
            host.world.sent.count - sent
        )
    }

    @Test("Random messages of any length and type change nothing and get no response")
    func randomBytes() throws {
        let source = try #require(stranger)
        let pair = Pair.connected()
        var random = SeededGenerator(seed: 3)
        for length in 0...200 {
            for type in UInt8(0)...7 {
                var bytes = random.bytes(length)
                for index in 0..<min(4, length) { bytes[index] = index == 0 ? type : 0 }
                let result = feed(bytes, to: pair.bob, from: source)
                #expect(result.reasons.count == 1)
                #expect(!result.changed && result.sent == 0)
            }
        }
    }

    @Test("A handshake message with a flipped bit is dropped", arguments: [UInt8(1), 2])
    func flippedBits(type: UInt8) throws {
        let pair = Pair()
        pair.world.loses = { $0.type == type }
        pair.alice.connect(pair.bob)
        pair.world.run(for: .milliseconds(100))
        let original = try #require(pair.world.sent.first { $0.type == type })
        let target = type == 1 ? pair.bob : pair.alice
        // The last 16 bytes are mac2, which is checked only under load.
        for index in 0..<original.bytes.count - 16 {
            var bytes = original.bytes
            bytes[index] ^= 0x10
            let result = feed(bytes, to: target, from: original.source)
            #expect(result.reasons.count == 1, "byte \(index)")
            #expect(!result.changed && result.sent == 0, "byte \(index)")
        }
        let intact = feed(original.bytes, to: target, from: original.source)
        #expect(intact.reasons.isEmpty && intact.changed)
    }

    @Test("A modified initiation with a valid mac1 fails authentication")
    func flippedBitsWithMAC1() throws {
        let pair = Pair()
        pair.world.loses = { $0.type == 1 }
        pair.alice.connect(pair.bob)
        let original = try #require(pair.world.sent.first)
        let label = Array("mac1----".utf8)
        let macKey = BLAKE2s.hash(label, pair.bob.key.bytes.bytes)
        for index in 8..<116 {
            var body = Array(original.bytes[0..<116])
            // Bit 255 of an X25519 public key is ignored; every other one counts.
            body[index] ^= 0x01
            let mac = BLAKE2s.hash(body, outputCount: 16, key: macKey)
            let forged = body + mac + [UInt8](repeating: 0, count: 16)
            let result = feed(forged, to: pair.bob, from: original.source)
            #expect(result.reasons == [.notAuthentic], "byte \(index)")
            #expect(!result.changed && result.sent == 0, "byte \(index)")
        }
    }

    @Test("A replayed initiation is rejected and does not change the endpoint")
    func replay() throws {
        let source = try #require(stranger)
        let pair = Pair()
        pair.alice.connect(pair.bob)
        pair.world.run(for: .seconds(1))
        let original = try #require(pair.world.sent.first { $0.type == 1 })
        let result = feed(original.bytes, to: pair.bob, from: source)
        #expect(result.reasons == [.replayed])
        #expect(!result.changed && result.sent == 0)
    }

    @Test("An older initiation is rejected as a replay until its sender restarts")
    func reordered() throws {
        let pair = Pair()
        pair.world.loses = { _ in true }
        pair.alice.connect(pair.bob)
        pair.world.run(for: .seconds(6))
        let initiations = pair.world.sent.filter { $0.type == 1 }
        try #require(initiations.count == 2)
        #expect(feed(initiations[1].bytes, to: pair.bob, from: pair.alice.address).reasons == [])
        let late = feed(initiations[0].bytes, to: pair.bob, from: pair.alice.address)
        #expect(late.reasons == [.replayed] && !late.changed)

        // The peer has restarted, and may have lost its last timestamp.
        pair.bob.device.forgetTimestamp(of: pair.alice.key)
        pair.world.run(for: .seconds(1))
        #expect(feed(initiations[0].bytes, to: pair.bob, from: pair.alice.address).reasons == [])
    }

    @Test("The second of two back-to-back valid initiations is rejected")
    func burst() throws {
        let pair = Pair()
        pair.world.loses = { _ in true }
        pair.alice.connect(pair.bob)
        pair.world.run(for: .seconds(6))
        let initiations = pair.world.sent.filter { $0.type == 1 }
        _ = feed(initiations[0].bytes, to: pair.bob, from: pair.alice.address)
        let second = feed(initiations[1].bytes, to: pair.bob, from: pair.alice.address)
        #expect(second.reasons == [.tooFrequent] && !second.changed)
    }

    @Test("An unknown peer that has the public key gets no response")
    func unknownPeer() {
        let pair = Pair()
        let mallory = TunnelHost(pair.world, seed: 5, address: "203.0.113.5:5")
        mallory.add(pair.bob, endpoint: pair.bob.address)
        mallory.connect(pair.bob)
        let before = pair.bob.snapshot()
        pair.world.run(for: .milliseconds(500))
        #expect(pair.bob.drops == [.unknownPeer])
        #expect(pair.bob.snapshot().changes(since: before) == [])
        #expect(pair.world.sent.allSatisfy { $0.source != pair.bob.address })
    }

    @Test("A sender without the public key fails the mac1 check")
    func wrongMAC1() {
        let pair = Pair()
        let decoy = TunnelHost(pair.world, seed: 6, address: "203.0.113.6:6")
        let mallory = TunnelHost(pair.world, seed: 5, address: "203.0.113.5:5")
        mallory.add(decoy, endpoint: pair.bob.address)
        mallory.connect(decoy)
        pair.world.run(for: .milliseconds(500))
        #expect(pair.bob.drops == [.wrongMAC1])
        #expect(pair.world.sent.allSatisfy { $0.source != pair.bob.address })
    }

    @Test("A second response to the same initiation is rejected")
    func replayedResponse() throws {
        let pair = Pair()
        pair.alice.connect(pair.bob)
        pair.world.run(for: .seconds(1))
        let response = try #require(pair.world.sent.first { $0.type == 2 })
        let result = feed(response.bytes, to: pair.alice, from: pair.bob.address)
        #expect(result.reasons == [.unknownIndex] && !result.changed)
    }

    @Test("Under load, an initiation gets a cookie reply and the retry succeeds")
    func cookies() throws {
        let pair = Pair(bobThreshold: 0)
        pair.alice.send(packet(1), to: pair.bob)
        pair.world.run(for: .seconds(1))
        #expect(pair.bob.drops == [.cookieRequired])
        #expect(pair.world.count(ofType: 2) == 0)
        let reply = try #require(pair.world.sent.first { $0.type == 3 })
        #expect(reply.bytes.count == 64)
        pair.world.run(for: .seconds(5))
        #expect(pair.bob.received == [packet(1)])
        #expect(pair.world.count(ofType: 1) == 2)
        let second = try #require(pair.world.sent.last { $0.type == 1 })
        #expect(second.bytes.suffix(16) != [UInt8](repeating: 0, count: 16)[...])
    }

    @Test("A cookie is invalid from another address or after 120 s")
    func stolenCookies() throws {
        let source = try #require(stranger)
        let pair = Pair(bobThreshold: 0)
        pair.world.loses = { $0.type == 1 && $0.bytes.last != 0 }
        pair.alice.connect(pair.bob)
        pair.world.run(for: .seconds(6))
        let marked = try #require(pair.world.sent.last { $0.type == 1 })
        let moved = feed(marked.bytes, to: pair.bob, from: source)
        #expect(moved.reasons == [.cookieRequired])
        pair.world.run(for: .seconds(121))
        let late = feed(marked.bytes, to: pair.bob, from: pair.alice.address)
        #expect(late.reasons == [.cookieRequired])
    }

    @Test("Forged cookie replies do not change the state")
    func forgedCookie() throws {
        let pair = Pair(bobThreshold: 0)
        pair.world.loses = { $0.type == 3 }
        pair.alice.connect(pair.bob)
        pair.world.run(for: .seconds(1))
        let reply = try #require(pair.world.sent.first { $0.type == 3 })
        for index in 4..<64 {
            var bytes = reply.bytes
            bytes[index] ^= 1
            let result = feed(bytes, to: pair.alice, from: reply.source)
            #expect(!result.reasons.isEmpty && !result.changed, "byte \(index)")
        }
        #expect(feed(reply.bytes, to: pair.alice, from: reply.source).reasons == [])
    }

    @Test("Under load, a source is limited to 20 handshakes per second with a burst of 5")
    func rateLimit() {
        let pair = Pair(bobThreshold: 0)
        var senders: [TunnelHost] = []
        for number in 0..<40 {
            let sender = TunnelHost(
                pair.world, seed: UInt64(100 + number), address: "198.51.100.1:\(1000 + number)")
            sender.add(pair.bob, endpoint: pair.bob.address)
            pair.bob.add(sender)
            senders.append(sender)
        }
        for sender in senders { sender.connect(pair.bob) }
        pair.world.run(for: .milliseconds(4900))
        #expect(pair.bob.drops.count { $0 == .cookieRequired } == 40)
        pair.world.run(for: .milliseconds(500))
        // Five at once and, over the 334 ms of jitter, at most seven more.
        let admitted = pair.world.count(ofType: 2, from: pair.bob)
        #expect((5...12).contains(admitted))
        #expect(pair.bob.drops.count { $0 == .rateLimited } == 40 - admitted)
    }
}
