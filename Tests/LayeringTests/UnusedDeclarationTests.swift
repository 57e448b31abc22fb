import Foundation
import Testing

/// Declarations that nothing uses, found by their names alone: a name that stands in the sources once
/// is declared and never used. Overloads and common names escape it.
@Suite struct UnusedDeclarationTests {
    /// Called by name from outside, by a protocol of a library or the operating system.
    private static let calledByOthers: Set<String> = [
        "InboundIn", "channelRead", "userInboundEventTriggered", "errorCaught",  // NIO
        "checkIsolated", "unownedExecutor", "debugDescription",  // Swift
        "Default", "PlaceHolder",  // fields that Kairos reads
        "Program",  // @main
    ]

    /// What only tests use, since they cannot see or do it otherwise.
    private static let forTests: Set<String> = [
        "knownSources", "knownOwners", "everyMemberSupports", "skipsUnknown", "enterNew", "inject",
        "recordedDatagrams",
    ]

    @Test func everyDeclarationIsUsed() throws {
        // The simulator's users are the simulations in Tests.
        let users = ["Sources", "Benchmarks", "Tests/SimulationTests", "Tests/ScaleTests"]
        let usesOfProduct = try Self.wordCounts(in: users)
        // So are the fuzz targets, which keep nothing of the product alive.
        let usesOfSimulator = try usesOfProduct.merging(
            Self.wordCounts(in: ["Tests/FuzzTests"]), uniquingKeysWith: +)
        let declaration = try Regex(
            #"\b(func|var|let|struct|class|enum|protocol|typealias) (\w+)"#)
        for path in SourceTree.files(in: "Sources", suffixes: [".swift"]) {
            let uses = path.hasPrefix("Sources/Node/Simulator/") ? usesOfSimulator : usesOfProduct
            for (number, line) in try Self.lines(path).enumerated() {
                // Matching is slow; most lines declare nothing that is rare.
                guard Self.words(line).contains(where: { uses[$0] == 1 }) else { continue }
                for match in line.matches(of: declaration) {
                    guard let name = match[2].substring.map(String.init), uses[name] == 1,
                        !Self.calledByOthers.contains(name), !Self.forTests.contains(name)
                    else { continue }
                    Issue.record("\(path):\(number + 1) declares \(name), and nothing uses it")
                }
            }
        }
    }

    private static func wordCounts(in folders: [String]) throws -> [String: Int] {
        var counts: [String: Int] = [:]
        for path in folders.flatMap({ SourceTree.files(in: $0, suffixes: [".swift"]) }) {
            for word in try lines(path).flatMap(words) { counts[word, default: 0] += 1 }
        }
        return counts
    }

    /// Without comments; literals stay, since they use names in interpolations.
    private static func lines(_ path: String) throws -> [Substring] {
        try SourceTree.text(path).split(separator: "\n", omittingEmptySubsequences: false).map {
            line in line.firstRange(of: "//").map { line[..<$0.lowerBound] } ?? line
        }
    }

    private static func words(_ line: Substring) -> [String] {
        line.utf8.split { byte in
            !(48...57).contains(byte) && !(65...90).contains(byte) && !(97...122).contains(byte)
                && byte != UInt8(ascii: "_")
        }.map { String(Substring($0)) }
    }
}
