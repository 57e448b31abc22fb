import Foundation
import Testing

@Suite("The documentation is linked, indexed and searchable")
struct DocumentationTests {
    /// Terms that operators search for, and the pages that a search may lead to.
    private static let searches: KeyValuePairs<String, [String]> = [
        "kill switch": ["guides/exit-nodes"],
        "captive portal": ["guides/exit-nodes"],
        "back up": ["guides/back-up-a-cluster"],
        "kubeconfig": ["guides/operate-a-cluster"],
        "upgrade K3s": ["guides/operate-a-cluster"],
        "split brain": ["guides/repair-a-cluster"],
        "lost quorum": ["guides/repair-a-cluster"],
        "revoke": ["guides/remove-machines"],
        "golden image": ["guides/add-machines"],
        "subnet router": ["guides/subnet-routes"],
        "site-to-site": ["guides/subnet-routes"],
        "overlapping subnets": ["guides/subnet-routes"],
        "split DNS": ["guides/dns"],
        "QR code": ["guides/guests", "guides/add-machines"],
        "SOCKS5": ["guides/rootless"],
        "wg-quick": ["guides/wireguard-tunnel"],
        "air-gapped": ["guides/discovery"],
        "leader election": ["guides/leader-election"],
        "uninstall": ["getting-started/install"],
        "Prometheus": ["guides/monitoring"],
    ]

    private let pages: [MarkdownPage]

    /// The pages for operators, without the README.
    private var manual: [MarkdownPage] {
        pages.filter { $0.path.hasPrefix("docs/") && !$0.path.hasPrefix("docs/development/") }
    }

    init() throws {
        pages = try MarkdownPage.all()
    }

    @Test("Every relative link points to an existing file and heading")
    func links() {
        let anchors = Dictionary(uniqueKeysWithValues: pages.map { ($0.path, $0.anchors) })
        for page in pages {
            for (path, fragment) in page.links {
                let file = SourceTree.root.appendingPathComponent(path).path
                if !FileManager.default.fileExists(atPath: file) {
                    Issue.record("\(page.path) links to \(path), which does not exist")
                } else if let fragment, anchors[path]?.contains(fragment) != true {
                    Issue.record("\(page.path) links to \(path), which has no heading #\(fragment)")
                }
            }
        }
    }

    @Test("Links and anchors are read from prose, and not from code")
    func markdown() {
        let page = MarkdownPage(
            path: "docs/guides/a.md",
            text: """
                # Use `--route`: 1:1 NAT
                [b](../b.md#top), [here](#steps-1), [web](https://example.org) and `[c](c.md)`
                ```
                # A comment with [d](d.md)
                ```
                ## Steps
                ## Steps
                """)
        #expect(page.links.map(\.path) == ["docs/b.md", "docs/guides/a.md"])
        #expect(page.links.map(\.fragment) == ["top", "steps-1"])
        #expect(page.anchors == ["use---route-11-nat", "steps", "steps-1"])
    }

    @Test("Every page is in the index for operators or in the one for developers")
    func index() throws {
        let operators = try #require(pages.first { $0.path == "docs/README.md" })
        let developers = try #require(pages.first { $0.path == "docs/development/README.md" })
        let forOperators = Set(operators.links.map(\.path) + [operators.path])
        let forDevelopers = Set(developers.links.map(\.path))
        for path in pages.map(\.path) {
            if path.hasPrefix("docs/development/"), path != developers.path {
                #expect(forDevelopers.contains(path), "add \(path) to \(developers.path)")
                #expect(!forOperators.contains(path), "remove \(path) from \(operators.path)")
            } else {
                #expect(forOperators.contains(path), "add \(path) to \(operators.path)")
            }
        }
    }

    @Test("The guide of a beta or experimental feature states that stage in its first line")
    func stages() throws {
        let limits = try #require(pages.first { $0.path == "docs/reference/limits.md" })
        let rows = limits.text.matches(of: /(?m)^\| (.+) \| (Beta|Experimental) \|/)
        try #require(!rows.isEmpty)
        for row in rows {
            let guides = MarkdownPage(path: limits.path, text: String(row.1)).links
            #expect(!guides.isEmpty, "link \(row.1) to its guide")
            for (path, fragment) in guides {
                let line = pages.first { $0.path == path }?.firstLine(under: fragment) ?? ""
                #expect(line.contains("[\(row.2.lowercased())]("), "\(path) omits its stage")
            }
        }
    }

    @Test("Only the changelog and the compatibility page mention this project's versions")
    func versions() {
        let exempt: Set<String> = ["docs/changelog.md", "docs/reference/compatibility.md"]
        for page in manual where !exempt.contains(page.path) {
            // Indented lines are commands, which can quote the current version.
            for line in page.prose where !line.hasPrefix("    ") && line.contains(" 0.") {
                let isClean: Bool = !line.contains(/\s0\.[1-9]\d*\.\d/)
                #expect(isClean, "move this from \(page.path) to compatibility.md: \(line)")
            }
        }
    }

    @Test("At least 19 of 20 search terms occur most often on the page that covers them")
    func search() {
        let userPages = pages.filter { !$0.path.hasPrefix("docs/development/") }
        var misses: [String] = []
        for (term, names) in Self.searches {
            let hits = userPages.map { (path: $0.path, count: $0.occurrences(of: term)) }
            let most = hits.map(\.count).max()
            let best = hits.filter { $0.count == most }.map(\.path)
            if !Set(best).isSubset(of: names.map { "docs/\($0).md" }) {
                misses.append("\"\(term)\" leads to \(best.prefix(3)), not to \(names)")
            }
        }
        #expect(misses.count <= 1, "\(misses.joined(separator: "\n"))")
    }

    @Test("No message points to a file under docs/, which the package does not install")
    func messages() throws {
        for path in SourceTree.files(in: "Sources", suffixes: [".swift"]) {
            let text = try SourceTree.text(path)
            guard text.range(of: "docs/", options: .literal) != nil else { continue }
            for (number, line) in text.components(separatedBy: "\n").enumerated() {
                guard let mention = line.range(of: "docs/") else { continue }
                // Outside a comment, the path can only be part of a string literal.
                let before = line[..<mention.lowerBound]
                if !before.hasPrefix("//"), !before.contains(" //") {
                    Issue.record("\(path):\(number + 1) points to docs/: give the fact in place")
                }
            }
        }
    }
}
