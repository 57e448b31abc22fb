import Cryptography
import Testing

@Suite("SHA-1 against RFC 3174")
struct SHA1VectorTests {
    /// Section 7.3: the string, how often it is repeated, and its hash.
    @Test(
        "Digests match the test cases in section 7.3",
        arguments: [
            ("abc", 1, "a9993e364706816aba3e25717850c26c9cd0d89d"),
            (
                "abcdbcdecdefdefgefghfghighijhijkijkljklmklmnlmnomnopnopq", 1,
                "84983e441c3bd26ebaae4aa1f95129e5e54670f1"
            ),
            ("a", 1_000_000, "34aa973cd4c4daa4f61eeb2bdbad27316534016f"),
            (
                "0123456701234567012345670123456701234567012345670123456701234567", 10,
                "dea356a2cddd90c7a7ecedc5ebb563934f460452"
            ),
            ("", 1, "da39a3ee5e6b4b0d3255bfef95601890afd80709"),
        ])
    func digestsMatchRFCVectors(_ text: String, _ times: Int, _ expected: String) {
        let message = [UInt8](String(repeating: text, count: times).utf8)
        #expect(sha1(message).hex == expected)
    }
}
