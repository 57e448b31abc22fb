import JSONCoding
import HTTPAPI
import MeshBase
import MeshNode
import Testing

@Suite("The JSON of doctor's findings")
struct DiagnosticJSONTests {
    private struct Released: Decodable, Equatable {
        let code: String
        let section: String
        let level: String
        let text: String
        let fix: String?
    }

    private let remedy: Remedy = Remedy(.shell("a")).then(.shell("b")).or(.manual("c"), "if d")
        .or(.manual("e"))

    @Test(
        "Every level has one of the three released values, and keeps its verdict and its steps",
        arguments: [
            (Diagnostic.Level.good, "good"), (.detail, "note"), (.note, "note"),
            (.starting, "note"), (.waiting, "note"), (.problem, "problem"), (.outage, "problem"),
        ])
    func levels(level: Diagnostic.Level, published: String) throws {
        let finding = Diagnostic(.noPeers, level, "t", remedy: remedy)
        let json = try encodeJSON(finding)
        #expect(
            try decodeJSON(Released.self, from: json)
                == Released(
                    code: "no-peers", section: "paths", level: published, text: "t",
                    fix: "run `a`, then run `b`; if d, c; otherwise, e"))
        let decoded = try decodeJSON(Diagnostic.self, from: json)
        #expect(Verdict([decoded]) == Verdict([finding]))
        #expect(decoded.needsAttention == finding.needsAttention)
        #expect(decoded.remedy.instructions == remedy.instructions)
    }

    @Test("A note whose remedy is to wait asks for no action, also in another process")
    func waitingNote() throws {
        let note = Diagnostic(
            .noPeers, .note, "t", remedy: Remedy(.wait(.seconds(1), because: "r")))
        #expect(try !decodeJSON(Diagnostic.self, from: encodeJSON(note)).needsAttention)
    }

    @Test("A finding of 0.4.0, and one with a later release's kind, decode as notes")
    func otherReleases() throws {
        for extra in ["", #", "kind": "new""#] {
            let json =
                #"{"code": "c", "section": "s", "level": "note", "text": "t", "fix": "f"\#(extra)}"#
            let finding = try decodeJSON(Diagnostic.self, from: Array(json.utf8))
            #expect(finding.level == .note && finding.fix == "f")
        }
    }
}
