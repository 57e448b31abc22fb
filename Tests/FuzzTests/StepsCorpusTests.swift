import Foundation
import NamesFuzzing
import PathsFuzzing
import Testing

/// What fuzzing found worth keeping is played at every run; a failure traps and ends the run.
@Suite struct StepsCorpusTests {
    private func corpus(_ part: String) throws -> [[UInt8]] {
        let files = try FileManager.default.contentsOfDirectory(
            at: URL(filePath: #filePath).deletingLastPathComponent().appending(
                path: "Corpus/\(part)"),
            includingPropertiesForKeys: nil)
        #expect(files.count >= 20)
        return try files.map { Array(try Data(contentsOf: $0)) }
    }

    @Test func noLieAndNoRecordingSilencesAPeer() throws {
        for input in try corpus("contacts") { fuzzContacts(input) }
    }

    @Test func nothingOnTheLinkHidesAMember() throws {
        for input in try corpus("multicast") { fuzzMulticast(input) }
    }
}
