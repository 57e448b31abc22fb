import AdminLog
import Cryptography
import MeshBase
import Testing

/// Sites connected by links that delay, drop, duplicate and reorder frames.
private struct Network {
    var sites: [Site]
    let ids: [NodeID]
    var random: SeededGenerator
    var loss = 0.0
    var delay = Duration.milliseconds(50)...Duration.milliseconds(50)
    /// Sites that ignore every frame, as released nodes do.
    var deaf: Set<Int> = []
    /// The time that each byte takes on a link that all sites share.
    var byteTime: Duration = .zero
    private var linkFreeAt: BootInstant = .zero
    var nonMembers: Set<Int> = []
    private(set) var now = BootInstant.zero
    private(set) var frames = 0
    /// The latest frame first.
    private var queue: [(at: BootInstant, from: Int, to: Int, body: [UInt8])] = []
    private var deadlines: [BootInstant?]
    private var numbers: [NodeID: Int] = [:]

    init(_ sites: [Site], seed: Int = 0) {
        self.sites = sites
        ids = sites.indices.map { node("site \($0)") }
        random = SeededGenerator(seed: UInt64(seed))
        deadlines = sites.map { _ in nil }
        for (number, id) in ids.enumerated() { numbers[id] = number }
    }

    mutating func connect(_ first: Int, _ second: Int) {
        for (from, to) in [(first, ids[second]), (second, ids[first])] where !deaf.contains(from) {
            sites[from].step { $0.connect(to, at: $1, into: &$2) }
        }
    }

