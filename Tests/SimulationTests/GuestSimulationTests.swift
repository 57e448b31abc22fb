import Cryptography
import Ledger
import Membership
import MeshBase
import MeshNode
import NetAddress
import Prerequisites
import Simulator
import Testing
import WireGuard

/// A phone with the standard WireGuard app. It has one peer, whose key and endpoint the user can
/// change.
private struct Phone {
    let key = StaticPrivateKey(SecretBytes(Bytes32(word0: 7, word1: 0, word2: 0, word3: 1)))
    var address = SocketAddress(ip: .v4(0xCB00_7105), port: 5_000)
    private var device: TunnelDevice
    private var random = SeededGenerator(seed: 7)
    private var session: TransportSession?

    init() { device = TunnelDevice(privateKey: key, lastTimestamp: nil) }

    /// Performs a handshake with a machine and sends the first packet. Returns whether it
    /// succeeded.
    mutating func come(to index: Int, of world: Simulation) -> Bool {
        guard let member = world.node(of: index)?.guestAccess(via: nil) else { return false }
        device = TunnelDevice(privateKey: key, lastTimestamp: nil)
        let target = SocketAddress(ip: .v4(1), port: 1)
        device.setPeer(
            TunnelPeerConfiguration(publicKey: member.publicKey, endpoint: target))
        session = nil
        var actions: [TunnelAction] = []
        let now = Now(boot: world.now, wall: WallTime(seconds: 1_800_000_000))
        withCoreContext(at: now, random: &random, into: &actions) {
            device.connect(member.publicKey, &$0)
        }
        for case .send(let datagram, _) in actions {
            for answer in tell(datagram, to: index, of: world) {
                var results: [TunnelAction] = []
                withCoreContext(at: now, random: &random, into: &results) {
                    device.receive(answer, from: target, &$0)
                }
                for case .useSession(_, let session) in results { self.session = session }
            }
        }
        return send(to: index, of: world)
    }

    /// Sends an empty packet. Returns `false` if the machine has no matching session.
    func send(to index: Int, of world: Simulation) -> Bool {
        guard let session, let node = world.node(of: index),
            let route = node.forwarding(ofSession: session.remoteIndex),
            let own = route.receiving.first(where: { $0.localIndex == session.remoteIndex })
        else { return false }
        if route.sending !== own {
            world.inject(.sessionConfirmed(localIndex: own.localIndex), into: index)
        }
        return true
    }

    private func tell(_ datagram: [UInt8], to index: Int, of world: Simulation) -> [[UInt8]] {
        world.inject(.datagram(datagram, from: address), into: index).compactMap {
            if case .send(let bytes, address) = $0 { bytes } else { nil }
        }
    }
}

@Suite("Guests", .needsReleaseBuild)
struct GuestSimulationTests {
    private func world(seed: UInt64 = 1, machines: Int = 3) -> Simulation {
        let world = Simulation(options: SimulationOptions(seed: seed, machines: machines))
        world.run(until: world.now + .seconds(30))
        return world
    }

    private func add(_ phone: Phone, on index: Int, of world: Simulation) throws -> GuestStatus {
        let status = try world.perform(on: index) { node in
            try node.addGuest("phone", key: phone.key.publicKey)
        }
        return try #require(status)
    }

    private func guests(_ world: Simulation, _ index: Int) -> [GuestStatus] {
        world.status(of: index)?.guests ?? []
    }

    /// Returns the peers to which machine `index` routes the guest's packets.
    private func server(_ world: Simulation, _ index: Int, _ guest: Guest) -> [StaticPublicKey] {
        let prefix = IPPrefix(host: guest.ipv6)
        return (world.node(of: index)?.forwarding ?? []).filter { $0.prefixes.contains(prefix) }
            .map(\.key)
    }

    private func key(_ world: Simulation, _ index: Int) -> StaticPublicKey? {
        world.node(of: index)?.configuration.identity.staticKey.publicKey
    }

    @Test("A member with the maximum number of guests still has ledger quota left")
    func maximumGuestsFitLedgerQuota() throws {
        let world = world(machines: 2)
        func add(_ number: UInt64) throws {
            let secret = SecretBytes(Bytes32(word0: number, word1: 0, word2: 0, word3: 1))
            let key = StaticPrivateKey(secret).publicKey
            _ = try world.perform(on: 0) { node in
                try node.addGuest("phone\(number)", key: key)
            }
        }
        for number in 1...40 { try add(UInt64(number)) }
        #expect(throws: GuestProblem.hostFull) { try add(41) }
        let own = world.node(of: 0)?.ledgerEntries(bucket: nil).filter {
            $0.owner == world.nodeID(of: 0)
        }
        #expect(own.map { $0.count < 56 } == true)
    }

