import Foundation
import Prerequisites
import Testing

@Suite("Files are short, formatted and finished")
struct TidyTests {
    private static let sources =
        SourceTree.files(in: "Sources", suffixes: [".swift", ".c", ".h"])
        + SourceTree.files(in: "Tests", suffixes: [".swift"])
        + SourceTree.files(in: "Benchmarks", suffixes: [".swift"])

    /// The words are split so that this file does not match them.
    @Test(
        "Code and docs contain no banned words",
        arguments: [
            ("TO" + "DO", "finish it or leave it out"), ("FIX" + "ME", "fix it or leave it out"),
            ("HA" + "CK", "describe the workaround instead"),
            ("not impl" + "emented", "leave it out"),
            ("@test" + "able", "tests use what other targets may use"),
            ("unowned(un" + "safe)", "a dangling reference is undefined behavior"),
            ("-Ounch" + "ecked", "checks are part of the product"),
            ("/wo" + "rk/", "the path exists only on one machine"),
            ("/tmp" + "/h/", "the path exists only on one machine"),
            ("/ho" + "me/", "the path exists only on one machine"),
        ])
    func noBannedWords(_ word: String, _ reason: String) throws {
        let documents =
            SourceTree.files(in: "docs", suffixes: [".md"]) + ["README.md", "Package.swift"]
        for path in TidyTests.sources + documents {
            let text = try SourceTree.text(path)
            guard text.range(of: word, options: .literal) != nil else { continue }
            for (number, line) in text.split(
                separator: "\n", omittingEmptySubsequences: false
            ).enumerated() {
                #expect(!line.contains(word), "\(path):\(number + 1) contains \(word): \(reason)")
            }
        }
    }

    @Test("The top level contains only the expected files")
    func topLevelHasOnlyExpectedFiles() throws {
        let allowed: Set<String> = [
            "Package.swift", "Package.resolved", "Sources", "Tests", "Benchmarks", "docs",
            "README.md", "LICENSE",
            // The output of `.scripts/dist`, which git ignores.
            "dist",
        ]
        let names = try FileManager.default.contentsOfDirectory(atPath: SourceTree.root.path)
        for name in names.sorted() where !name.hasPrefix(".") {
            // In a debug build, Swift 6.3 writes a few macro expansions here, under garbled names.
            if name.utf8.contains(where: { $0 < 0x20 }) { continue }
            #expect(allowed.contains(name), "\(name) does not belong at the top level")
        }
    }

    @Test("No file has more than 800 lines")
    func filesStayShort() throws {
        for path in TidyTests.sources {
            let count = try SourceTree.lines(path).count - 1
            #expect(count <= 800, "\(path) has \(count) lines")
        }
    }

    @Test("Every Swift target has tests")
    func everyTargetIsTested() throws {
        let exempt: Set<String> = [
            // Tests/CommandTests and Tests/NamespaceTests run the program.
            "edgevpn-swift",
            // The tests of Bootstrap and Leases use these types.
            "Voting",
            // Tests/SimulationTests runs the simulator.
            "Simulator", "SimulatedDHT", "SimulatedEtcd", "SimulationSupport",
            // Tests/NamespaceTests runs these inside network namespaces.
            "DNSService", "BridgedSockets",
        ]
        for (target, group) in SourceTree.groups where group != "C" && !exempt.contains(target) {
            let tested = try SourceTree.imports(in: "Tests/\(group)").map(\.module)
            #expect(tested.contains(target), "add Tests/\(group)/\(target)Tests")
        }
    }

    @Test(
        "The linters find no problem in the scripts",
        .needs("pyflakes3", "shellcheck"),
        arguments: [("pyflakes3", "python3", ".py"), ("shellcheck", "sh", ".sh")])
    func scriptsAreLinted(linter: String, interpreter: String, suffix: String) throws {
        let scripts = [".ci", ".packaging", ".scripts", "Benchmarks", "Tests", "docs"]
            .flatMap { SourceTree.files(in: $0, suffixes: [""]) }.filter { path in
                guard !path.contains("/.build/"), !path.hasSuffix(".swift") else { return false }
                let first = (try? SourceTree.text(path))?.prefix { $0 != "\n" } ?? ""
                return path.hasSuffix(suffix)
                    || first.hasPrefix("#!") && first.hasSuffix(interpreter)
            }
        try #require(scripts.count > 10)
        let (code, output) = try SourceTree.output(of: [linter] + scripts)
        #expect(code == 0, "\(output)")
    }

    @Test(
        "ESLint and the type checker find no problem in the web page",
        .needs("eslint", "tsc"),
        arguments: [
            [
                "eslint", "-f", "unix", "Sources/Services/WebPage/Assets",
                "Tests/Support/Browser",
            ],
            ["tsc", "--project", "Sources/Services/WebPage/Assets/jsconfig.json"],
        ])
    func javaScriptIsChecked(_ command: [String]) throws {
        // A Node.js that is not Debian's does not search Debian's modules.
        let (code, output) = try SourceTree.output(of: ["NODE_PATH=/usr/share/nodejs"] + command)
        #expect(code == 0, "\(output)")
    }

    @Test("swift format finds no problem")
    func swiftFormatPasses() throws {
        let (code, output) = try SourceTree.output(of: [
            "swift", "format", "lint", "--strict", "--parallel", "--recursive",
            "--configuration", ".swift-format", "Package.swift", "Sources", "Tests", "Benchmarks",
        ])
        #expect(code == 0, "swift format lint --strict reports:\n\(output)")
    }

    @Test("Every repository path that the documentation cites exists")
    func citedPathsExist() throws {
        let cited =
            /`((?:Sources|Tests|Benchmarks|docs|\.scripts|\.packaging|\.ci)\/[\w.+\/-]+)[` ]/
        for page in try MarkdownPage.all() {
            for path in page.text.matches(of: cited).map(\.1) {
                #expect(
                    FileManager.default.fileExists(atPath: "\(SourceTree.root.path)/\(path)"),
                    "\(page.path) cites \(path)")
            }
        }
    }
}
