import ProcessSupport
import Testing

@Suite("Terminal output")
struct TerminalTests {
    @Test(
        "Control and bidirectional characters are escaped",
        arguments: [
            ("a\u{1B}[2Jb", #"a\u{1B}[2Jb"#), ("a\nb", #"a\nb"#), ("a\u{202E}b", #"a\u{202E}b"#),
            ("zürich", "zürich"),
        ])
    func escapes(text: String, expected: String) {
        #expect(text.printable == expected)
    }

    @Test("A table aligns its columns after escaping the cells")
    func alignsColumns() {
        #expect(table(["NAME", "STATE"], [["a\tbc", "up"]]) == "NAME   STATE\na\\tbc  up")
    }

    @Test(
        "Byte counts use binary units",
        arguments: [(1_023, "1023 B"), (1_536, "1.5 KiB"), (1 << 40, "1.0 TiB")]
            as [(UInt64, String)])
    func byteCounts(bytes: UInt64, expected: String) {
        #expect(byteCount(bytes) == expected)
    }
}
