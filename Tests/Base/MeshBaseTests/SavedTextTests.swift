import MeshBase
import Testing

@Suite("Text file normalization")
struct SavedTextTests {
    private func read(_ bytes: [UInt8]) -> String {
        String(decoding: normalizedText(bytes), as: UTF8.self)
    }

    @Test("CR and CRLF line endings become LF")
    func normalizesLineEndings() {
        #expect(read(Array("a\r\nb\rc\n\r\nd\r".utf8)) == "a\nb\nc\n\nd\n")
    }

    @Test("A byte order mark selects UTF-16", arguments: [true, false])
    func utf16IsRead(isLittle: Bool) {
        let units = Array("\u{FEFF}key: ä €\r\n".utf16)
        let bytes = units.flatMap { unit in
            let pair = [UInt8(unit >> 8), UInt8(unit & 255)]
            return isLittle ? pair.reversed() : pair
        }
        #expect(read(bytes) == "key: ä €\n")
        #expect(utf8Bytes(ofFile: Array(bytes[2...])) == Array(bytes[2...]))
    }

    @Test("Zero-width characters are removed and no-break spaces become spaces")
    func normalizesInvisibleCharacters() {
        #expect(read(Array("\u{FEFF}a\u{200B}b\u{2060}\u{A0}c\u{202F}d".utf8)) == "ab c d")
        #expect(read(Array("straight — as it is\n".utf8)) == "straight — as it is\n")
    }

    @Test(
        "A saved file with damaged text outside a comment is rejected with that line",
        arguments: [
            // Latin-1 in a value, also after a # that begins no comment.
            ([0x61, 10, 0x62, 0x3A, 0x20, 0xE9], 2), ([0x61, 0x23, 0xE9], 1),
            // UTF-16 that is truncated, has half a surrogate pair, or has no byte order mark.
            ([0xFF, 0xFE, 0x37, 0, 0x37], 1), ([0xFF, 0xFE, 0x37, 0, 0, 0xD8], 1),
            ([0x37, 0, 0x37, 0], 1),
        ] as [([UInt8], Int)])
    func damagedText(bytes: [UInt8], line: Int) {
        let problem = #expect(throws: EncodingProblem.self) { try savedText(bytes) }
        #expect(problem?.line == line)
    }

    @Test("A comment may be in Latin-1")
    func latin1Comment() throws {
        #expect(try savedText([0x23, 0xE9, 10, 0x61, 9, 0x23, 0xE9]) == "#\u{FFFD}\na\t#\u{FFFD}")
    }

    @Test("Bytes that are not valid text are left unchanged")
    func invalidTextIsUnchanged() {
        for bytes: [UInt8] in [[], [0], [0xFF], [0xE2], [0xC2], [0xE4, 10, 0x80]] {
            #expect(normalizedText(bytes) == bytes)
        }
    }
}
