import Foundation
import Testing

/// Generates the reference of finding codes from the comment above each code in the sources.
@Suite("The reference covers everything that doctor reports")
struct FindingReferenceTests {
    @Test("Every finding code has a description, and docs/reference/findings.md matches them")
    func page() throws {
        let path: String = "docs/reference/findings.md"
        let expected: String = """
            \(Self.introduction)

            ## Doctor codes

            \(table(try doctorCodes()))

            ## Cluster codes

            \(Self.clusterIntroduction)

            \(table(try clusterCodes()))

            ## Sections

            \(Self.sections)

            """
        if ProcessInfo.processInfo.environment["UPDATE_DOCS"] == "1" {
            try expected.write(
                to: SourceTree.root.appendingPathComponent(path), atomically: true, encoding: .utf8)
        }
        let isCurrent: Bool = try SourceTree.text(path) == expected
        #expect(isCurrent, "run FindingReferenceTests with UPDATE_DOCS=1 to regenerate the page")
    }

    @Test("The page lists exactly the sections that doctor prints")
    func doctorSections() throws {
        let cases: String = try capture(
            #"var section: String \{([^}]+)\}"#,
            inFile: "Node/MeshNode/Status/DoctorCode+Section.swift")
        let hostCases: String = try capture(
            #"enum HostSection: String[^{]*\{([^}]+)\}"#,
            inFile: "Platform/HostNetwork/HostCode.swift")
        let printed: [String] =
            try captures(#""([^"]+)""#, in: cases) + captures(#"(?:case|,) (\w+)"#, in: hostCases)
        let listed: [String] = try captures(#"\n\| `([^`]+)` \|"#, in: Self.sections)
        #expect(Set(listed) == Set(printed))
    }

    @Test("A code has a row only if the comment right above it has a description and levels")
    func comments() {
        let source: String = """
            /// For maintainers.
            ///
            /// The disk is [full](docs/a.md).
            /// Free some space. (problem, note)
            case full = "disk-full"
            case slow = "disk-slow"
            /// The disk is old (probably)
            case old = "disk-old"
            """
        let rows: [String?] = DocumentedCode.all(in: source, markedBy: "case ").map(\.row)
        let full: String =
            "| `disk-full` | problem, note | The disk is [full](../a.md). Free some space. |"
        #expect(rows == [full, nil, nil])
    }

    /// The cases of every enum that conforms to `FindingCode`.
    private func doctorCodes() throws -> [DocumentedCode] {
        try SourceTree.files(in: "Sources", suffixes: [".swift"]).map(SourceTree.text)
            .filter { $0.range(of: "FindingCode", options: .literal) != nil }
            .flatMap { try captures(#"enum \w+: String[^{]*FindingCode[^{]*\{([^{}]+)"#, in: $0) }
            .flatMap { DocumentedCode.all(in: $0, markedBy: "case ") }
    }

    /// The cluster's codes, which are string literals.
    private func clusterCodes() throws -> [DocumentedCode] {
        let module: String = "Protocols/ClusterPlan"
        var codes: [DocumentedCode] = []
        for file in ["Findings/ClusterFinding+Messages.swift", "Placement/PlacementReport.swift"] {
            let cases = try capture(#"var code: String \{([^}]+)\}"#, inFile: "\(module)/\(file)")
            codes += DocumentedCode.all(in: cases, markedBy: "case ")
        }
        let ports: String = try SourceTree.text("Sources/\(module)/Datastores/ServicePort.swift")
        codes += DocumentedCode.all(in: ports, markedBy: "let key = ")
        for folder in ["Sources/Daemon/Operations", "Sources/\(module)"] {
            for path in SourceTree.files(in: folder, suffixes: [".swift"]) {
                codes += DocumentedCode.all(in: try SourceTree.text(path), markedBy: "code: \"")
            }
        }
        return codes
    }

    private func table(_ codes: [DocumentedCode]) -> String {
        for code in codes where code.row == nil {
            Issue.record("\(code.name) needs a comment such as: The disk is full. (problem, note)")
        }
        let rows: [String] = codes.sorted { $0.name < $1.name }.compactMap(\.row)
        return (["| Code | Level | Meaning |", "|---|---|---|"] + rows).joined(separator: "\n")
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

    private static let introduction: String = """
        <!-- Generated from comments in the sources. To update it, run FindingReferenceTests with UPDATE_DOCS=1. -->

        # Finding codes

        Each finding of `doctor --json` and `GET /v1/doctor` has a `code` that does not change between releases. Use it in scripts and alerts
        instead of the text. To search by symptom, see [Troubleshooting](../troubleshooting.md).

        In JSON, the level `ok` is `good`, and `starting`, `waiting` and `detail` are notes with that `kind`. Only `--verbose` prints details, and notes without a fix.
        `fix` has the whole fix in one line, and `steps` has each alternative. Findings about backups [become problems over time](backups.md#problems).
        """

    private static let clusterIntroduction: String = """
        `status --json` also lists these findings, under `cluster.findings`. An *outage* means that the cluster is down or this machine is not part
        of it; with a *problem*, the cluster keeps working. A code with both levels is an outage only on the affected machine.

        `doctor` prints the fix for each. Before you remove a machine or replace its data, read [Repair a cluster](../guides/repair-a-cluster.md).
        """

    private static let sections: String = """
        | `section` in JSON | What it checks |
        |---|---|
        | `node` | The service, identity, hostname, address and state directory |
        | `membership` | The admin log, pending nodes and the owner key |
        | `access` | The access policy and recent denials |
        | `interface` | The interface's addresses and routes |
        | `firewall` | The node's firewall rules |
        | `paths` | NAT, port mapping and each peer's path |
        | `routes` | Subnet routes |
        | `exit` | The exit node |
        | `pods` | Routes to other machines' pods |
        | `services` | Kubernetes Services |
        | `guests` | Guests and their serving members |
        | `proxy` | The rootless proxy and port forwards |
        | `ports` | Exposed ports |
        | `packets` | Cipher libraries |
        | `names` | DNS |
        | `dht` | The DHT and the external address |
        | `cluster` | The bootstrap, servers and agents |
        | `backups` | The age and location of the newest backup |
        | `etcd` | Another etcd on localhost |
        | `sandbox` | Whether the node has dropped root |
        """
}

/// A finding code, and the last paragraph of the comment above it.
private struct DocumentedCode {
    let name: String
    let comment: String

    private static let levels: Set<String> = [
        "ok", "detail", "note", "starting", "waiting", "problem", "outage",
    ]

    /// Reads a code from the first string literal of each line of code that contains `marker`.
    static func all(in source: String, markedBy marker: String) -> [DocumentedCode] {
        guard source.range(of: marker, options: .literal) != nil else { return [] }
        var codes: [DocumentedCode] = []
        var paragraph: [String] = []
        for line in source.components(separatedBy: "\n") {
            let text: String = line.trimmingCharacters(in: .whitespaces)
            if text.hasPrefix("//") {
                let words = String(text.drop { $0 == "/" }.dropFirst())
                paragraph = words.isEmpty ? [] : paragraph + [words]
                continue
            }
            if text.contains(marker) {
                let name: String = text.components(separatedBy: "\"").dropFirst().first ?? text
                codes.append(DocumentedCode(name: name, comment: paragraph.joined(separator: " ")))
            }
            paragraph = []
        }
        return codes
    }

    /// The row of the table; `nil` unless the comment has the form `DESCRIPTION (LEVEL, LEVEL)`.
    var row: String? {
        guard let match = comment.wholeMatch(of: #/(.+) \(([a-z, ]+)\)/#),
            Self.levels.isSuperset(of: match.2.components(separatedBy: ", "))
        else { return nil }
        let meaning: String = match.1.replacingOccurrences(of: "](docs/", with: "](../")
        return "| `\(name)` | \(match.2) | \(meaning) |"
    }
}
