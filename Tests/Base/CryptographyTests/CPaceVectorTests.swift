import Cryptography
import MeshBase
import Testing

/// Appendix "Test vector for CPace using group ristretto255 and hash SHA-512" of draft-irtf-cfrg-cpace-21.
@Suite("CPace against draft-irtf-cfrg-cpace-21")
struct CPaceVectorTests {
    private static func bytes(_ text: String) throws -> [UInt8] {
        try #require([UInt8](hex: text))
    }

    private func side(_ scalar: String) throws -> CPace {
        CPace(
            password: Array("Password".utf8),
            channel: Array("\u{0B}A_initiator\u{0B}B_responder".utf8),
            session: try Self.bytes("7e4b4791d6a8ef019b936c79fb7f2c57"),
            randomness: SecretBytes(copying: try Self.bytes(scalar)))
    }

    @Test("The shares and the session key match the draft's vector")
    func sharesAndKeyMatchDraftVector() throws {
        let first = try side("da3d23700a9e5699258aef94dc060dfda5ebb61f02a5ea77fad53f4ff0976d08")
        let second = try side("d2316b454718c35362d83d69df6320f38578ed5984651435e2949762d900b80d")
        #expect(
            first.share.hex == "d6bac480f2c386c394efc7c47adb9925dcd2630b64f240c50f8d0eec482b9157")
        #expect(
            second.share.hex == "3ea7e0b19560d7c0b0f5734f63b955286dfa8232b5ebe63324e2d9e7433f7258")
        let key =
            "b69effbf61b51d56401c0f65601abe428de8206feaaf0e32198896dcae7b35cd"
            + "2b38950a39dfd5d4a79164614c2984f7daa460b588c1e80c3fa2068af7900447"
        let (data, other) = (Array("ADa".utf8), Array("ADb".utf8))
        #expect(
            first.sessionKey(with: second.share, as: .initiator, ownData: data, peerData: other)?
                .hex == key)
        #expect(
            second.sessionKey(with: first.share, as: .responder, ownData: other, peerData: data)?
                .hex == key)
    }

    @Test(
        "An invalid or identity share gives no session key",
        arguments: [
            String(repeating: "00", count: 32), String(repeating: "ff", count: 32), "00",
        ])
    func invalidShareYieldsNoKey(_ share: String) throws {
        let side = try side("da3d23700a9e5699258aef94dc060dfda5ebb61f02a5ea77fad53f4ff0976d08")
        #expect(side.sessionKey(with: try Self.bytes(share), as: .initiator) == nil)
    }
}
