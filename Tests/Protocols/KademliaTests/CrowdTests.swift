import Cryptography
import Kademlia
import MeshBase
import NetAddress
import Prerequisites
import Testing

@Suite("The public DHT with malicious and limited nodes")
struct CrowdTests {
    private let signer = SigningKey(seed: SecretBytes(copying: [UInt8](repeating: 4, count: 32)))

    /// Simulates the public DHT: nodes with public addresses in separate subnets.
    private func world(_ count: Int, seed: UInt64) -> VirtualDHT {
        var dht = VirtualDHT(seed: seed)
        for index in 0..<count {
            let known = index == 0 ? [] : [nodeAddress(index / 2)]
            dht.add(nodeAddress(index), rules: .world, bootstrap: known, isPublic: true)
            dht.run(for: .milliseconds(200))
        }
        dht.run(until: dht.now + .seconds(120)) { dht in
            dht.agents.values.allSatisfy { $0.node.nodeCount >= 8 }
        }
        return dht
    }

    /// Returns Sybil IDs near `target` that are valid under BEP 42. An attacker with many subnets
    /// has many IDs to choose from.
    private func crowd(_ count: Int, around target: KademliaID) -> [SocketAddress: KademliaID] {
        var random = SeededGenerator(seed: 1)
        var names: [(address: SocketAddress, id: KademliaID)] = []
        for network in 0..<20_000 {
            let address = SocketAddress(ip: .v4(0x5900_0001 + UInt32(network) << 8), port: 6_881)
            for seed in 0..<8 {
                let id = KademliaID(for: address.ip, seed: UInt8(seed), random: &random)
                names.append((address, id))
            }
        }
        names.sort { $0.id ^ target < $1.id ^ target }
        var result: [SocketAddress: KademliaID] = [:]
        for (address, id) in names where result.count < count {
            if result[address] == nil { result[address] = id }
        }
        return result
    }

    @Test("Nodes with public addresses serve queries and adopt BEP 42 IDs")
    func publicNodesServeWithBEP42IDs() {
        let dht = world(50, seed: 1)
        for (address, agent) in dht.agents {
            #expect(agent.node.status.isServing)
            #expect(agent.node.nodeCount >= 8, "\(address) knows \(agent.node.nodeCount)")
            #expect(agent.node.ownID(.ipv4)?.isSecured(by: address.ip) == true)
        }
    }

