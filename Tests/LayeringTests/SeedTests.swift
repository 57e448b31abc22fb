import Foundation
import Testing

@Suite("Tests make the same choices on every run")
struct SeedTests {
    private static let advice = "use the lab's generator, or a SeededGenerator with a fixed seed"

    /// The tests of the system's generator itself.
    private static let exempt = "LinuxIOTests/SocketTests.swift"

    @Test("Tests draw random values only from a seeded generator")
    func randomValuesHaveASeed() throws {
        let draw = try NSRegularExpression(
            pattern: #"\.(?:random|randomElement|shuffled?)\((?=([\s\S]{0,300}))"#)
        for path in SourceTree.files(in: "Tests", suffixes: [".swift"])
        where !path.hasSuffix(Self.exempt) {
            let code = try SourceTree.code(path).joined(separator: "\n")
            #expect(
                strstr(code, "SystemRandom") == nil,
                "\(path) uses the system's generator: \(Self.advice)")
            for rest in draw.captures(in: code).joined() {
                let arguments = argumentList(rest)
                #expect(
                    arguments.contains("using:"),
                    "\(path) draws with `(\(arguments))`, without `using:`: \(Self.advice)")
            }
        }
    }

    @Test("A Python script that imports random also seeds it")
    func scriptsHaveASeed() throws {
        let importing = try NSRegularExpression(pattern: #"(?m)^ *(import) (?:\w+, )*random\b"#)
        for path in SourceTree.files(in: "Tests", suffixes: [".swift", ".py"]) {
            let text = try SourceTree.text(path)
            let imports = importing.captures(in: text).count
            guard imports > 0 else { continue }
            #expect(
                text.ranges(of: "random.seed(").count >= imports,
                "\(path) imports random without calling random.seed")
        }
    }
}
