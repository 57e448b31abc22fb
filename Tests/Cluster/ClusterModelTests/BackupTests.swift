import ClusterModel
import Cryptography
import MeshBase
import Testing

@Suite("Backup files")
struct BackupTests {
    private static func secret(_ byte: UInt8) -> SecretBytes {
        SecretBytes(copying: [UInt8](repeating: byte, count: 32))
    }

    private let owner = SigningKey(seed: secret(1))
    private let server = SigningKey(seed: secret(2))

    private func file(snapshot: [UInt8]) throws -> [UInt8] {
        let key = Self.secret(3)
        let header = try #require(
            BackupHeader(
                meshID: [UInt8](repeating: 9, count: 16), owner: owner.publicKey, fileKey: key,
                createdUnixSeconds: 1_800_000_000, signer: server))
        let (mesh, datastore) = (
            BackupSectionWriter(.mesh, fileKey: key), BackupSectionWriter(.datastore, fileKey: key)
        )
        return header.encoded + mesh.append([7], to: BackupEntry.adminLog) + mesh.finish()
            + datastore.append(snapshot, to: BackupEntry.snapshot) + datastore.finish()
    }

    private func entries(in file: [UInt8]) throws(BackupError) -> [String: [UInt8]] {
        let header = try BackupHeader(decoding: Array(file.prefix(BackupHeader.encodedCount)))
        guard let key = header.fileKey(openedWith: owner) else { throw .altered }
        var rest = file.dropFirst(BackupHeader.encodedCount)
        let reader = BackupReader(fileKey: key) { count in
            defer { rest = rest.dropFirst(count) }
            return Array(rest.prefix(count))
        }
        var entries: [String: [UInt8]] = [:]
        while let chunk = try reader.next() { entries[chunk.name, default: []] += chunk.bytes }
        return entries
    }

    @Test("Only the owner key opens a backup", arguments: [0, 1, 65_536, 150_000])
    func roundTrip(size: Int) throws {
        let snapshot = (0..<size).map { UInt8(truncatingIfNeeded: $0) }
        let bytes = try file(snapshot: snapshot)
        #expect(
            try entries(in: bytes) == [BackupEntry.adminLog: [7], BackupEntry.snapshot: snapshot])
        let header = try BackupHeader(decoding: bytes)
        #expect(header.origin == server.publicKey && header.fileKey(openedWith: server) == nil)
    }

    @Test("Every changed byte, every truncation and an appended byte are rejected")
    func damage() throws {
        let bytes = try file(snapshot: [1, 2, 3])
        for index in bytes.indices {
            var altered = bytes
            altered[index] ^= 1
            #expect(throws: BackupError.self, "byte \(index)") { try entries(in: altered) }
            #expect(throws: BackupError.self, "\(index) bytes") {
                try entries(in: Array(bytes[..<index]))
            }
        }
        #expect(throws: BackupError.altered) { try entries(in: bytes + [0]) }
    }

    private static func id(_ time: UInt64, _ series: String = "0000000a") -> BackupID {
        BackupID(createdUnixSeconds: time, series: series, hash: .zero)
    }

    @Test("Backups of a new, empty cluster do not displace the last one of the lost cluster")
    func retention() {
        let stored = [Self.id(1), Self.id(2)] + (3...6).map { Self.id($0, "0000000b") }
        #expect(BackupID.surplus(among: stored, keeping: 2).map(\.createdUnixSeconds) == [1, 3, 4])
    }

    @Test("A backup is due when it is old, far in the future, or of another cluster or owner")
    func due() {
        let (id, age) = (Self.id(100_000), BackupID.interval)
        #expect(id.isCurrent(in: id.series, within: age, at: 100_000 + age))
        #expect(!id.isCurrent(in: id.series, within: age, at: 100_001 + age))
        #expect(!id.isCurrent(in: id.series, within: age, at: 0))
        #expect(!id.isCurrent(in: "0000000b", within: age, at: 100_000))
    }

    @Test(
        "An ID from another machine cannot leave the directory",
        arguments: [
            "", "1-0000000a", "../1-0000000a-0000000000000000", "1-0000000a-000000000000000/",
            "+1-0000000a-0000000000000000",
        ])
    func invalidID(text: String) {
        #expect(BackupID(text) == nil)
        #expect(BackupID(Self.id(1).description) == Self.id(1))
    }
}
