/// Candidates that each have a lab of their own, so that a node's firewall rules cannot slow another VPN.
final class Comparison {
    /// The title of the column for an earlier build of ours.
    static let baseline: String = "Baseline"

    private let processor: Int?
    private let tools: String
    private(set) var labs: [Lab] = []
    /// Every column has the same workloads, in the same order.
    private var columns: [(title: String, candidate: Candidate, workloads: [Workload])] = []

    /// Columns with the same title are alternatives, of which a row shows the highest.
    var titles: [String] {
        columns.map(\.title).reduce(into: []) { if !$0.contains($1) { $0.append($1) } }
    }

    init(processor: Int?, tools: String) {
        self.processor = processor
        self.tools = tools
    }

    /// Starts a candidate in a new lab.
    func add(_ title: String, _ start: (Lab) throws -> (Candidate, [Workload])) throws {
        let lab = try Lab(suffix: "-\(labs.count)", processor: processor, tools: tools)
        labs.append(lab)
        let (candidate, workloads) = try start(lab)
        columns.append((title, candidate, workloads))
    }

    /// Measures the workloads that have a row whose label contains the text of `--only`. The last
    /// columns divide the first candidate's figures by those of Nebula and of the baseline.
    func table(_ name: String, heading: String = "", _ options: Options) throws -> Table {
        let groups = titles.map { title in columns.indices.filter { columns[$0].title == title } }
        let references = ["Nebula", Self.baseline].compactMap(titles.firstIndex)
        var rows: [[String]] = []
        for (index, workload) in (columns.first?.workloads ?? []).enumerated()
        where !options.has("--only")
            || workload.rows.contains(where: { $0.label.contains(options["--only"]) })
        {
            rows += try Workload.compare(
                columns.map { ($0.workloads[index], $0.candidate) }, groups: groups,
                with: references, rounds: options.count("--rounds"))
        }
        let ratios = references.map { "\(titles[0]) / \(titles[$0])" }
        return Table(name, [heading] + titles + ratios, rows)
    }

    func remove() {
        for lab in labs { lab.remove() }
    }
}
