import Foundation

/// The DNS server metrics, in table order.
enum DNSBenchmarkMetric: CaseIterable {
    case rate, work, median, tail, lost

    var label: String {
        switch self {
        case .rate: "responses/s"
        case .work: "- per CPU second of the server"
        case .median: "median at \(DNSBenchmarkSample.steadyRate) queries/s, us"
        case .tail: "99th percentile at \(DNSBenchmarkSample.steadyRate) queries/s, us"
        case .lost: "lost queries"
        }
    }
}

struct DNSBenchmarkSample {
    var values: [DNSBenchmarkMetric: Double] = [:]
    /// CPU steal, as a fraction.
    var steal = 0.0
    /// The machine's one-minute load; it includes the benchmark's own.
    var load = 0.0

    /// The query rate at which latency is measured. Every server sustains it.
    static let steadyRate = 10_000
}

struct DNSBenchmarkReport {
    let servers: [String]
    private var samples: [String: [DNSBenchmarkSample]] = [:]

    init(servers: [String]) {
        self.servers = servers
    }

    mutating func add(_ sample: DNSBenchmarkSample, of server: String, _ questions: DNSQuerySet) {
        samples["\(server) \(questions)", default: []].append(sample)
    }

    private func values(_ metric: DNSBenchmarkMetric, _ server: String, _ questions: DNSQuerySet)
        -> [Double]
    {
        samples["\(server) \(questions)", default: []].compactMap { $0.values[metric] }
    }

    /// Returns a table of medians, with our ratio to the second server.
    func medians() -> Table {
        var rows: [[String]] = []
        for questions in DNSQuerySet.allCases {
            for metric in DNSBenchmarkMetric.allCases {
                let figures = servers.map { server in
                    let all = values(metric, server, questions)
                    // Losses are summed over all rounds.
                    return metric == .lost ? all.reduce(0, +) : median(all) ?? 0
                }
                let ratio =
                    metric == .lost || figures[1] == 0
                    ? "-" : String(format: "%.2f", figures[0] / figures[1])
                rows.append(
                    ["\(questions.words): \(metric.label)"]
                        + figures.map { String(format: "%.0f", $0) } + [ratio])
            }
        }
        let all = samples.values.joined()
        let steal = String(format: "%.1f", (all.map(\.steal).max() ?? 0) * 100)
        var table = Table("names", [""] + servers + ["ratio to unbound"], rows)
        table.note = """
            - One-minute load average, including the benchmark: \(span(of: all.map(\.load), decimals: 1)).
            - Highest CPU steal in a sample: \(steal)%.
            """
        return table
    }

    func ranges() -> Table {
        let rows = DNSQuerySet.allCases.flatMap { questions in
            DNSBenchmarkMetric.allCases.filter { $0 != .lost }.map { metric in
                ["\(questions.words): \(metric.label)"]
                    + servers.map { span(of: values(metric, $0, questions), decimals: 0) }
            }
        }
        return Table("names-ranges", [""] + servers, rows)
    }
}
