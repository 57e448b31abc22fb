import Administration
import Cryptography
import Foundation
import MeshBase
import ProcessSupport
import Testing

@Suite("Finding admin keys")
struct AdminKeyStoreTests {
    private let passwd = "root:x:0:0::/root:/bin/sh\nann:x:1000:1000:Ann:/users/ann:/bin/sh\n"

    private func directories(_ environment: [String: String], user: UInt32) -> [String] {
        AdminKeyStore(environment: environment, user: user, passwd: passwd).directories
    }

    @Test("The store is in the user's configuration directory")
    func ownDirectory() {
        #expect(directories(["HOME": "/h"], user: 1_000) == ["/h/.config/edgevpn"])
        #expect(directories(["HOME": "/h", "XDG_CONFIG_HOME": "/x"], user: 0) == ["/x/edgevpn"])
        #expect(directories(["HOME": "relative"], user: 1_000) == ["/users/ann/.config/edgevpn"])
        #expect(directories(["SUDO_UID": "1000"], user: 7) == [])
    }

    @Test(
        "Under sudo, root saves in its own directory and also reads the invoking user's",
        arguments: ["/root", "/users/ann"])
    func sudo(home: String) {
        #expect(
            directories(["HOME": home, "SUDO_UID": "1000"], user: 0) == [
                "/root/.config/edgevpn", "/users/ann/.config/edgevpn",
            ])
    }

    @Test("The store returns the mesh's most privileged key, and never a key that is not accepted")
    func selection() throws {
        let home = NSTemporaryDirectory() + "keys-\(UUID().uuidString.prefix(8))"
        defer { try? FileManager.default.removeItem(atPath: home) }
        let store = AdminKeyStore(environment: ["HOME": home], user: 1_000, passwd: "")
        let mesh = [UInt8](repeating: 1, count: 16)
        let otherMesh = [UInt8](repeating: 2, count: 16)
        var ids: [String] = []
        for (seed, meshID) in [(UInt8(1), mesh), (2, mesh), (3, otherMesh)] {
            let secret = SecretBytes(copying: [UInt8](repeating: seed, count: 32))
            let key = AdminKey(SigningKey(seed: secret), meshID: meshID)
            _ = try store.save(key)
            ids.append("\(key.id)")
        }
        try "damaged".write(
            toFile: "\(home)/.config/edgevpn/0.key", atomically: true, encoding: .utf8)
        for accepted in [[ids[0], ids[1]], [ids[1], ids[0]]] {
            #expect("\(try store.find(meshID: mesh, accepted: accepted).key.id)" == accepted[0])
        }
        #expect(throws: CommandFailure.self) { try store.find(meshID: mesh, accepted: [ids[2]]) }
    }

    @Test("An invitation's lifetime needs a positive number and a unit")
    func lifetime() throws {
        #expect(try AdminSession.lifetime("90m") == .seconds(5_400))
        #expect(try AdminSession.lifetime("7D") == .seconds(604_800))
        #expect(try AdminSession.lifetime("ever") == nil)
        for text in ["", "1", "h", "0s", "-1h", "1.5h", "99999999999999999d"] {
            #expect(throws: CommandFailure.self) { try AdminSession.lifetime(text) }
        }
    }
}
