import Kairos
import MeshBase
import MeshNode
import Testing

/// The mesh IDs are what `token show` of 0.6.0 prints. A change would move machines to another mesh.
@Suite("The meshes of edgevpn tokens") struct EdgevpnTokenVectorTests {
    private static func key(_ letter: Character) -> String { String(repeating: letter, count: 43) }

    private static let file: String = """
        otp:
          dht:
            interval: 360
            key: \(key("a"))
            length: 43
          crypto:
            interval: 360
            key: \(key("b"))
            length: 43
        room: \(key("c"))
        rendezvous: \(key("d"))
        mdns: \(key("e"))
        max_message_size: 20971520

        """

    private func meshID(of bytes: some Sequence<UInt8>) throws -> String? {
        try EdgevpnToken.token(inAnyStyle: Array(bytes).base64)?.meshID.hex
    }

    @Test("Every way to save the settings gives one mesh")
    func knownSettings() throws {
        let (file, mesh) = (Self.file, "fe031c680ce8f937dca095264e61623b")
        let flowStyle = """
            {otp: {dht: {interval: 360, key: \(Self.key("a")), length: 43}, \
            crypto: {interval: 360, key: \(Self.key("b")), length: 43}}, room: \(Self.key("c")), \
            rendezvous: \(Self.key("d")), mdns: \(Self.key("e")), max_message_size: 20971520}
            """
        let texts: [String] = [
            file, file.replacing("\n", with: "\r\n"), file.replacing("\n", with: "\r"),
            "\u{FEFF}" + file, file.replacing(": ", with: ":\u{A0}"),
            file.replacing("room", with: "ro\u{200B}om"), "# x\n---\n" + file,
            file.replacing(Self.key("c"), with: "\"\(Self.key("c"))\""), flowStyle,
        ]
        for text in texts { #expect(try meshID(of: text.utf8) == mesh, "\(text)") }
        for units in [file.utf16, ("\u{FEFF}" + file).utf16] {
            #expect(try meshID(of: units.flatMap { [UInt8($0 & 255), UInt8($0 >> 8)] }) == mesh)
            #expect(try meshID(of: units.flatMap { [UInt8($0 >> 8), UInt8($0 & 255)] }) == mesh)
        }
    }

    @Test(
        "With an unknown setting, only line endings and the kind of space are ignored",
        arguments: [
            ("extra: 1\n", "5465e37b464f4c13b7f0408cd98b6115"),
            ("extra: 1\r\n", "5465e37b464f4c13b7f0408cd98b6115"),
            ("extra:\u{202F}1\n\n\n", "5465e37b464f4c13b7f0408cd98b6115"),
            ("extra:  1\n", "bb0c458862fd5b9a927b24f0effca43d"),
        ])
    func unknownSetting(line: String, mesh: String) throws {
        #expect(try meshID(of: (Self.file + line).utf8) == mesh)
    }
}
