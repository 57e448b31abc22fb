import Bootstrap
import Foundation
import MeshBase
import MeshNode
import Testing

/// The file that `edgevpn -g -b` encodes, with test keys.
private let yaml = """
    otp:
      dht:
        interval: 360
        key: AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA
        length: 43
      crypto:
        interval: 360
        key: BBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBB
        length: 43
    room: CCCCCCCCCCCCCCCCCCCCCCCCCCCCCCCCCCCCCCCCCCC
    rendezvous: DDDDDDDDDDDDDDDDDDDDDDDDDDDDDDDDDDDDDDDDDDD
    mdns: EEEEEEEEEEEEEEEEEEEEEEEEEEEEEEEEEEEEEEEEEEE
    max_message_size: 20971520

    """

@Suite("Meshes derived from edgevpn tokens")
struct EdgevpnTokenTests {
    private let text = Array(yaml.utf8).base64

    /// Every release must derive the same mesh, so these values must never change.
    @Test("Every machine derives the same mesh from an edgevpn token")
    func everyMachineDerivesTheSameMesh() throws {
        let token = try #require(try EdgevpnToken.token(from: text))
        #expect(token.isDerived)
        #expect(token.meshID.hex == "92abbb9f17396d2f869b53336972ef61")
        #expect(
            "\(token.root)" == "adfd990ecb43a2db7ad445f578a30b25214c96354349f425bb5afae739d6cb3e")
        #expect(token.policy == nil && token.grantsVoters)
        var wrapped = text
        wrapped.insert("\n", at: wrapped.index(wrapped.startIndex, offsetBy: 76))
        #expect(try EdgevpnToken.token(from: " \(wrapped)\n")?.text == token.text)
        // The result is an ordinary token.
        #expect(try NetworkToken(parsing: token.text).text == token.text)
    }

    /// edgevpn treats equal settings as one network, regardless of formatting.
    @Test("A reformatted edgevpn file yields the same mesh")
    func reformattedFileYieldsSameMesh() throws {
        let lines = yaml.split(separator: "\n").map(String.init)
        let quoted = lines.map { line in
            guard let space = line.range(of: ": ") else { return line }
            return line.replacingCharacters(in: space, with: ": \"") + "\"  # ours"
        }
        let mesh = try #require(try EdgevpnToken.token(from: text)).meshID
        for saved in [
            lines.joined(separator: "\n"), yaml + "\n", lines.joined(separator: "\r\n"),
            "\u{FEFF}" + yaml, "---\n# of the north\n" + yaml, quoted.joined(separator: "\n"),
            (lines[9...] + lines[..<9]).joined(separator: "\n"),
        ] {
            let token = try EdgevpnToken.token(from: Array(saved.utf8).base64)
            #expect(token?.meshID == mesh, "\(saved)")
        }
        let longer = Array((yaml + "other: 1\n").utf8).base64
        #expect(try EdgevpnToken.token(from: longer)?.meshID != mesh)
    }

    @Test("A file whose otp block is removed or commented out yields a mesh of its own")
    func fileWithoutKeys() throws {
        let lines = yaml.split(separator: "\n").map(String.init)
        let names = Array(lines[9...])
        func mesh(_ lines: [String]) throws -> [UInt8]? {
            try EdgevpnToken.token(from: Array(lines.joined(separator: "\n").utf8).base64)?.meshID
        }
        let own = try #require(try mesh(names))
        #expect(try own != mesh(lines))
        #expect(try mesh(lines[..<9].map { "# " + $0 } + names) == own)
        #expect(try mesh(["otp:"] + lines[1..<9].map { "# " + $0 } + names) == own)
        #expect(try mesh(["room: lab"] + names.dropFirst()) == nil)
        // This style is converted before it is hashed.
        #expect(try mesh(["otp: {dht: {key: a}}"] + names) == nil)
    }

    @Test("The request changes the derived token's policy but not its mesh")
    func requestChangesOnlyPolicy() throws {
        var request = TokenRequest()
        request.policy = BootstrapPolicy(voterLimit: 3)
        let three = try #require(try EdgevpnToken.token(from: text, request: request))
        request.policy = BootstrapPolicy(voterLimit: 5)
        let five = try #require(try EdgevpnToken.token(from: text, request: request))
        #expect(three.policy == BootstrapPolicy(voterLimit: 3))
        #expect(three.meshID == five.meshID && three.root == five.root)
        #expect(three.discoverySecret.exposedCopy() == five.discoverySecret.exposedCopy())
        #expect(three.text != five.text)
    }

    @Test("A different edgevpn token yields a different mesh")
    func differentTokenYieldsDifferentMesh() throws {
        let other = Array(yaml.replacing("AAAA", with: "AAAB").utf8).base64
        let token = try #require(try EdgevpnToken.token(from: text))
        let second = try #require(try EdgevpnToken.token(from: other))
        #expect(token.meshID != second.meshID && token.root != second.root)
    }

    @Test("Text that is not an edgevpn token yields no mesh")
    func rejectsNonEdgevpnToken() throws {
        let short = yaml.replacing(String(repeating: "B", count: 43), with: "BBBB")
        let others = [
            "", "evpn1abc", "hello", Array("otp:\n  key: x\n".utf8).base64,
            Array(short.utf8).base64, Array(yaml.utf8.prefix(60)).base64, yaml,
            String(repeating: "QUFB", count: 20_000),
        ]
        for text in others { #expect(try EdgevpnToken.token(from: text) == nil) }
    }
}
