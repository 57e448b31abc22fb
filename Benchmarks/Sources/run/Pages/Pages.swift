import Foundation

/// The pages of a checkout that show measured figures. Each figure is in a region:
///
///     <!--NAME-->
///     ...
///     <!--/NAME-->
///
/// The pages are the only record of the results, so a run can replace some regions and keep the rest.
struct Pages {
    private static let paths: [String] = [
        "README.md", "docs/reference/benchmarks.md", "docs/development/benchmarks.md",
        "docs/development/benchmarks-dns.md",
    ]
    private let files: [String]

    init(root: String) throws {
        files = Self.paths.map { "\(root)/\($0)" }
        for file in files where !FileManager.default.isWritableFile(atPath: file) {
            throw Failure("cannot write \(file); run this in the checkout, or pass --root DIR")
        }
    }

    /// Writes a section's tables and their source, and updates the README from all tables.
    func record(_ tables: [Table], from source: Source) throws {
        guard var sources = try table(Source.region) else {
            throw Failure("the region \(Source.region) has no table")
        }
        // A missing region must not leave some of the section's tables with the wrong source.
        for table in tables { _ = try find(table.name) }
        for table in tables {
            let shown = table.removingColumns(about: Comparison.baseline)
            try replace(table.name, with: "\(shown.text)\n\(source.caption)\n")
        }
        if let index = sources.rows.firstIndex(where: { $0[0] == source.section }) {
            sources.rows[index] = source.row
        } else {
            sources.rows.append(source.row)
        }
        try replace(Source.region, with: sources.text)
        try replace(Summary.region, with: Summary(of: self).text())
    }

    /// Returns `nil` if the region has not been measured yet.
    func table(_ name: String) throws -> Table? {
        let (_, text, range) = try find(name)
        return Table(name, text: text[range])
    }

    private func replace(_ name: String, with content: String) throws {
        let (file, text, range) = try find(name)
        // Writing in place keeps the file's owner, although the benchmarks run as root.
        try text.replacingCharacters(in: range, with: content)
            .write(toFile: file, atomically: false, encoding: .utf8)
    }

    private func find(_ name: String) throws -> (
        file: String, text: String, range: Range<String.Index>
    ) {
        for file in files {
            let text = Machine.text(file)
            guard let start = text.firstRange(of: "<!--\(name)-->\n")?.upperBound,
                let end = text[start...].firstRange(of: "<!--/\(name)-->")?.lowerBound
            else { continue }
            return (file, text, start..<end)
        }
        throw Failure("no page has the region <!--\(name)-->")
    }
}

/// When, where and with which programs a section was measured.
struct Source {
    static let region: String = "sources"

    let section: String
    let command: String
    let date: String = Date().formatted(.iso8601.year().month().day())
    let version: String
    /// The versions of the programs that the section compares with ours.
    let others: [String]

    var caption: String { "`\(command)`, \(date), \(Machine.cores)." }

    var row: [String] {
        [
            section, date, version, Machine.cores, Machine.system,
            others.isEmpty ? "-" : others.joined(separator: ", "),
        ]
    }
}