    private mutating func flush(_ from: Int) throws {
        for (body, peer) in sites[from].outbox {
            try #require(body.count <= 1_200)
            frames += 1
            let roll = Double.random(in: 0..<1, using: &random)
            for _ in 0..<(roll < loss ? 0 : roll < 2 * loss ? 2 : 1) {
                linkFreeAt = max(linkFreeAt, now) + byteTime * body.count
                let at = linkFreeAt + random.duration(in: delay)
                let position = queue.firstIndex { $0.at <= at } ?? queue.count
                queue.insert((at, from, try #require(numbers[peer]), body), at: position)
            }
        }
        sites[from].outbox = []
        deadlines[from] = sites[from].log.deadline
    }

    /// Runs until no frame is in flight and no timer is set, and returns how long that took.
    @discardableResult
    mutating func settle(within limit: Duration = .seconds(86_400)) throws -> Duration {
        let (start, budget) = (now, frames + 20_000)
        for index in sites.indices { try flush(index) }
        while let next = deadlines.reduce(queue.last?.at, earlier), next - start < limit {
            try #require(frames < budget, "the exchange does not end")
            now = next
            if let index = deadlines.firstIndex(of: next) {
                sites[index].now = now
                sites[index].step { $0.timeout(at: $1, into: &$2) }
                try flush(index)
            } else if let frame = queue.popLast(), !deaf.contains(frame.to) {
                let (from, isMember) = (ids[frame.from], !nonMembers.contains(frame.from))
                sites[frame.to].now = now
                sites[frame.to].step {
                    $0.receive(frame.body, from: from, isMember: isMember, at: $1, into: &$2)
                }
                try flush(frame.to)
            }
        }
        for index in sites.indices { sites[index].now = now }
        return now - start
    }

    var agrees: Bool { Set(sites.map(\.state)).count == 1 }
    var secretHolders: [Int] { sites.indices.filter { sites[$0].log.discoverySecret != nil } }
}

@Suite("Synchronizing the admin log")
struct SyncTests {
    private let gamma = node("gamma")

    @Test("A revocation and its secret cross a ring of 50 members within six seconds")
    func ring() throws {
        var network = Network(Array(repeating: Site(), count: 50))
        network.delay = .milliseconds(20)...(.milliseconds(20))
        for index in 0..<50 { network.connect(index, (index + 1) % 50) }
        try network.settle()
        #expect(network.frames == 0)
        try network.sites[0].run {
            try $0.revoke([gamma: .token], keeping: [:], secret: secret("1"))
        }
        #expect(try network.settle() < .seconds(6))
        #expect(network.agrees && network.secretHolders.count == 50)
        #expect(network.sites[1].log.digest(of: network.ids[0]) == network.sites[0].state.digest)
    }

    @Test("Diverged logs converge under loss, duplication and reordering", arguments: 0..<12)
    func unreliableLinks(seed: Int) throws {
        var network = Network(Array(repeating: Site(), count: 4), seed: seed)
        (network.loss, network.delay) = (0.2, .milliseconds(1)...(.milliseconds(600)))
        for index in 0..<3 { network.connect(index, index + 1) }
        try network.sites[0].run { try $0.appoint(adminX.publicKey) }
        for number in 0..<40 {
            try network.sites[0].run(as: adminX) { try $0.forget(node("\(number)"), through: 1) }
        }
        try network.sites[3].run { try $0.setPolicy(Array(repeating: 1, count: 1_152 * 20 - 117)) }
        try network.sites[2].run { try $0.withdraw([gamma], secret: secret("1")) }
        try network.settle()
        #expect(network.agrees && network.sites[3].state.entries.count == 44)
        #expect(network.secretHolders.count == 4)
        try network.sites[3].run(as: adminY) {
            try $0.takeOwnership(from: root, keeping: [], appointing: [], secret: secret("2"))
        }
        try network.settle()
        #expect(network.agrees && network.sites[0].state.owner == adminY.publicKey)
        #expect(network.secretHolders.count == 4)
    }

    @Test("A revocation that keeps 4,096 members arrives together with its rotation")
    func largeEntry() throws {
        var network = Network([Site(), Site()])
        let members = Dictionary(
            uniqueKeysWithValues: (0..<4_096).map { (node("\($0)"), Credential.token) })
        try network.sites[0].run {
            try $0.revoke([gamma: .token], keeping: members, secret: secret("1"))
        }
        network.connect(0, 1)
        #expect(try network.settle() < .seconds(2))
        #expect(network.sites[1].state.closings[.token]?.count == 4_096)
        #expect(network.sites[1].file == network.sites[0].file)
        #expect(network.sites[1].log.isSynchronized(with: network.ids[0]))
    }

    @Test("A pull of 2,000 entries takes fewer than 30 round trips")
    func manyEntries() throws {
        var network = Network([Site(), Site()])
        network.delay = .milliseconds(75)...(.milliseconds(75))
        network.sites[0].merge(try (0..<2_000).map { try sign(.admit([]), by: root, second: $0) })
        network.connect(0, 1)
        #expect(try network.settle() < .milliseconds(150) * 30)
        #expect(network.agrees)
    }

    @Test("A pull that no session is long enough for completes, although the log keeps changing")
    func interruptedPull() throws {
        var network = Network([Site(), Site()])
        try network.sites[0].run { try $0.setPolicy(Array(repeating: 1, count: 500_000)) }
        for round in 0..<10 {
            try network.sites[0].run { try $0.admit([node("\(round)")]) }
            network.connect(0, 1)
            try network.settle(within: .milliseconds(450))
            network.sites[1].log.disconnect(network.ids[0])
        }
        #expect(network.agrees)
    }

    @Test("Retries do not congest a link of 32 kbit/s")
    func slowLink() throws {
        var network = Network([Site(), Site()])
        network.byteTime = .microseconds(250)
        try network.sites[0].run { try $0.setPolicy(Array(repeating: 1, count: 300_000)) }
        network.connect(0, 1)
        #expect(try network.settle() < network.byteTime * 400_000)
        #expect(network.agrees)
    }

    @Test("One more entry costs a few frames, whatever the size of the log")
    func incremental() throws {
        var network = Network([Site(), Site()])
        network.sites[0].merge(try (0..<300).map { try sign(.admit([]), by: root, second: $0) })
        network.connect(0, 1)
        try network.settle()
        let before = network.frames
        try network.sites[0].run { try $0.admit([gamma]) }
        try network.settle()
        #expect(network.agrees && network.frames - before <= 12)
    }

    @Test("A node stops announcing to a peer that ignores the frames")
    func releasedPeer() throws {
        var network = Network([Site(), Site()])
        network.deaf = [1]
        try network.sites[0].run { try $0.admit([gamma]) }
        network.connect(0, 1)
        try network.settle()
        #expect(network.frames == 13)
        #expect(!network.sites[0].log.isSynchronized(with: network.ids[1]))
    }

    @Test("Nodes that reject each other's entries fall silent")
    func rivalOwners() throws {
        var network = Network([Site(), Site()])
        for (index, owner) in [adminX, adminY].enumerated() {
            try network.sites[index].run(as: owner) {
                try $0.takeOwnership(from: root, keeping: [], appointing: [gamma], secret: nil)
            }
        }
        network.connect(0, 1)
        #expect(try network.settle() < .seconds(1))
        #expect(!network.agrees && network.sites.allSatisfy { $0.raised.count == 1 })
    }

    @Test("The secret goes only to members, and a node accepts only the current one")
    func secrets() throws {
        var network = Network([Site(), Site(), Site(), Site()])
        network.nonMembers = [2]
        let revoked = network.ids[3]
        try network.sites[0].run { try $0.withdraw([revoked], secret: secret("1")) }
        for index in 1...3 { network.connect(0, index) }
        try network.settle()
        #expect(network.agrees && network.secretHolders == [0, 1])
        let (wrong, sender) = (AdminLogMessage.secret(secret("2")).encode(), network.ids[0])
        network.sites[2].step { $0.receive(wrong, from: sender, isMember: true, at: $1, into: &$2) }
        #expect(network.sites[2].savedSecret == nil)
    }

    @Test("A dismissal that brings back a discarded policy never leaves a node without one")
    func dismissalRevivesPolicy() throws {
        var owner = Site()
        try owner.run { try $0.appoint(adminX.publicKey) }
        try owner.run(as: adminX) { try $0.setPolicy([1]) }
        var other = owner
        try other.run(as: adminX) { try $0.setPolicy([2]) }
        try other.checkpoint(as: adminX)
        // Only the dismissal is among the recent entries.
        owner = try owner.restarted()
        try owner.run { try $0.dismiss(adminX.publicKey, omitting: [], keeping: [:], secret: nil) }
        var network = Network([owner, other])
        network.connect(0, 1)
        for _ in 0..<40 {
            try network.settle(within: .milliseconds(51))
            #expect(network.sites[1].state.policy != nil)
        }
        #expect(network.agrees && network.sites[1].state.policy?.content == [1])
    }

    @Test("A node that was off across a checkpoint catches up, and brings back no history")
    func offlineAcrossCheckpoint() throws {
        var site = Site()
        for version: UInt8 in 0..<50 { try site.run { try $0.setPolicy([version]) } }
        let sleeper = site
        try site.run { try $0.setPolicy([50]) }
        try site.checkpoint()
        var network = Network([try site.restarted(), sleeper])
        network.connect(0, 1)
        try network.settle()
        #expect(network.agrees && network.sites[1].state.entries.count == 2)
    }

    @Test("Malformed, unsolicited and strangers' frames change nothing during a pull")
    func rejectedFrames() throws {
        var (source, site) = (Site(), Site())
        let peer = node("peer")
        try source.run { try $0.admit([gamma]) }
        source.step { $0.connect(peer, at: $1, into: &$2) }
        let announcement = try #require(source.outbox.first).body
        site.step { $0.connect(peer, at: $1, into: &$2) }
        site.step { $0.receive(announcement, from: peer, isMember: true, at: $1, into: &$2) }
        #expect(site.log.isPulling)
        site.outbox = []
        let before = site.snapshot
        let other = gamma.bytes.bytes
        var frames: [[UInt8]] = [[], [9], announcement + [0]]
        frames.append([2] + [UInt8](repeating: 0, count: announcement.count - 1))
        frames.append([4] + other + [0, 0, 0, 0, 0, 1, 7])
        frames += [[5] + other, [6] + other, [3, 17]]
        frames.append([4] + source.state.digest.bytes + [0, 0, 255, 255, 255, 255])
        frames += announcement.indices.map { Array(announcement[..<$0]) }
        for frame in frames {
            site.step { $0.receive(frame, from: peer, isMember: true, at: $1, into: &$2) }
        }
        site.step { $0.receive(announcement, from: gamma, isMember: true, at: $1, into: &$2) }
        #expect(site.snapshot.changes(since: before) == [] && site.outbox.isEmpty)
        site.log.disconnect(peer)
        #expect(site.log.deadline == nil)
    }
}
