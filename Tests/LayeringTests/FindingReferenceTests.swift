import Foundation
import Testing

/// Generates the reference of finding codes from the declarations in the sources.
@Suite("The reference covers everything that doctor reports")
struct FindingReferenceTests {
    @Test("Every finding code has a description, and docs/reference/findings.md matches them")
    func page() throws {
        let path: String = "docs/reference/findings.md"
        let codes: [DocumentedCode] = try declarations()
        for code in codes where code.comment.isEmpty {
            Issue.record("\(code.name) needs a comment such as: The disk is full.")
        }
        #expect(Set(codes.map(\.name)).count == codes.count, "a code is declared twice")
        let passed: [String] = codes.filter { $0.levels == ["ok"] }.map { "`\($0.name)`" }
        let expected: String = """
            \(Self.introduction)

            ## Doctor codes

            \(table(codes.filter { !$0.isInStatus && $0.levels != ["ok"] }))

            These codes are checks that passed: \(passed.joined(separator: ", ")).

            ## Cluster codes

            \(Self.clusterIntroduction)

            \(table(codes.filter(\.isInStatus)))

            ## Sections

            `section` is one of \(Set(codes.map(\.section)).sorted().map { "`\($0)`" }.joined(separator: ", ")).

            """
        if ProcessInfo.processInfo.environment["UPDATE_DOCS"] == "1" {
            try expected.write(
                to: SourceTree.root.appendingPathComponent(path), atomically: true, encoding: .utf8)
        }
        let isCurrent: Bool = try SourceTree.text(path) == expected
        #expect(isCurrent, "run FindingReferenceTests with UPDATE_DOCS=1 to regenerate the page")
    }

    @Test("A remedy never has one of our commands as a shell line or as an instruction to run it")
    func commandsAreTyped() throws {
        for path in SourceTree.files(in: "Sources", suffixes: [".swift"]) {
            let text: String = try SourceTree.text(path)
            guard text.range(of: "Remedy", options: .literal) != nil else { continue }
            let untyped = #/\.shell\(\s*"edgevpn-swift [^&\n]*\n|\.manual\(\s*"run `edgevpn-swift/#
            #expect(text.firstMatch(of: untyped) == nil, "\(path): add a case to Remedy.Command")
        }
    }

    private func declarations() throws -> [DocumentedCode] {
        let pattern =
            #/((?: *\/\/\/.*\n)*) *(?:package )?static let \w+ = Self\(\s*"([^"]+)",\s+\.(\w+)((?:,\s+\.\w+)+)/#
        return try SourceTree.files(in: "Sources", suffixes: [".swift"])
            .filter { $0.contains("/FindingCode+") }.flatMap { path in
                try SourceTree.text(path).matches(of: pattern).map { match in
                    DocumentedCode(
                        name: String(match.2), section: String(match.3),
                        levels: match.4.split { !$0.isLetter }.map {
                            $0 == "good" ? "ok" : "\($0)"
                        },
                        comment: match.1.split(whereSeparator: \.isWhitespace)
                            .filter { $0 != "///" }.joined(separator: " "),
                        isInStatus: path.hasSuffix("FindingCode+Cluster.swift"))
                }
            }.sorted { $0.name < $1.name }
    }

    private func table(_ codes: [DocumentedCode]) -> String {
        let rows: [String] = codes.map { code in
            let meaning: String = code.comment.replacingOccurrences(of: "](docs/", with: "](../")
            return "| `\(code.name)` | \(code.levels.joined(separator: ", ")) | \(meaning) |"
        }
        return (["| Code | Level | Meaning |", "|---|---|---|"] + rows).joined(separator: "\n")
    }

    private static let introduction: String = """
        <!-- Generated from the sources. To update it, run FindingReferenceTests with UPDATE_DOCS=1. -->

        # Finding codes

        Each finding of `doctor --json` and `GET /v1/doctor` has a `code` that does not change between releases. Use it in scripts and alerts
        instead of the text. `doctor` prints the fix for each. To search by symptom, see [Troubleshooting](../troubleshooting.md).

        In JSON, the level `ok` is `good`, and `starting`, `waiting` and `detail` are notes with that `kind`. Only `--verbose` prints details, and notes without a fix.
        `fix` has the whole fix in one line, and `steps` has each alternative. Findings about backups [become problems over time](backups.md#problems).
        """

    private static let clusterIntroduction: String = """
        `status --json` also lists these findings, under `cluster.findings`. An *outage* means that the cluster is down or this machine is not part
        of it; with a *problem*, the cluster keeps working. A code with both levels is an outage only on the affected machine.

        Before you remove a machine or replace its data, read [Repair a cluster](../guides/repair-a-cluster.md).
        """
}

private struct DocumentedCode {
    let name: String
    let section: String
    let levels: [String]
    let comment: String
    /// Whether `status` lists it too.
    let isInStatus: Bool
}
