/// Candidates that each have a lab of their own, so that a node's firewall rules cannot slow another VPN.
final class Comparison {
    private let processor: Int?
    private let tools: String
    private var labs: [Lab] = []
    private var candidates: [Candidate] = []
    /// The same rows for each candidate, by its name.
    private var workloads: [String: [Workload]] = [:]

    init(processor: Int?, tools: String) {
        self.processor = processor
        self.tools = tools
    }

    /// Starts a candidate in a new lab. Its name must be unique.
    func add(_ start: (Lab) throws -> (Candidate, [Workload])) throws {
        let lab = try Lab(suffix: "-\(labs.count)", processor: processor, tools: tools)
        labs.append(lab)
        let (candidate, own) = try start(lab)
        candidates.append(candidate)
        workloads[candidate.name] = own
    }

    /// Measures the rows whose label contains the text of `--only`.
    func rows(_ options: Options) throws -> [[String]] {
        try (workloads.values.first ?? []).enumerated()
            .filter { !options.has("--only") || $1.label.contains(options["--only"]) }
            .map { index, workload in
                try Workload(label: workload.label, decimals: workload.decimals) {
                    try self.workloads[$0.name]?[index].sample($0)
                }.row(for: candidates, rounds: options.count("--rounds"))
            }
    }

    func remove() {
        for lab in labs { lab.remove() }
    }
}
