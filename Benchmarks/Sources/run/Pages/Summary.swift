import Foundation

/// The README's comparison with Nebula, which is derived from the tables in the other pages.
struct Summary {
    static let region: String = "summary"

    /// Each line has the range of the ratios in all rows that start with `rows`.
    private static let rates: [(label: String, tables: [String], rows: String)] = [
        ("TCP between two machines", overload, "TCP"),
        ("Small UDP packets", overload, "UDP"),
        ("HTTP requests", overload, "HTTP"),
        ("TCP from five machines to one", ["cluster"], "TCP from"),
        ("TCP between pods", ["pods"], "TCP"),
        ("TCP on slow and lossy links", ["links"], "TCP"),
    ]
    private static let overload: [String] = ["overload-aes", "overload-chacha"]
    private static let costs: [(label: String, table: String, row: String)] = [
        ("CPU time of one start, ms", "process", "CPU time"),
        ("CPU time per node when TITLE start, s", "site", "CPU time"),
        ("Resident memory, MB", "process", "Resident"),
        ("Private memory, MB", "process", "Private"),
        ("Uplink of three idle servers, MB a day", "uplink", "Default settings, laptop online"),
        ("The same with `--metered`", "uplink", "`--metered`, laptop online"),
    ]
    private static let sections: [String] = [
        "overload", "cluster", "pods", "links", "process", "site", "uplink",
    ]

    private let pages: Pages

    init(of pages: Pages) {
        self.pages = pages
    }

    func text() throws -> String {
        let titles = ["Cost (lower is better)", "edgevpn-swift", "Nebula", "Multiple"]
        return [
            markdown(["Rate (higher is better)", "Multiple of Nebula's"], try rateRows()),
            markdown(titles, try costRows()), try caption() + "\n",
        ].joined(separator: "\n")
    }

    private func rateRows() throws -> [[String]] {
        try Self.rates.map { label, tables, rows in
            let ratios = try tables.compactMap(pages.table)
                .flatMap { $0.cells(in: "`up` / Nebula", ofRows: rows) }
                .compactMap { Double($0.prefix { $0 != " " }) }
            return [label, span(of: ratios, decimals: 2)]
        }
    }

    private func costRows() throws -> [[String]] {
        try Self.costs.map { label, name, row in
            let table = try pages.table(name)
            let cells = ["edgevpn-swift", "Nebula"].map {
                table?.cells(in: $0, ofRows: row).first ?? "-"
            }
            let ratio = (Double(cells[0]) ?? .nan) / (Double(cells[1]) ?? .nan)
            return [label.replacing("TITLE", with: table?.titles[0] ?? "")] + cells
                + [ratio.isFinite ? String(format: "%.1f", ratio) : "-"]
        }
    }

    /// Names the sections only if their sources differ.
    private func caption() throws -> String {
        let table = try pages.table(Source.region)
        var sections: [String: [String]] = [:]
        for section in Self.sections {
            let cells = ["Version", "CPU"].flatMap { table?.cells(in: $0, ofRows: section) ?? [] }
            sections[cells.joined(separator: " on "), default: []].append(section)
        }
        let sources = sections.sorted { $0.key < $1.key }.map { source, names in
            sections.count == 1 ? source : "\(source) (\(names.joined(separator: ", ")))"
        }
        return "Measured with \(sources.joined(separator: ", and with "))."
    }
}
