import Cryptography
import MeshBase
import Testing
import Tunnel

@Suite("Changes through `wg set`")
struct TunnelKeyChangeTests {
    private let peer = StaticPublicKey(Bytes32([UInt8](repeating: 7, count: 32)).unsafelyUnwrapped)
    private let key = String(repeating: "a1", count: 32)

    private func change(_ lines: String...) -> TunnelKeyChange? {
        TunnelKeyChange(
            parsing: (["set=1"] + lines).map { $0 + "\n" }.joined() + "\n", peers: [peer])
    }

    @Test("wg set can change the private key and peers' preshared keys")
    func keys() throws {
        let own = try #require(change("private_key=\(key)"))
        #expect(own.privateKey?.secret.exposedCopy().hex == key)
        let shared = try #require(change("public_key=\(peer.bytes)", "preshared_key=\(key)"))
        #expect(shared.privateKey == nil)
        #expect(shared.presharedKeys[peer]??.exposedCopy().hex == key)
        let zeros = String(repeating: "00", count: 32)
        let removal = try #require(change("public_key=\(peer.bytes)", "preshared_key=\(zeros)"))
        #expect(removal.presharedKeys.mapValues { $0 == nil } == [peer: true])
    }

    @Test(
        "wg set cannot change any other setting",
        arguments: [
            "listen_port=7", "fwmark=1", "replace_peers=true", "private_key=12", "private_key",
            "preshared_key=\(String(repeating: "00", count: 32))",
            "public_key=\(String(repeating: "00", count: 32))",
        ])
    func wgSetRejectsOtherSettings(_ line: String) {
        #expect(change(line) == nil)
        #expect(change("private_key=\(key)", line) == nil)
        #expect(change("public_key=\(peer.bytes)", "remove=true") == nil)
    }
}
