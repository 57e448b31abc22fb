import Foundation

/// A TCP transfer at full speed, and the latency of small HTTP requests on the same path.
struct BulkTransfer {
    static let requestLabels: [String] = ["request, median, ms", "request, 99th percentile, ms"]

    /// The bit/s that the receiver counted, for each flow.
    let flows: [Double]
    /// The figures for ``requestLabels``.
    let requestTimes: [Double]

    private static let connections: Int = 8
    /// The connections open before the transfer, and wait a second for it to fill the queues. The
    /// pauses keep the requests from being a load themselves.
    private static let script: String = """
        local calls = 0
        function delay()
            calls = calls + 1
            return (calls <= \(connections) and 1000 or 0) + math.random(10, 50)
        end
        function done(summary, latency)
            print(summary.requests, latency:percentile(50), latency:percentile(99))
        end
        """

    /// The candidate's target must run a web server.
    ///
    /// - Parameter options: for iperf3.
    init(_ candidate: Candidate, in lab: Lab, _ options: [String] = [], seconds: Int) throws {
        guard seconds > 1 else { throw Failure("--seconds must be at least 2") }
        // Use a new server: an earlier one may have lost its final control messages.
        let server = try lab.start(
            lab.inside(candidate.to, ["iperf3", "-s", "-p", "5202"]), log: "iperf3-bulk")
        defer { kill(server, SIGKILL) }
        let path = "\(lab.directory)/requests.lua"
        try lab.write(Self.script, to: path)
        Thread.sleep(forTimeInterval: 0.2)
        let words = [
            "wrk", "-t1", "-c\(Self.connections)", "-d\(seconds)", "--timeout", "\(seconds)", "-s",
            path, "http://\(candidate.target)/",
        ]
        let requests = try CapturedProcess(lab.inside(candidate.from, words))
        let end = try lab.iperf(candidate, ["-p", "5202"] + options, seconds: seconds)
        flows = (end["streams"] as? [[String: Any]] ?? []).compactMap {
            (($0["receiver"] as? [String: Any])?["bits_per_second"] as? NSNumber)?.doubleValue
        }
        let output = String(decoding: try requests.end(), as: UTF8.self)
        let figures = output.split(whereSeparator: \.isWhitespace).suffix(3).compactMap {
            Double($0)
        }
        guard !flows.isEmpty, figures.count == 3, figures[0] > 0 else {
            throw Failure("\(candidate.name) carried nothing: \(output)\n" + lab.logs())
        }
        requestTimes = figures.dropFirst().map { $0 / 1_000 }
    }
}