    /// The Sybil nodes accept writes and return nothing. The lookup detects their density and
    /// widens its reads and writes.
    @Test(
        "A Sybil cluster around a target cannot hide its value",
        .needsReleaseBuild, arguments: 1...3 as ClosedRange<UInt64>)
    func sybilClusterCannotHideValue(_ seed: UInt64) throws {
        var dht = world(100, seed: seed)
        let target = MutableItem.target(key: signer.publicKey, salt: [])
        dht.sybils = crowd(12, around: target)
        dht.introduceSybils(toEach: 4)
        let knowing = dht.agents.values.filter { agent in
            agent.node.contacts(.ipv4).contains { dht.sybils[$0.address] != nil }
        }
        #expect(knowing.count >= 20, "the liars are in \(knowing.count) tables")
        let read = { (dht: inout VirtualDHT, index: Int) in
            try #require(
                dht.walk(nodeAddress(index)) {
                    $0.get(signer.publicKey, salt: [], &$1)
                })
        }
        let before = try read(&dht, 7)
        let item = MutableItem(signing: .text("here"), with: signer, salt: [], sequence: 1)
        _ = dht.put(.mutable(item), after: before.operation, from: nodeAddress(7))
        var finders = 0
        for index in stride(from: 1, to: 100, by: 5) {
            finders += try read(&dht, index).walk.item == item ? 1 : 0
        }
        print("measured: \(finders) of 20 find a value in a crowd of 12 liars")
        #expect(finders >= 19)
    }

    /// Any ID is valid for a private address.
    @Test(
        "Fake contacts with private addresses do not displace honest nodes in a lookup",
        .needsReleaseBuild)
    func fakeContactsDoNotDisplaceHonestNodes() throws {
        var dht = world(50, seed: 2)
        let target = try #require(KademliaID([UInt8](repeating: 0x55, count: 20)))
        dht.sybils = crowd(4, around: target)
        dht.introduceSybils(toEach: 1)
        dht.fakeContacts = { liar in
            let network = liar.ip.bytes[2]
            return (UInt8(0)..<40).compactMap { number in
                guard let id = KademliaID(Array(target.bytes.prefix(18)) + [network, number]),
                    let ip = IPAddress(bytes: [10, network, number, 1])
                else { return nil }
                return NodeContact(id: id, address: SocketAddress(ip: ip, port: 6_881))
            }
        }
        let found = try #require(
            dht.walk(nodeAddress(7)) { $0.get(target, &$1) })
        #expect(found.walk.storageNodes >= 8)
    }

    @Test("A lookup terminates even if every node returns a closer one", .needsReleaseBuild)
    func lookupAlwaysTerminates() throws {
        var dht = VirtualDHT(seed: 5)
        let chain = try (UInt16(1)...2_000).map { port in
            var writer = ByteWriter()
            writer.pad(to: 18)
            writer.write(2_001 - port)
            return NodeContact(
                id: try #require(KademliaID(writer.bytes)),
                address: SocketAddress(ip: .v4(0x0A09_0001), port: port))
        }
        for contact in chain { dht.sybils[contact.address] = contact.id }
        dht.fakeContacts = { _ in [] }
        dht.add(nodeAddress(0), rules: .plain, bootstrap: [chain[0].address])
        dht.run(for: .seconds(5))
        var farthest = 0
        dht.fakeContacts = { liar in
            farthest = max(farthest, Int(liar.port))
            return Array(chain.dropFirst(Int(liar.port)).prefix(1))
        }
        let target = try #require(KademliaID([UInt8](repeating: 0, count: 20)))
        let found = dht.walk(nodeAddress(0)) { $0.get(target, &$1) }
        #expect(found != nil && farthest == 200, "\(farthest) were asked")
    }

    @Test("Nodes that ignore get stay in the routing table, and lookups stop waiting for them")
    func nodesIgnoringGetStayInTable() throws {
        var dht = VirtualDHT(seed: 3)
        for index in 0..<8 {
            dht.add(
                nodeAddress(index), rules: .plain, bootstrap: index == 0 ? [] : [nodeAddress(0)])
        }
        dht.withoutGet = [nodeAddress(1), nodeAddress(2), nodeAddress(3)]
        dht.run(for: .seconds(60))
        var waited: [Duration] = []
        for _ in 0..<4 {
            let begin = dht.now
            _ = dht.walk(nodeAddress(0)) {
                $0.get(signer.publicKey, salt: [], &$1)
            }
            waited.append(dht.now - begin)
            dht.run(for: .seconds(10))
        }
        #expect(waited[0] > .milliseconds(800), "\(waited)")
        #expect(waited[3] < .milliseconds(500), "\(waited)")
        let known = Set(dht.agents[nodeAddress(0)]?.node.contacts(.ipv4).map(\.address) ?? [])
        #expect(known.isSuperset(of: dht.withoutGet))
        #expect(known.count == 7)
    }

    /// Announcing needs only BEP 5.
    @Test("Members find each other with announce_peer when no node supports BEP 44")
    func fallsBackToAnnouncePeer() {
        var dht = VirtualDHT(seed: 4)
        for index in 0..<20 {
            dht.add(
                nodeAddress(index), rules: .plain, bootstrap: index == 0 ? [] : [nodeAddress(0)])
        }
        dht.withoutGet = Set((0..<20).map(nodeAddress))
        dht.run(for: .seconds(20))
        let secret = SecretBytes(copying: [UInt8](repeating: 8, count: 32))
        for index in 20..<23 {
            // Without public addresses, these nodes serve no queries.
            dht.add(
                nodeAddress(index), rules: .plain, bootstrap: [nodeAddress(0)], secret: secret,
                announces: index != 22)
        }
        let haveMet = dht.run(until: dht.now + .seconds(30)) { dht in
            dht.peers[nodeAddress(20)]?.contains(nodeAddress(21)) == true
                && dht.peers[nodeAddress(21)]?.contains(nodeAddress(20)) == true
        }
        #expect(haveMet, "\(dht.peers)")
        #expect(dht.peers[nodeAddress(22)] == nil, "who was not told to does not take part")
        #expect(dht.peers[nodeAddress(20)]?.contains(nodeAddress(22)) == false)
    }

    @Test("A lone member stays below libtorrent's limit of 50 messages in 10 s for each host")
    func queriesArePaced() throws {
        var dht = world(10, seed: 1)
        let member = nodeAddress(500)
        var sent: [SocketAddress: [BootInstant]] = [:]
        dht.observer = { if $0 == member { sent[$1, default: []].append($2) } }
        dht.loss = 0.1
        // Near the full hour, the slots of two epochs are read.
        dht.clockError[member] = -dht.clock(of: member).wall.seconds % 3_600
        dht.add(
            member, rules: .world, bootstrap: [nodeAddress(0)], member: signer.publicKey,
            secret: SecretBytes(copying: [UInt8](repeating: 7, count: 32)))
        dht.run(for: .seconds(60))
        let spans = sent.values.flatMap { zip($0, $0.dropFirst(49)).map { $1 - $0 } }
        #expect(try #require(spans.min()) > .seconds(10))
    }

    @Test("A node that stays silent is left alone until a router has forgotten the flow")
    func silentNodeRests() {
        var dht = world(10, seed: 1)
        let (member, silent) = (nodeAddress(500), nodeAddress(3))
        dht.add(member, rules: .world, bootstrap: [nodeAddress(0)])
        dht.run(for: .seconds(60))
        dht.remove(silent)
        var sent: [BootInstant] = []
        dht.observer = { if $0 == member, $1 == silent { sent.append($2) } }
        for round in UInt8(0)..<30 {
            _ = dht.walk(member) {
                $0.get(signer.publicKey, salt: [round], &$1)
            }
            dht.run(for: .seconds(3))
        }
        #expect(zip(sent, sent.dropFirst()).contains { $1 - $0 > .seconds(30) })
    }
}
