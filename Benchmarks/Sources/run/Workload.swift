import Foundation

/// One row of a comparison.
struct Workload {
    let label: String
    var decimals: Int = 0
    /// Takes one sample, or returns `nil` if the row does not apply to the candidate.
    let sample: (Candidate) throws -> Double?

    /// Returns the label, each candidate's median, and the first median divided by the second, with
    /// the range of that ratio over the rounds. The candidates take turns within each round.
    func row(for candidates: [Candidate], rounds: Int) throws -> [String] {
        var samples: [[Double]] = candidates.map { _ in [] }
        for _ in 0..<rounds {
            for (index, candidate) in candidates.enumerated() {
                if let value = try sample(candidate) { samples[index].append(value) }
            }
        }
        func text(_ value: Double?) -> String {
            value.map { String(format: "%.\(decimals)f", $0) } ?? "-"
        }
        let ranges = samples.map { "\(text($0.min())) to \(text($0.max()))" }
        print("\(label): \(ranges.joined(separator: ", "))")
        let medians = samples.map(median)
        let ratio = (medians[0] ?? .nan) / (medians[1] ?? .nan)
        let ratios = zip(samples[0], samples[1]).map(/)
        let comparison = String(
            format: "%.2f (%.2f to %.2f)", ratio, ratios.min() ?? .nan, ratios.max() ?? .nan)
        return [label] + medians.map(text) + [comparison]
    }
}

extension Lab {
    /// Starts nginx with one worker, which responds with 1 kB.
    func startWebServer(in space: String) throws {
        let base = "\(directory)/nginx"
        let text = """
            daemon off; master_process off; pid \(base).pid; events {}
            http {
                access_log off; keepalive_requests 1000000;
                server { listen 80; return 200 \(String(repeating: "x", count: 1_000)); }
            }
            """
        try write(text, to: "\(base).conf")
        _ = try start(inside(space, ["nginx", "-e", "stderr", "-c", "\(base).conf"]), log: "nginx")
    }

    /// Returns the HTTP requests per second that wrk completes.
    func requestRate(to url: String, from space: String, _ options: [String], seconds: Int) throws
        -> Double
    {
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