    @Test("A guest can connect through any member, and any member can remove it everywhere")
    func guestLifecycle() throws {
        let world = world()
        var phone = Phone()
        var isServed = phone.come(to: 1, of: world)
        #expect(!isServed, "a stranger gets no session")
        let guest = try add(phone, on: 0, of: world).guest
        #expect(
            world.run(until: world.now + .seconds(5)) { world in
                (0..<3).allSatisfy { guests(world, $0).map(\.guest) == [guest] }
            }, "\(world.traceTail())")

        for index in [1, 2, 1] {
            isServed = phone.come(to: index, of: world)
            #expect(isServed)
            let here = try #require(key(world, index))
            let isKnown = world.run(until: world.now + .seconds(10)) { world in
                (0..<3).allSatisfy {
                    server(world, $0, guest) == [$0 == index ? phone.key.publicKey : here]
                }
            }
            #expect(isKnown, "the guest is at \(index)\n\(world.traceTail())")
        }
        #expect(guests(world, 1).first?.endpoint == phone.address)
        let status = try #require(world.status(of: 1))
        #expect(guests(world, 0).first?.server == status.id)

        _ = try world.perform(on: 2) { node in
            try node.removeGuest("phone")
        }
        let isGone = world.run(until: world.now + .seconds(5)) { world in
            (0..<3).allSatisfy {
                guests(world, $0).isEmpty && server(world, $0, guest).isEmpty
            }
        }
        #expect(isGone, "\(world.traceTail())")
        #expect(!phone.send(to: 1, of: world))
        isServed = phone.come(to: 0, of: world)
        #expect(!isServed)
    }

    @Test("A member that missed a guest's removal does not restore the guest")
    func removalWins() throws {
        let world = world()
        var phone = Phone()
        let guest = try add(phone, on: 0, of: world).guest
        #expect(world.run(until: world.now + .seconds(5)) { !guests($0, 2).isEmpty })
        world.split([0])
        world.run(until: world.now + .seconds(5))
        _ = try world.perform(on: 1) { node in
            try node.removeGuest("phone")
        }
        #expect(world.run(until: world.now + .seconds(5)) { guests($0, 2).isEmpty })
        // The isolated member still serves the guest, because it has not received the removal.
        var isServed = phone.come(to: 0, of: world)
        #expect(isServed)
        world.rejoin()
        let isGone = world.run(until: world.now + .seconds(60)) { guests($0, 0).isEmpty }
        #expect(isGone, "\(world.traceTail())")
        world.run(until: world.now + .seconds(60))
        for index in 0..<3 { #expect(guests(world, index).isEmpty) }
        isServed = phone.come(to: 0, of: world)
        #expect(!isServed)
        #expect(server(world, 1, guest).isEmpty)
    }

    private func revoke(_ member: NodeID, on index: Int, of world: Simulation) throws {
        var list = RevocationList()
        list.revoke(member, throughSerial: .max)
        let entry = LedgerEntry.policy(
            key: "withdrawn-\(member.short)", value: list.encode(),
            meshID: try #require(world.node(of: index)).configuration.token.meshID,
            rootKey: world.rootKey)
        #expect(world.perform(on: index) { $0.records.adopt(entry, &$0.context) == nil } == true)
    }

    /// Machine 0 adds `count` guests and goes down. Machine 1 then removes all but one.
    private func worldWithRemovedGuests(_ count: UInt64, machines: Int) throws -> Simulation {
        let world = world(machines: machines)
        for number in 1...count {
            let secret = SecretBytes(Bytes32(word0: number, word1: 9, word2: 0, word3: 1))
            _ = try world.perform(on: 0) {
                try $0.addGuest(
                    "phone\(number)", key: StaticPrivateKey(secret).publicKey)
            }
        }
        func waitForGuests(_ count: Int) -> Bool {
            world.run(until: world.now + .seconds(30)) { world in
                (1..<machines).allSatisfy { guests(world, $0).count == count }
            }
        }
        try #require(waitForGuests(Int(count)))
        world.crash(0)
        for number in 2...count {
            _ = try world.perform(on: 1) { try $0.removeGuest("phone\(number)") }
        }
        try #require(waitForGuests(1))
        return world
    }

    @Test(
        "Guests stay removed across restarts and revocations of the remover and a witness")
    func removalOutlivesRevocation() throws {
        let world = try worldWithRemovedGuests(20, machines: 4)
        let ids = try (1...2).map { try #require(world.status(of: $0)).id }
        // Machine 3 learns of the revocation later, from a machine that has restarted since.
        world.split([3])
        try revoke(ids[0], on: 2, of: world)
        #expect(guests(world, 2).map(\.name) == ["phone1"])
        world.crash(2, downTime: .seconds(1))
        world.rejoin()
        let hasReturned = world.run(until: world.now + .seconds(40)) { world in
            [2, 3].contains { guests(world, $0).count > 1 }
        }
        #expect(!hasReturned)
        try revoke(ids[1], on: 3, of: world)
        #expect(guests(world, 3).map(\.name) == ["phone1"])

        world.crash(3)
        world.heal()
        world.run(until: world.now + .seconds(60))
        for index in [0, 3] { #expect(guests(world, index).map(\.name) == ["phone1"]) }
        let host = try #require(world.status(of: 0)).id
        #expect(world.node(of: 3)?.ledgerEntries(bucket: "guest").count { $0.owner == host } == 1)
    }

    @Test("A guest stays removed when the remover deletes its removal")
    func removalCannotBeDeleted() throws {
        let world = try worldWithRemovedGuests(2, machines: 3)
        let remover = try #require(world.status(of: 1)).id
        let removal = try #require(
            world.node(of: 1)?.ledgerEntries(bucket: "guest").first { $0.owner == remover })
        try world.perform(on: 1) {
            try $0.records.delete(bucket: "guest", key: removal.key, &$0.context)
        }
        #expect(!world.run(until: world.now + .seconds(10)) { guests($0, 2).count > 1 })
    }

    @Test(
        "A guest may reach the mesh and active routes, and an exit node only if allowed",
        arguments: [false, true])
    func destinations(allowsExit: Bool) throws {
        let subnet = try #require(IPPrefix("172.20.0.0/24"))
        var options = SimulationOptions(seed: 1, machines: 3)
        options.exits = [0]
        options.offeredNetworks = [0: [subnet]]
        options.acceptedNetworks = [1: [try #require(IPPrefix("0.0.0.0/0"))]]
        options.exitNodes = [2: "n0"]
        let world = Simulation(options: options)
        world.run(until: world.now + .seconds(30))
        var phone = Phone()
        func add(on index: Int, allowsExit: Bool) throws {
            _ = try world.perform(on: index) {
                try $0.addGuest(
                    "phone", key: phone.key.publicKey, allowsExit: allowsExit)
            }
        }
        #expect(throws: GuestProblem.noExit) { try add(on: 2, allowsExit: true) }
        try add(on: 0, allowsExit: allowsExit)
        world.run(until: world.now + .seconds(5))
        for index in 0..<3 {
            let isServed = phone.come(to: index, of: world)
            #expect(isServed)
            let node = try #require(world.node(of: index))
            let peer = try #require(node.forwarding.first { $0.isGuest })
            func reaches(_ address: IPAddress?) -> Bool {
                peer.guestDestinations.contains { address.map($0.contains) == true }
            }
            #expect(reaches(node.ipv4) && reaches(node.ipv6))
            #expect(reaches(IPAddress("172.20.0.9")) == (index < 2), "machine \(index)")
            #expect(
                reaches(IPAddress("198.51.100.7")) == (allowsExit && index == 0), "machine \(index)"
            )
            world.run(until: world.now + .seconds(5))
        }
    }

    @Test("A guest's addresses and name do not collide with any machine's")
    func addresses() throws {
        let world = world(machines: 4)
        let phone = Phone()
        let status = try add(phone, on: 0, of: world)
        let ipv4 = try #require(status.guest.ipv4)
        #expect(status.addresses == [status.guest.ipv6, ipv4])
        for index in 0..<4 { #expect(world.node(of: index)?.ipv4 != ipv4) }
        #expect(throws: GuestProblem.taken("phone")) { try add(phone, on: 0, of: world) }
        #expect(throws: GuestProblem.taken("n1")) {
            try world.perform(on: 0) { node in
                try node.addGuest("N1", key: phone.key.publicKey)
            }
        }
        #expect(throws: GuestProblem.name("my phone")) {
            try world.perform(on: 0) { node in
                try node.addGuest("my phone", key: phone.key.publicKey)
            }
        }
        #expect(world.run(until: world.now + .seconds(5)) { !guests($0, 3).isEmpty })
        for index in 0..<4 { #expect(guests(world, index).first?.addresses.contains(ipv4) == true) }
    }
}
