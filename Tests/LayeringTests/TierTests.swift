import Foundation
import Testing

/// `.scripts/test` matches the names in Tests/tiers.txt against test IDs, so a stale name would
/// silently move a test to another tier.
@Suite("Test tiers")
struct TierTests {
    private let rows: [[String]]

    init() throws {
        rows = try SourceTree.text("Tests/tiers.txt").split(separator: "\n")
            .filter { !$0.hasPrefix("#") }
            .map { $0.split(separator: "|").map { $0.trimmingCharacters(in: .whitespaces) } }
    }

    @Test("Every name in Tests/tiers.txt belongs to a test or a suite")
    func names() throws {
        var declared: Set<String> = []
        let declaration = try NSRegularExpression(pattern: #"\b(?:func|struct) (\w+)"#)
        for path in SourceTree.files(in: "Tests", suffixes: [".swift"]) {
            declared.formUnion(declaration.captures(in: try SourceTree.text(path)).joined())
        }
        for name in rows.flatMap({
            $0.first == "default" ? $0.dropFirst().prefix(1) : $0.dropFirst()
        }) {
            let last = String(name.split(separator: "/").last ?? "")
            #expect(declared.contains(last), "Tests/tiers.txt: there is no test \(name)")
        }
    }

    @Test("Every long test lists a test that covers its feature in a shorter tier")
    func coverage() {
        let long = Set(rows.filter { $0.first == "long" }.compactMap { $0.dropFirst().first })
        for row in rows where row.first != "default" {
            #expect(
                row.first == "long" && row.count > 2 && long.isDisjoint(with: row.dropFirst(2)),
                "Tests/tiers.txt: \(row) is not `long | TEST | OTHER TEST`"
            )
        }
    }
}
