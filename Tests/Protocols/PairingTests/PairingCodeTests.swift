import Cryptography
import MeshBase
import Pairing
import Testing

@Suite("Pairing codes")
struct PairingCodeTests {
    private let key = NodeID(Bytes32(word0: 1 << 63, word1: 2, word2: 3, word3: 0xFF))

    private func code(_ seed: UInt64) -> PairingCode {
        var random = SeededGenerator(seed: seed)
        return PairingCode(key: key, random: &random)
    }

    @Test("Both code forms parse regardless of case, whitespace and look-alike letters")
    func codeParsingIsLenient() throws {
        for seed in 0..<200 as Range<UInt64> {
            let code = code(seed)
            #expect(code.short.utf8.count == 9 && code.long.utf8.count == 60)
            #expect(try PairingCode(parsing: code.long) == code)
            #expect(try PairingCode(parsing: " \(code.long.lowercased())\n") == code)
            var short = code
            short.key = nil
            #expect(try PairingCode(parsing: code.short) == short)
            let misread = code.short.replacing("1", with: "l").replacing("0", with: "o")
            #expect(try PairingCode(parsing: misread) == short)
        }
    }

    @Test("The check digit detects every single wrong character")
    func checkDigitDetectsSingleErrors() throws {
        let right = Array(code(5).digits)
        for position in right.indices {
            for other in "0123456789ABCDEFGHJKMNPQRSTVWXYZ" where other != right[position] {
                var wrong = right
                wrong[position] = other
                #expect(throws: PairingCodeError.misspelled) {
                    try PairingCode(parsing: String(wrong))
                }
            }
        }
    }

    @Test(
        "A string with an invalid length or character is rejected",
        arguments: ["", "K7QM", "K7QM-3F9X-1", "K7QM3F9Xü", "K7QM_3F9", "UUUU-UUUU"])
    func rejectsInvalidCode(_ text: String) {
        #expect(throws: PairingCodeError.self) { try PairingCode(parsing: text) }
    }

    @Test("The 256 pairing words have distinct three-letter prefixes")
    func wordPrefixesAreDistinct() {
        #expect(PairingWords.list.count == 256)
        #expect(Set(PairingWords.list.map { $0.prefix(3) }).count == 256)
    }
}
