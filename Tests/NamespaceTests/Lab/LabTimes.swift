import Foundation

/// Appends a row for each lab to .build/test-logs/labs.tsv. The runner's own durations include the
/// wait for ``LabScheduler``, so they do not show which labs are slow.
actor LabTimes {
    static let shared = LabTimes()

    private let directory: URL = checkout.appending(path: ".build/test-logs")

    /// Records a lab that has just ended. The figures are informational, so errors are ignored.
    func record(
        _ test: String, _ load: LabLoad, requested: ContinuousClock.Instant,
        admitted: ContinuousClock.Instant, extra: Int
    ) {
        let times: [Duration] = [.now - admitted, admitted - requested]
        let row: [String] =
            times.map { String(format: "%.1f", $0 / .seconds(1)) } + [
                "\(Int(Date.now.timeIntervalSince1970))", "\(load.kind)",
                load.weight == .max ? "all" : "\(load.weight)", "\(extra)", test,
            ]
        try? FileManager.default.createDirectory(at: directory, withIntermediateDirectories: true)
        guard let file = fopen(directory.appending(path: "labs.tsv").path, "ae") else { return }
        defer { fclose(file) }
        fseek(file, 0, SEEK_END)
        if ftell(file) == 0 { fputs("run\twait\tend\tkind\tweight\textra\ttest\n", file) }
        fputs(row.joined(separator: "\t") + "\n", file)
    }
}
