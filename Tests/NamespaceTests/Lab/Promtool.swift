import Foundation
import Testing

/// Prometheus' own checker, for the metrics and for the files in docs/examples/monitoring.
struct Promtool {
    static let examples = checkout.appending(path: "docs/examples/monitoring").path
    private static let program = "/opt/edgevpn-test-packages/prometheus/usr/bin/promtool"

    let lab: Lab

    func run(_ arguments: String) async throws {
        guard FileManager.default.isExecutableFile(atPath: Self.program) else {
            throw LabFailure("promtool is missing: sudo .scripts/packages tests")
        }
        let process = try LabProcess.start(
            ["sh", "-c", "\(Self.program) \(arguments)"], in: lab.directory)
        let status = try await process.end(within: .seconds(60))
        #expect(status == 0, "promtool \(arguments): \(process.output)")
    }

    /// Expects a valid exposition, and that exactly `alerts` fire if it lasts for two minutes.
    func expect(_ alerts: [String], from metrics: String) async throws {
        try await run("check metrics < \(try lab.file("metrics.txt", metrics))")
        let series = metrics.split(separator: "\n").filter { !$0.hasPrefix("#") }.map { line in
            let value = line.split(separator: " ").last ?? ""
            return ["series": "\(line.dropLast(value.count + 1))", "values": "\(value) \(value)"]
        }
        let check: [String: Any] = [
            "expr": #"count by (alertname) (ALERTS{alertstate="firing"})"#, "eval_time": "2m",
            "exp_samples": alerts.map {
                ["labels": "{alertname=\"\($0)\"}", "value": 1] as [String: Any]
            },
        ]
        let test: [String: Any] = [
            "interval": "1m", "input_series": series, "promql_expr_test": [check],
        ]
        // JSON is valid YAML.
        let file = try JSONSerialization.data(
            withJSONObject: ["rule_files": ["\(Self.examples)/alerts.yml"], "tests": [test]]
                as [String: Any],
            options: .withoutEscapingSlashes)
        try await run(
            "test rules \(try lab.file("scrape.yml", String(decoding: file, as: UTF8.self)))")
    }
}
