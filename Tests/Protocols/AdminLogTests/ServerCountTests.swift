import AdminLog
import Cryptography
import MeshBase
import Testing

@Suite("The number of servers in the admin log") struct ServerCountTests {
    @Test("The last number wins, also with a clock that went back, and survives a restart")
    func lastNumberWins() throws {
        var site = Site()
        try site.run { try $0.scale(to: 5) }
        let early = AdminSigner(
            key: root, meshID: meshID, state: site.state, now: WallTime(seconds: -1))
        site.merge(try early.scale(to: 1).entries)
        #expect(try site.restarted().state.serverCount?.count == 1)
    }

    @Test("A later command replaces entries that its log lacked")
    func laterCommandReplacesUnknownEntries() throws {
        var (survivor, rebuilt) = (Site(), Site())
        for count in [3, 5, 1] { try survivor.run { try $0.scale(to: count) } }
        let later = WallTime(seconds: noon.seconds + 60)
        let signer = AdminSigner(key: root, meshID: meshID, state: rebuilt.state, now: later)
        rebuilt.merge(try signer.scale(to: 3).entries + survivor.log.exportedEntries)
        #expect(rebuilt.state.serverCount?.count == 3)
    }

    @Test("Only an owner's number counts, before and after transfers")
    func onlyOwnersCount() throws {
        var site = Site()
        try site.run { try $0.appoint(adminX.publicKey) }
        try site.run { try $0.scale(to: 3) }
        #expect(throws: AdminCommandProblem.notOwner) { try site.signer(adminX).scale(to: 1) }
        // Earlier releases store an admin's entry of any kind, and the digests must agree.
        let entry = try sign(.scale(ServerCount(version: .max, count: 1)), by: adminX)
        #expect(site.merge([entry]).rejected.isEmpty)
        #expect(site.state.serverCount?.count == 3)
        for (previous, owner) in [(root, adminY), (adminY, key("z"))] {
            try site.run(as: owner) {
                try $0.takeOwnership(from: previous, keeping: [], appointing: [], secret: nil)
            }
            #expect(site.state.serverCount?.count == 3)
        }
    }

    @Test("The encoding is stable")
    func encoding() throws {
        let entry = try sign(.scale(ServerCount(version: 258, count: 3)), by: root)
        #expect(entry.bytes.first == 17)
        #expect(Array(entry.bytes.dropFirst(45).dropLast(64)) == [0, 0, 0, 0, 0, 0, 1, 2, 3])
    }

    @Test("Any other number is an unknown entry", arguments: [0, 2, 7, 255] as [UInt8])
    func otherNumbersAreUnknown(count: UInt8) throws {
        var site = Site()
        let content: [UInt8] = [0, 0, 0, 0, 0, 0, 0, 1, count]
        #expect(
            site.merge([try sign(.unknown(kind: 17, content: content), by: root)]).rejected.isEmpty)
        #expect(site.state.serverCount == nil)
    }
}
