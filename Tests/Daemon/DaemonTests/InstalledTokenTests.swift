import Bootstrap
import Daemon
import Foundation
import Logging
import MeshBase
import MeshNode
import Testing

@Suite("The installed token after the bootstrap")
final class InstalledTokenTests {
    private let directory: String = NSTemporaryDirectory() + "/token-\(UUID())"
    private let token: NetworkToken
    private var path: String { directory + "/token" }

    init() throws {
        var (request, random) = (TokenRequest(), SeededGenerator(seed: 1))
        request.policy = BootstrapPolicy(voterLimit: 3)
        token = try NetworkToken.make(request, random: &random).token
        try FileManager.default.createDirectory(
            atPath: directory, withIntermediateDirectories: true)
        try (token.text + "\r\n").write(toFile: path, atomically: false, encoding: .utf8)
    }

    deinit { try? FileManager.default.removeItem(atPath: directory) }

    private func restrict(_ file: String, ofMesh meshID: [UInt8]) throws -> NetworkToken {
        let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        InstalledToken.restrict(ofMesh: meshID, at: file, logger: logger)
        return try parseToken(inFile: file, path: "")
    }

    @Test("The file keeps the mesh and its policy, and loses the issuer of voters")
    func losesVoterIssuer() throws {
        let stored = try restrict(path, ofMesh: token.meshID)
        #expect(!stored.grantsVoters && stored.isFromCluster && !stored.hasLocalPolicy)
        #expect(stored.meshID == token.meshID && stored.policy == token.policy)
        #expect(stored.issuer(for: .member) != nil)
        #expect(try restrict(path, ofMesh: token.meshID).text == stored.text)
    }

    @Test("The token of another mesh, and a symbolic link, stay unchanged")
    func sparesOtherFiles() throws {
        #expect(try restrict(path, ofMesh: token.meshID.reversed()).text == token.text)
        let link = directory + "/link"
        try FileManager.default.createSymbolicLink(atPath: link, withDestinationPath: path)
        #expect(try restrict(link, ofMesh: token.meshID).text == token.text)
    }
}
