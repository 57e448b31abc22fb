import Foundation

/// The results of one candidate.
struct Column {
    var candidate: Candidate
    /// Metrics that are measured once per run instead of in every round.
    var once: [Metric: Double]
    var samples: [Sample] = []
    /// The number of samples discarded because of CPU steal.
    var repeats = 0

    init(candidate: Candidate, once: [Metric: Double] = [:]) {
        self.candidate = candidate
        self.once = once
    }

    var title: String { "\(candidate.name), \(candidate.suite)" }

    func values(_ metric: Metric) -> [Double] { samples.compactMap { $0.values[metric] } }

    func value(_ metric: Metric) -> Double? {
        // Memory growth is summed over all rounds.
        if metric == .initiationMemory {
            return samples.isEmpty
                ? nil : values(metric).isEmpty ? nil : values(metric).reduce(0, +)
        }
        return once[metric] ?? median(values(metric))
    }
}

/// The outcome of a run.
struct Report {
    static let stealLimit = 0.05
    static let idleSeconds = 10

    /// Our tunnel, our mesh, wireguard-go, our engine with the null cipher and the bare wire.
    let columns: [Column]
    /// Our mesh through a relay.
    let relayed: Column?
    /// Our engine with the mesh's cipher.
    let bareEngine: Column?
    /// The other installed VPNs. `missing` explains the rest.
    let others: [Column]
    let missing: [String]
    /// The label and value of each one-off measurement.
    let facts: [(String, String)]

    var text: String {
        [
            table(), "As a percentage of the null cipher:\n", limits(), control(), relay(),
            otherTunnels(), markdown(["", "Measured once"], facts.map { [$0.0, $0.1] }),
            "Sample ranges:\n", spread(), disturbance(),
        ].joined(separator: "\n") + missing.map { "\n- \($0)" }.joined()
    }

    private var tunnel: Column { columns[0] }
    private var mesh: Column { columns[1] }
    private var reference: Column { columns[2] }
    private var limit: Column { columns[3] }

    /// How many times better than wireguard-go.
    private func ratio(_ metric: Metric, _ column: Column) -> Double? {
        guard let larger = metric.isHigherBetter, let ours = column.value(metric),
            let theirs = reference.value(metric), ours > 0, theirs > 0
        else { return nil }
        return larger ? ours / theirs : theirs / ours
    }

    /// Medians and ratios, as Markdown.
    private func table() -> String {
        let ratios = columns.prefix(2).map { "ratio, \($0.candidate.suite)" }
        let titles = [""] + columns.map(\.title) + ratios
        var rows: [[String]] = []
        for metric in Metric.allCases {
            let ratios = columns.prefix(2).map { column in
                ratio(metric, column).map { String(format: "%.2f", $0) } ?? "-"
            }
            rows.append([metric.label] + cells(metric, columns) + ratios)
        }
        return markdown(titles, rows)
    }

    /// Returns each cipher's throughput as a percentage of the null cipher's.
    private func limits() -> String {
        let titles = [""] + [tunnel, mesh].map(\.title)
        var rows: [[String]] = []
        for metric in Metric.throughput {
            let shares = [tunnel, mesh].map { share(metric, of: $0, in: limit) }
            rows.append([metric.label] + shares)
        }
        return markdown(titles, rows)
    }

    private func relay() -> String {
        beside(relayed, "relayed, % of direct") { ($0, mesh) }
    }

    private func control() -> String {
        beside(bareEngine, "node, % of the engine alone") { (mesh, $0) }
    }

    /// Compares the mesh with another column, giving one as a percentage of the other.
    private func beside(
        _ other: Column?, _ title: String, _ parts: (Column) -> (part: Column, whole: Column)
    ) -> String {
        guard let other else { return "Not measured.\n" }
        let metrics: [Metric] = [
            .forward, .forwardWork, .reverse, .reverseWork, .pingMedian, .pingTail,
        ]
        let titles = ["", mesh.title, other.title, title]
        var rows: [[String]] = []
        for metric in metrics {
            let (part, whole) = parts(other)
            rows.append(
                [metric.label] + cells(metric, [mesh, other])
                    + [share(metric, of: part, in: whole)])
        }
        return markdown(titles, rows)
    }

    private func otherTunnels() -> String {
        guard !others.isEmpty else { return "No other VPN was installed.\n" }
        let metrics: [Metric] = [
            .forward, .forwardWork, .reverse, .reverseWork, .floodSent, .floodDelivered,
            .steadyLoss, .pingMedian, .pingTail, .idleMemory,
        ]
        let titles = [""] + others.map(\.title)
        var rows: [[String]] = []
        for metric in metrics { rows.append([metric.label] + cells(metric, others)) }
        return markdown(titles, rows)
    }

    /// Returns the range of the samples for each per-round metric.
    private func spread() -> String {
        let titles = [""] + columns.map(\.title)
        var rows: [[String]] = []
        for metric in Metric.allCases where !columns[0].values(metric).isEmpty {
            let cells = columns.map { column in
                guard let least = column.values(metric).min(),
                    let most = column.values(metric).max()
                else { return "-" }
                return metric.text(least) + " - " + metric.text(most)
            }
            rows.append([metric.label] + cells)
        }
        return markdown(titles, rows)
    }

    /// Describes the load and CPU steal during the run.
    private func disturbance() -> String {
        let all = columns + others + [relayed, bareEngine].compactMap(\.self)
        let samples = all.flatMap(\.samples)
        let loads = samples.map(\.load)
        let worst = samples.map(\.steal).max() ?? 0
        let kept = samples.count { $0.steal > Self.stealLimit }
        let repeats = all.reduce(0) { $0 + $1.repeats }
        let span = String(format: "%.1f to %.1f", loads.min() ?? 0, loads.max() ?? 0)
        let steal = String(format: "%.1f", worst * 100)
        return """
            - One-minute load average, including the benchmark: \(span).
            - Highest CPU steal in a sample that was kept: \(steal)%.
            - Samples repeated because steal exceeded 5%: \(repeats).
            - Samples kept although steal exceeded 5%: \(kept) of \(samples.count).
            """
    }

    private func cells(_ metric: Metric, _ columns: [Column]) -> [String] {
        columns.map { $0.value(metric).map(metric.text) ?? "-" }
    }

    private func share(_ metric: Metric, of column: Column, in whole: Column) -> String {
        guard let part = column.value(metric), let all = whole.value(metric), all > 0 else {
            return "-"
        }
        return String(format: "%.0f", part / all * 100)
    }
}
