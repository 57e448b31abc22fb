import Cryptography
import MeshBase
import NetAddress
import Testing
import WireGuard

@Suite("WireGuard handshake")
struct HandshakeTests {
    @Test("A packet is queued until the handshake completes, then traffic flows both ways")
    func firstPacket() {
        let pair = Pair()
        pair.alice.send(packet(1), to: pair.bob)
        pair.world.run(for: .milliseconds(100))
        #expect(pair.bob.received == [packet(1)])
        pair.bob.send(packet(2), to: pair.alice)
        pair.world.run(for: .milliseconds(100))
        #expect(pair.alice.received == [packet(2)])
        #expect(pair.world.count(ofType: 1) == 1)
        #expect(pair.world.count(ofType: 2) == 1)
        #expect(pair.world.sent.first?.bytes.count == 148)
        #expect(pair.world.sent.dropFirst().first?.bytes.count == 92)
        #expect(pair.bob.endpointChanges == [pair.alice.address])
    }

    @Test("The responder does not send until the initiator confirms the keys")
    func keyConfirmation() {
        let pair = Pair()
        pair.world.loses = { $0.type == 4 }
        pair.alice.connect(pair.bob)
        pair.world.run(for: .milliseconds(100))
        #expect(pair.bob.installed.count == 1)
        #expect(pair.bob.sending.isEmpty)
        #expect(pair.bob.device.status(of: pair.alice.key)?.hasSession == false)
        pair.world.loses = { _ in false }
        pair.alice.send(packet(1), to: pair.bob)
        pair.world.run(for: .milliseconds(100))
        #expect(pair.bob.device.status(of: pair.alice.key)?.hasSession == true)
    }

    @Test(
        "A lost handshake message is retried after REKEY_TIMEOUT plus jitter",
        arguments: [UInt8(1), 2])
    func loss(of type: UInt8) {
        let pair = Pair()
        var losses = 0
        pair.world.loses = { datagram in
            defer { losses += datagram.type == type ? 1 : 0 }
            return datagram.type == type && losses == 0
        }
        pair.alice.send(packet(1), to: pair.bob)
        pair.world.run(for: .seconds(4))
        #expect(pair.bob.received.isEmpty)
        pair.world.run(for: .seconds(2))
        #expect(pair.bob.received == [packet(1)])
        #expect(pair.world.count(ofType: 1) == 2)
    }

    @Test("Simultaneous initiations produce a working tunnel without another handshake")
    func simultaneous() {
        let pair = Pair()
        pair.bob.device.setEndpoint(pair.alice.key, pair.alice.address)
        pair.exchange(1)
        pair.world.run(for: .seconds(1))
        for number in 2...20 {
            pair.exchange(number)
            pair.world.run(for: .seconds(1))
        }
        #expect(pair.alice.received == (1...20).map(packet))
        #expect(pair.bob.received == (1...20).map(packet))
        #expect(pair.world.count(ofType: 1) == 2)
    }

    @Test("Idle sessions from simultaneous initiations expire without a handshake")
    func simultaneousExpiry() {
        let pair = Pair()
        pair.bob.device.setEndpoint(pair.alice.key, pair.alice.address)
        pair.exchange(1)
        pair.world.run(for: .seconds(400))
        #expect(pair.world.count(ofType: 1) == 2)
    }

    @Test("Simultaneous rekeying under traffic loses no packets")
    func simultaneousRekey() {
        let pair = Pair()
        pair.bob.device.setEndpoint(pair.alice.key, pair.alice.address)
        for number in 0..<2000 {
            pair.exchange(number)
            pair.world.run(for: .milliseconds(200))
        }
        pair.world.run(for: .seconds(1))
        #expect(pair.alice.received.count == 2000)
        #expect(pair.bob.received.count == 2000)
        #expect(pair.world.count(ofType: 1) <= 8)
    }

    @Test("Connecting again during an attempt sends nothing")
    func idempotent() {
        let pair = Pair()
        pair.alice.connect(pair.bob)
        let before = pair.alice.snapshot()
        pair.alice.connect(pair.bob)
        #expect(pair.alice.snapshot().changes(since: before) == [])
        pair.world.run(for: .seconds(1))
        pair.alice.connect(pair.bob)
        #expect(pair.world.count(ofType: 1) == 1)
    }

    @Test("An attempt without a response ends after 90 s, and a new one can start")
    func handshakeAttemptTimesOut() {
        let pair = Pair()
        pair.world.loses = { _ in true }
        pair.alice.send(packet(1), to: pair.bob)
        pair.world.run(for: .milliseconds(89_900))
        #expect(pair.alice.unreachable == 0)
        #expect((17...18).contains(pair.world.count(ofType: 1)))
        pair.world.run(for: .milliseconds(200))
        #expect(pair.alice.unreachable == 1)
        #expect(pair.alice.device.deadline == nil)
        pair.world.run(for: .seconds(100))
        #expect((17...18).contains(pair.world.count(ofType: 1)))
        pair.world.loses = { _ in false }
        pair.alice.send(packet(2), to: pair.bob)
        pair.world.run(for: .seconds(1))
        #expect(pair.bob.received == [packet(2)])
    }

    @Test("Initiations to one peer are at least REKEY_TIMEOUT apart")
    func spacing() {
        let pair = Pair()
        pair.world.loses = { _ in true }
        for _ in 0..<400 {
            // Continuous traffic across several attempts.
            pair.alice.connect(pair.bob)
            pair.world.run(for: .seconds(1))
        }
        #expect(pair.alice.unreachable >= 4)
        let times = pair.world.sent.filter { $0.type == 1 }.map(\.arrival)
        #expect(times.count > 60)
        for (first, second) in zip(times, times.dropFirst()) {
            #expect(second - first >= .seconds(5))
        }
    }

