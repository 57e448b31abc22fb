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

    @Test(
        "UTF-16 is converted in either byte order, with or without a BOM",
        arguments: [true, false], [true, false])
    func utf16IsRead(isLittle: Bool, hasMark: Bool) {
        let units = Array(((hasMark ? "\u{FEFF}" : "") + "key: ä €\r\n").utf16)
        let bytes = units.flatMap { unit in
            let pair = [UInt8(unit >> 8), UInt8(unit & 255)]
            return isLittle ? pair.reversed() : pair
        }
        #expect(read(bytes) == "key: ä €\n")
    }

    @Test("Zero-width characters are removed and no-break spaces become spaces")
    func normalizesInvisibleCharacters() {
        #expect(read(Array("\u{FEFF}a\u{200B}b\u{2060}\u{A0}c\u{202F}d".utf8)) == "ab c d")
        #expect(read(Array("straight — as it is\n".utf8)) == "straight — as it is\n")
    }

    @Test("Bytes that are not valid text are left unchanged")
    func invalidTextIsUnchanged() {
        for bytes: [UInt8] in [[], [0], [0xFF], [0xE2], [0xC2], [0xFF, 0xFE], [0xE4, 10, 0x80]] {
            #expect(normalizedText(bytes) == bytes)
        }
    }
}
