import Foundation
import Testing

/// A name that occurs once in the sources is declared and never used. Overloads and common names
/// are not detected.
@Suite("Unused declarations") struct UnusedDeclarationTests {
    /// Names that a library, the Swift runtime or another program uses.
    private static let calledByOthers: Set<String> = [
        "InboundIn", "channelRead", "userInboundEventTriggered", "errorCaught",  // NIO
        "checkIsolated", "unownedExecutor", "debugDescription",  // Swift
        "Default", "PlaceHolder",  // fields that Kairos reads
        "allocateLoadBalancerNodePorts",  // a field that Kubernetes reads
        "openExits", "checkpointBlockers",  // fields of the released API
        "Program",  // @main
    ]

    /// Names that only tests use, because they have no other access to that behavior.
    private static let forTests: Set<String> = [
        "knownSources", "knownOwners", "enterNew",
        "recordedDatagrams", "isPulling", "confinesGuests",
    ]

    @Test("Every declaration in Sources is used")
    func everyDeclarationIsUsed() throws {
        // The simulator's users are the simulations in Tests.
        let users = [
            "Sources", "Benchmarks", "Tests/SimulationTests", "Tests/ScaleTests",
            "Tests/Libraries/Sabotage",
        ]
        let usesOfProduct = try Self.wordCounts(in: users)
        // The fuzz targets count as users of the simulator, but not of the product.
        let usesOfSimulator = try usesOfProduct.merging(
            Self.wordCounts(in: ["Tests/FuzzTests"]), uniquingKeysWith: +)
        let declaration = try Regex(
            #"\b(func|var|let|struct|class|enum|protocol|typealias) (\w+)"#)
        for path in SourceTree.files(in: "Sources", suffixes: [".swift"]) {
            let uses =
                path.hasPrefix("Sources/Simulation/Simulator/") ? usesOfSimulator : usesOfProduct
            for (number, line) in try Self.lines(path).enumerated() {
                // Matching is slow, and most lines contain no name that occurs only once.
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

    /// Removes comments. Literals are kept, because their interpolations use names.
    private static func lines(_ path: String) throws -> [String] {
        try SourceTree.lines(path).map { line in
            strstr(line, "//") == nil ? line : line.components(separatedBy: "//")[0]
        }
    }

    private static func words(_ line: String) -> [String] {
        line.utf8.split { byte in
            !(48...57).contains(byte) && !(65...90).contains(byte) && !(97...122).contains(byte)
                && byte != UInt8(ascii: "_")
        }.map { String(Substring($0)) }
    }
}
