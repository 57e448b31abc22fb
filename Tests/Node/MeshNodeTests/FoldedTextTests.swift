import MeshNode
import Testing

@Suite("Text wrapping")
struct FoldedTextTests {
    @Test("Lines wrap at spaces and never inside a command")
    func wrappingKeepsCommandsIntact() {
        let text = "  if it is lost for good, say `edgevpn-swift cluster remove n2-ab12cd` there"
        #expect(
            text.folded(to: 40, indent: 4) == [
                "  if it is lost for good, say",
                "    `edgevpn-swift cluster remove n2-ab12cd`",
                "    there",
            ])
        #expect("short `a b`".folded(to: 40, indent: 2) == ["short `a b`"])
        #expect("`a` and `b c`".folded(to: 9, indent: 0) == ["`a` and", "`b c`"])
        #expect("".folded(to: 9, indent: 0) == [""])
    }
}
