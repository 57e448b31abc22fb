import Foundation

/// Compares the cost of one idle node with Nebula's, and optionally with another build of ours.
///
///     sudo swift run -c release --package-path Benchmarks run process
///         [--binary .build/release/edgevpn-swift] [--nebula nebula] [--baseline FILE] [--rounds 5]
///
/// Each node runs alone, so that it shares no memory with another one.
enum ProcessRun {
    static func run(_ arguments: [String]) throws -> [Table] {
        let options = try Options(
            arguments, defaults: ["--nebula": "nebula", "--baseline": "", "--rounds": "5"])
        try prepareRun(needing: ["ip", options["--nebula"]])
        let programs = try BenchmarkBinaries(binary: options["--binary"])
        let subjects = SiteSubject.all(options)
        var samples: [[[Double?]]] = subjects.map { _ in [] }
        for _ in 0..<(try options.count("--rounds")) {
            for (index, subject) in subjects.enumerated() {
                let lab = try Lab(processor: nil, tools: programs.tools)
                defer { lab.remove() }
                samples[index].append(try measure(subject, in: Site(lab, count: 1)))
            }
        }
        let labels = [
            "Start until the interface has a route, ms", "CPU time of the start, ms",
            "Resident memory (PSS), MB", "Private memory (anonymous), MB", "`status`, ms",
            "Executable, MB",
        ]
        let rows = labels.indices.map { row in
            [labels[row]]
                + samples.map {
                    median($0.compactMap { $0[row] }).map { String(format: "%.1f", $0) } ?? "-"
                }
        }
        return [Table("process", [""] + subjects.map(\.name), rows)]
    }

    private static func measure(_ subject: SiteSubject, in site: Site) throws -> [Double?] {
        let vpn = try subject.configure(in: site)
        let begin = Date()
        let process = try site.start(vpn, log: "node")[0]
        while !Machine.text("/proc/\(process)/net/route").contains(
            subject.isOurs ? "mesh0" : "nebula0")
        {
            guard -begin.timeIntervalSinceNow < 20 else {
                throw Failure("\(subject.name) does not start\n" + site.lab.logs())
            }
            Thread.sleep(forTimeInterval: 0.002)
        }
        let start = -begin.timeIntervalSinceNow
        Thread.sleep(forTimeInterval: 2)
        let family = ProcessFamily(of: [process])
        let cpuMilliseconds = family.cpuSeconds * 1e3
        // Memory is read in normal use, after the node has served its API.
        let status = subject.isOurs ? try statusMilliseconds(subject.binary, site.lab) : nil
        Thread.sleep(forTimeInterval: 5)
        return [
            start * 1e3, cpuMilliseconds, family.megabytes("Pss"), family.megabytes("Pss_Anon"),
            status,
            Double(try execute(["stat", "-Lc%s", "/proc/\(process)/exe"]).output.firstLine).map {
                $0 / 1e6
            },
        ]
    }

    /// A shell takes the time, because Foundation notices the end of a process late.
    private static func statusMilliseconds(_ binary: String, _ lab: Lab) throws -> Double? {
        let script = #"set -e; TIMEFORMAT=%R; time for _ in {1..10}; do "$@" >/dev/null; done"#
        let words = [
            "LC_ALL=C", "bash", "-c", script, "-", binary, "status", "--api", lab.api("n0"),
        ]
        return Double(try execute(words).output.firstLine).map { $0 * 100 }
    }
}
