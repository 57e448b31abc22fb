import Testing

/// The sections and codes are string literals, so the tests collect them from the sources.
@Suite("The troubleshooting page covers everything that doctor reports")
struct TroubleshootingTests {
    private let doctorCodes: String = "Node/MeshNode/Status/DoctorCode.swift"

    @Test("The page lists exactly the codes of doctor's findings")
    func doctorFindingCodes() throws {
        let files: [String] = try SourceTree.files(in: "Sources", suffixes: [".swift"])
            .map(SourceTree.text)
        let text: String = try files.flatMap {
            try captures(
                #"enum \w+: String[^{]*FindingCode[^{]*\{([^{]+)"#,
                in: $0.contains("FindingCode") ? $0 : "")
        }.joined()
        let codes: [String] = try captures(#"case \w+ = "([^"]+)""#, in: text)
        #expect(codes.count == (try captures(#"\n    case (\w+)"#, in: text)).count)
        try expectTable(under: "Doctor codes", toList: Set(codes))
    }

    @Test("The page lists exactly the sections that doctor prints")
    func doctorSections() throws {
        let table: String = try capture(#"var section: String \{([^}]+)\}"#, inFile: doctorCodes)
        var sections: Set<String> = Set(try captures(#""([^"]+)""#, in: table))
        let subjects: String = try capture(
            #"enum HostSection: String[^{]*\{([^}]+)\}"#,
            inFile: "Platform/HostNetwork/HostCode.swift")
        sections.formUnion(try captures(#"(?:case|,) (\w+)"#, in: subjects))
        try expectTable(under: "Doctor sections", toList: sections)
    }

    @Test("The page lists exactly the finding codes that a node reports")
    func findingCodes() throws {
        let cases: String = try capture(
            #"var code: String \{([^}]+)\}"#,
            inFile: "Protocols/ClusterPlan/Findings/ClusterFinding+Messages.swift")
        let placement: String = try capture(
            #"var code: String \{([^}]+)\}"#,
            inFile: "Protocols/ClusterPlan/Placement/PlacementReport.swift")
        var codes: Set<String> = Set(try captures(#""([^"]+)""#, in: cases + placement))
        let folders: [String] = [
            "Sources/Daemon/Operations", "Sources/Protocols/ClusterPlan/Maintenance",
        ]
        for path in folders.flatMap({ SourceTree.files(in: $0, suffixes: [".swift"]) }) {
            for value in try captures(#"\bcode: ([^,\s]+),\s+level:"#, in: SourceTree.text(path)) {
                codes.insert(try code(for: value))
            }
        }
        try expectTable(under: "Finding codes", toList: codes)
    }

    /// Evaluates the `code` argument of a `Finding`.
    private func code(for expression: String) throws -> String {
        guard expression == "FirewallReport.key" else { return expression.filter { $0 != "\"" } }
        return try capture(
            #"let key = "([^"]+)""#, inFile: "Protocols/ClusterPlan/Datastores/ServicePort.swift")
    }

    private func expectTable(under heading: String, toList names: Set<String>) throws {
        let page: String = try SourceTree.text("docs/troubleshooting.md")
        let section: Substring = try #require(
            page.split(separator: "\n## ").first { $0.hasPrefix("\(heading)\n") })
        let rows: Set<String> = Set(try captures(#"\n\| `([^`]+)` \|"#, in: String(section)))
        #expect(names.subtracting(rows).sorted() == [], "add these rows under \(heading)")
        #expect(rows.subtracting(names).sorted() == [], "remove these rows under \(heading)")
    }

    private func capture(_ pattern: String, inFile path: String) throws -> String {
        let found: [String] = try captures(pattern, in: SourceTree.text("Sources/\(path)"))
        return try #require(found.first, "\(path) no longer matches \(pattern)")
    }

    /// Returns the first group of every match.
    private func captures(_ pattern: String, in text: String) throws -> [String] {
        let regex: Regex<(Substring, Substring)> = try Regex(pattern)
        return text.matches(of: regex).map { String($0.output.1) }
    }
}
