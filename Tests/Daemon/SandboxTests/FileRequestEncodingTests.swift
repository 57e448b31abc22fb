import MeshBase
import Sandbox
import Storage
import Testing

@Suite("The encoding of file requests") struct FileRequestEncodingTests {
    @Test(
        "A request decodes to itself, and only from its exact bytes",
        arguments: [
            FileRequest.status("/é"), .makeDirectory("/a", mode: 0o755),
            .restrict("/a", mode: 0o700), .names(""), .open("/a", .read), .open("/a", .readWrite),
            .open("/a", .readWriteCreating), .open("/a", .replacing), .rename("/a", to: "/b"),
            .remove("/a\0b"), .synchronizeDirectory("/"), .isDurable("/a"),
        ])
    func roundTrip(_ request: FileRequest) throws {
        let bytes = request.encoded
        #expect(try FileRequest(decoding: bytes) == request)
        for invalid in bytes.indices.map({ Array(bytes[..<$0]) }) + [bytes + [0]] {
            #expect(throws: DecodingFailure.self) { try FileRequest(decoding: invalid) }
        }
    }

    @Test(
        "An unknown operation or access, a false length and a path that is not UTF-8 are rejected",
        arguments: [
            [9, 0, 0, 0, 0], [4, 0, 0, 0, 0, 4], [0, 255, 255, 255, 255, 47], [0, 0, 0, 0, 1, 255],
        ] as [[UInt8]])
    func invalid(_ bytes: [UInt8]) {
        #expect(throws: DecodingFailure.self) { try FileRequest(decoding: bytes) }
    }

    @Test("A file's status decodes to itself")
    func status() throws {
        let status = FileStatus(kind: .directory, mode: 0o1700, owner: 65_523, device: 1 << 40)
        #expect(try FileStatus(decoding: status.encoded) == status)
    }
}
