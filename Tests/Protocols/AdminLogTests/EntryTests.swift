import AdminLog
import Cryptography
import MeshBase
import Testing

@Suite("Admin log entries")
struct EntryTests {
    static let bodies: [AdminBody] = [
        .appoint(adminX.publicKey), .dismiss(adminX.publicKey, keeping: [.zero, node("e").bytes]),
        .transfer(
            OwnerTransfer(previous: adminY.publicKey, entries: [.zero], objects: [node("o").bytes])
                .signed(by: adminY, to: root.publicKey, meshID: meshID)),
        .invite(
            InvitationTerms(
                issuer: node("i"), validity: -5...9, groups: ["a", "b"],
                sponsors: [node("a"): 2, node("b"): 1])),
        .admit([node("a"), node("b")]),
        .revoke([node("a")], closing: [.token: [node("b")], .invitation(issuer: node("i")): []]),
        .rotate(SecretRotation(version: 3, secretHash: .zero, digest: node("d").bytes)),
        .policy(version: 2, content: [1, 2]), .forget(node("a"), through: 9),
        .join(InvitationUse(invitation: .zero, number: 4, node: node("a"))),
        .unknown(kind: 200, content: [5]),
    ]

    @Test(
        "An entry decodes to what was signed, and no modified copy is authentic", arguments: bodies)
    func roundTrip(_ body: AdminBody) throws {
        let entry = try sign(body, by: root)
        #expect(try AdminEntry(decoding: entry.bytes).body == body)
        #expect(entry.isAuthentic(meshID: meshID))
        #expect(!entry.isAuthentic(meshID: meshID.map { $0 + 1 }))
        for index in entry.bytes.indices {
            var bytes = entry.bytes
            bytes[index] ^= 1
            #expect((try? AdminEntry(decoding: bytes))?.isAuthentic(meshID: meshID) != true)
            #expect((try? AdminEntry(decoding: Array(entry.bytes[..<index]))) == nil)
        }
    }

    @Test("The encoding of every kind is stable")
    func layout() throws {
        let entries = try Self.bodies.map { try sign($0, by: root) }
        let batch = AdminEntry.encode(batch: entries)
        #expect(try AdminEntry.decode(batch: batch) == entries)
        #expect(
            sha256(batch).description
                == "b08dbb63c2c6266b11644570c015b6da4d5cfb882c01693a7c46cd4eb5d8cf68")
        let forget = try sign(.forget(node("a"), through: 9), by: root, second: 2)
        let fields: [[UInt8]] = [
            [10], root.publicKey.bytes.bytes, [0, 0, 0, 0, 0, 0, 0, 2], [0, 0, 0, 40],
            node("a").bytes.bytes, [0, 0, 0, 0, 0, 0, 0, 9],
        ]
        #expect(Array(forget.bytes.dropLast(64)) == Array(fields.joined()))
    }

    @Test("A list that is not strictly ascending is malformed")
    func rejectsUnsortedList() throws {
        let bytes = try sign(.admit([node("a"), node("b")]), by: root).bytes
        let (first, second) = (Array(bytes[49..<81]), Array(bytes[81..<113]))
        for list in [second + first, first + first] {
            var changed = bytes
            changed.replaceSubrange(49..<113, with: list)
            #expect(throws: DecodingFailure.field("order")) { try AdminEntry(decoding: changed) }
        }
    }

    @Test("A body outside its bounds cannot be signed")
    func bounds() {
        func invite(_ groups: Set<String>, _ sponsors: [NodeID: UInt16]) -> AdminBody {
            .invite(
                InvitationTerms(
                    issuer: node("i"), validity: 0...1, groups: groups, sponsors: sponsors))
        }
        let bodies: [AdminBody] = [
            invite([], [:]), invite([], [node("a"): 0]), invite([], [node("a"): 16_385]),
            invite(["a\n"], [node("a"): 1]), invite(Set((0...16).map { "g\($0)" }), [node("a"): 1]),
            .policy(version: 1, content: Array(repeating: 0, count: AdminLimits.entrySize)),
            .dismiss(root.publicKey, keeping: []),
            .unknown(kind: 1, content: node("a").bytes.bytes),
        ]
        for body in bodies { #expect(throws: DecodingFailure.self) { try sign(body, by: root) } }
    }

    @Test("A second signature is valid only for the new owner and lists that it was made for")
    func secondSignatureBinding() throws {
        let transfer = OwnerTransfer(previous: root.publicKey, entries: [], objects: [])
        var site = Site()
        let stolen = transfer.signed(by: root, to: adminX.publicKey, meshID: meshID)
        site.expectRejection(of: try sign(.transfer(stolen), by: adminY), .badSignature)
        let forged = transfer.signed(by: adminY, to: adminY.publicKey, meshID: meshID)
        site.expectRejection(of: try sign(.transfer(forged), by: adminY), .badSignature)
    }
}