    @Test("An attempt without an endpoint waits until one is set")
    func lateEndpoint() {
        let pair = Pair()
        pair.bob.send(packet(1), to: pair.alice)
        pair.world.run(for: .seconds(3))
        #expect(pair.world.sent.isEmpty)
        pair.bob.device.setEndpoint(pair.alice.key, pair.alice.address)
        pair.world.run(for: .milliseconds(100))
        #expect(pair.alice.received == [packet(1)])
    }

    @Test("An endpoint change does not invalidate a response in flight")
    func endpointChangeKeepsResponseValid() throws {
        let pair = Pair()
        pair.alice.connect(pair.bob)
        pair.alice.device.setEndpoint(
            pair.bob.key, try #require(SocketAddress("[fe80::2]:51820")))
        pair.world.run(for: .milliseconds(90))
        #expect(pair.alice.sending[pair.bob.key] != nil)
        pair.world.run(for: .seconds(3))
        #expect(pair.world.count(ofType: 1) == 1)
    }

    @Test("An initiation lost at the old endpoint is quickly retried at the new one")
    func moveAfterLoss() throws {
        let pair = Pair()
        let elsewhere = try #require(SocketAddress("[fe80::2]:51820"))
        pair.alice.device.setEndpoint(pair.bob.key, elsewhere)
        pair.alice.connect(pair.bob)
        pair.alice.device.setEndpoint(pair.bob.key, pair.bob.address)
        pair.world.run(for: .milliseconds(150))
        #expect(pair.alice.sending[pair.bob.key] != nil)
        #expect(pair.world.count(ofType: 1) == 2)
    }

    @Test("The handshake fails with different preshared keys")
    func wrongPSK() {
        let pair = Pair(
            psk: SecretBytes(copying: [UInt8](repeating: 1, count: 32)),
            bobPSK: SecretBytes(copying: [UInt8](repeating: 2, count: 32)))
        pair.alice.send(packet(1), to: pair.bob)
        pair.world.run(for: .seconds(100))
        #expect(pair.alice.sending.isEmpty && pair.bob.sending.isEmpty)
        #expect(Set(pair.alice.drops) == [.notAuthentic])
        #expect(pair.alice.unreachable == 1)
    }

    @Test("The handshake succeeds with matching preshared keys")
    func rightPSK() {
        let pair = Pair(psk: SecretBytes(copying: [UInt8](repeating: 1, count: 32)))
        pair.alice.send(packet(1), to: pair.bob)
        pair.world.run(for: .seconds(1))
        #expect(pair.bob.received == [packet(1)])
    }

    @Test("The AES suite uses message types 5 and 6, and mismatched suites are rejected")
    func suites() {
        let pair = Pair(suite: .aes256GCM)
        pair.alice.connect(pair.bob)
        pair.world.run(for: .seconds(1))
        #expect(pair.world.count(ofType: 5) == 1 && pair.world.count(ofType: 6) == 1)
        #expect(pair.alice.sending[pair.bob.key]?.suite == .aes256GCM)
        let mixed = Pair(suite: .aes256GCM, bobSuite: .chaCha20Poly1305)
        mixed.alice.connect(mixed.bob)
        mixed.world.run(for: .seconds(1))
        #expect(mixed.bob.drops == [.wrongSuite])
        #expect(mixed.world.count(ofType: 6) == 0)
    }

    @Test("The local key and low-order points are rejected as peers")
    func badPeers() {
        let pair = Pair()
        var device = pair.alice.device
        let own = device.setPeer(TunnelPeerConfiguration(publicKey: pair.alice.key))
        let zero = StaticPublicKey(Bytes32.zero)
        let lowOrder = device.setPeer(TunnelPeerConfiguration(publicKey: zero))
        #expect(!own && !lowOrder)
        #expect(device.contains(peer: pair.bob.key))
        #expect(!device.contains(peer: pair.alice.key))
    }

    @Test(
        "With deferred key agreement, only a valid key gets an initiation",
        arguments: [true, false])
    func deferredKeyAgreement(isValid: Bool) {
        let world = TunnelNetwork()
        let alice = TunnelHost(world, seed: 1, address: "192.0.2.1:1")
        let bob = TunnelHost(world, seed: 2, address: "192.0.2.2:2")
        let key = isValid ? bob.key : StaticPublicKey(Bytes32.zero)
        let isAdded = alice.device.setPeer(
            TunnelPeerConfiguration(publicKey: key, endpoint: bob.address), defersKeyAgreement: true
        )
        alice.perform { $0.connect(key, &$1) }
        #expect(isAdded)
        #expect(world.count(ofType: 1) == (isValid ? 1 : 0))
    }

    @Test("Removing a peer removes its sessions and rejects its initiations")
    func removal() {
        let pair = Pair.connected()
        pair.bob.perform { device, context in
            device.removePeer(pair.alice.key, into: &context.actions)
        }
        #expect(pair.bob.installed.isEmpty && pair.bob.sending.isEmpty)
        #expect(pair.bob.device.deadline == nil)
        pair.alice.restart()
        pair.alice.add(pair.bob, endpoint: pair.bob.address)
        pair.alice.connect(pair.bob)
        pair.world.run(for: .seconds(1))
        #expect(pair.bob.drops == [.unknownPeer])
        #expect(pair.world.count(ofType: 2) == 0)
    }
}
