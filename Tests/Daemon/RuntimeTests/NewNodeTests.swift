import Cryptography
import Foundation
import MeshBase
import Runtime
import Storage
import Testing

@Suite("Defaults of a new node")
struct NewNodeTests {
    @Test("A founder whose keys were created by token new gets the new defaults")
    func founder() throws {
        let path = NSTemporaryDirectory() + "new-\(UUID().uuidString.prefix(8))"
        defer { try? FileManager.default.removeItem(atPath: path) }
        let directory = try StateDirectory(StateLocation(path: path))
        let seed = SecretBytes(copying: [UInt8](repeating: 1, count: 32))
        try IdentityFile.create(
            IdentitySecrets(signingSeed: seed, tunnelSecret: seed), in: directory)
        #expect(try NodeStore(directory).enablesDNSIntegrationByDefault)
    }
}
