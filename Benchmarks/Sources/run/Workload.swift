import Foundation

/// One measurement of a comparison, which gives the figures for one or more rows.
struct Workload {
    let rows: [(label: String, decimals: Int)]
    /// Takes one sample for each row, or returns `nil` if the rows do not apply to the candidate.
    let sample: (Candidate) throws -> [Double]?

    /// Returns rows with the label, each column's median, and the first median divided by that of
    /// each reference column, with the range of that ratio over the rounds.
    ///
    /// The columns take turns. Each round starts with another one, so that none is always the first
    /// after the previous workload.
    ///
    /// - Parameter groups: merges columns into the one with the highest median.
    static func compare(
        _ columns: [(workload: Workload, candidate: Candidate)], groups: [[Int]]? = nil,
        with references: [Int], rounds: Int
    ) throws -> [[String]] {
        var samples: [[[Double]]] = columns.map { _ in [] }
        for round in 0..<rounds {
            for index in columns.indices.map({ ($0 + round) % columns.count }) {
                let (workload, candidate) = columns[index]
                if let values = try workload.sample(candidate) { samples[index].append(values) }
            }
        }
        return columns[0].workload.rows.enumerated().map { index, row in
            let measured = samples.map { $0.map { $0[index] } }
            let values = (groups ?? columns.indices.map { [$0] }).map { group in
                group.map { measured[$0] }.max { median($0) ?? 0 < median($1) ?? 0 } ?? []
            }
            let text = { (value: Double) in String(format: "%.\(row.decimals)f", value) }
            let lists = measured.map { $0.map(text).joined(separator: " ") }
            report("\(row.label): \(lists.joined(separator: " | "))")
            return [row.label] + values.map { median($0).map(text) ?? "-" }
                + references.map { ratio(of: values[0], to: values[$0]) }
        }
    }

    private static func ratio(of ours: [Double], to theirs: [Double]) -> String {
        let ratio = (median(ours) ?? .nan) / (median(theirs) ?? .nan)
        guard ratio.isFinite else { return "-" }
        return String(format: "%.2f", ratio)
            + " (\(span(of: zip(ours, theirs).map(/), decimals: 2)))"
    }
}

extension Workload {
    init(label: String, decimals: Int = 0, sample: @escaping (Candidate) throws -> Double?) {
        self.init(rows: [(label, decimals)]) { try sample($0).map { [$0] } }
    }
}

extension Lab {
    /// Starts nginx with one worker, which responds with 1 kB.
    func startWebServer(in space: String) throws {
        let base = "\(directory)/nginx-\(space)"
        let text = """
            daemon off; master_process off; pid \(base).pid; events { worker_connections 4096; }
            http {
                access_log off; keepalive_requests 1000000;
                server { listen 80 backlog=4096; listen [::]:80 backlog=4096; return 200 \(String(repeating: "x", count: 1_000)); }
            }
            """
        try write(text, to: "\(base).conf")
        _ = try start(
            inside(space, ["nginx", "-e", "stderr", "-c", "\(base).conf"]), log: "nginx-\(space)")
    }

    /// Returns the HTTP requests per second that wrk completes.
    func requestRate(to url: String, from space: String, _ options: [String], seconds: Int) throws
        -> Double
    {
        // Otherwise closed connections use up the client's ports, and the fastest VPN stalls first.
        try execute(inside(space, ["sysctl", "-qw", "net.ipv4.tcp_max_tw_buckets=1000"]))
        let output = try execute(inside(space, ["wrk", "-t1", "-d\(seconds)"] + options + [url]))
            .output
        let words = output.split(whereSeparator: \.isWhitespace)
        guard !output.contains("Non-2xx"),
            let rate = words.drop(while: { $0 != "Requests/sec:" }).dropFirst().first.flatMap({
                Double($0)
            }), rate > 0
        else { throw Failure("wrk \(url): \(output)") }
        return rate
    }
}
