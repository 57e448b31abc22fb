import Foundation
import Synchronization

/// Measures every table of the benchmark pages, and writes each section as soon as it finishes.
///
///     sudo swift run -c release --package-path Benchmarks run all [--binary FILE] [--nebula FILE]
///         [--wireguard-go FILE] [--baseline FILE] [--version TEXT] [--only SECTION,...]
///         [--with 'SECTION OPTION VALUE ...; ...'] [--root DIR]
///
/// `--baseline` adds a column to the output of some sections, but not to the pages.
/// `--version` names a build whose version number is still that of the previous release. `--with`
/// changes a section's options, and `--root` selects another copy of the README and docs.
final class FullRun: Sendable {
    private struct Section: Sendable {
        let name: String
        /// The benchmark and its options.
        let command: String
        /// The programs that it compares with ours. An option of the same name can give the path.
        var others: [String] = []
        var acceptsBaseline: Bool = false
    }

    /// These measure CPU time or rates, so each has the machine to itself.
    private static let exclusive: [Section] = [
        Section(
            name: "overload", command: "overload --rounds 5 --seconds 2",
            others: ["nebula", "wireguard-go"], acceptsBaseline: true),
        Section(
            name: "cluster", command: "cluster --rounds 9 --seconds 2", others: ["nebula"],
            acceptsBaseline: true),
        Section(name: "process", command: "process --rounds 5", others: ["nebula"]),
        Section(
            name: "site", command: "site --nodes 100 --rounds 3 --rest 45", others: ["nebula"]),
        Section(name: "pods", command: "pods --rounds 3 --seconds 4", others: ["nebula"]),
        Section(name: "links", command: "links --rounds 3 --seconds 6", others: ["nebula"]),
        Section(name: "fairness", command: "fairness --rounds 3", acceptsBaseline: true),
        Section(name: "fallbacks", command: "fallbacks --rounds 3", acceptsBaseline: true),
        Section(
            name: "clients", command: "clients --rounds 3", others: ["wireguard-go"],
            acceptsBaseline: true),
        Section(
            name: "commands", command: "commands --rounds 3 --megabytes 1000", acceptsBaseline: true
        ),
        Section(name: "startup", command: "startup --rounds 5"),
        Section(
            name: "names", command: "names --rounds 3 --seconds 3",
            others: ["unbound", "dnsmasq", "dnsperf"]),
    ]
    /// Its few idle nodes leave the machine quiet enough for the ``waiting`` sections.
    private static let dht = Section(name: "dht", command: "meetings --only idle --seconds 2400")
    private static let waiting: [Section] = [
        Section(name: "meetings", command: "meetings --only events --runs 20"),
        Section(name: "uplink", command: "uplink --seconds 600", others: ["nebula"]),
        Section(name: "shops", command: "shops --shops 30"),
    ]
    private static let all: [Section] = exclusive + waiting + [dht]

    private let options: Options
    private let version: String
    private let changes: [String: [String]]
    private let pages: Mutex<Pages>
    private let missing: Mutex<[String]>

    static func run(_ arguments: [String]) throws {
        let run = try FullRun(arguments)
        for section in exclusive { run.measure(section) }
        concurrently({ run.measure(dht) }, { for section in waiting { run.measure(section) } })
        let missing = run.missing.withLock { $0 }.joined(separator: ",")
        guard missing.isEmpty else {
            throw Failure("some sections were not measured; continue with --only \(missing)")
        }
    }

    /// Checks as much as it can before the first measurement.
    private init(_ arguments: [String]) throws {
        let names = Self.all.map(\.name)
        let options = try Options(
            arguments,
            defaults: [
                "--nebula": "nebula", "--wireguard-go": "wireguard-go", "--baseline": "",
                "--version": "", "--only": names.joined(separator: ","), "--with": "",
                "--root": ".",
            ])
        let selected = options["--only"].components(separatedBy: ",")
        var changes: [String: [String]] = [:]
        for change in options["--with"].split(separator: ";") {
            let words = change.split(separator: " ").map(String.init)
            if let name = words.first { changes[name] = Array(words.dropFirst()) }
        }
        guard (selected + changes.keys).allSatisfy(names.contains) else {
            throw Failure("the sections are \(names.joined(separator: ", "))")
        }
        let others = Self.all.filter { selected.contains($0.name) }.flatMap(\.others)
        try prepareRun(
            needing: others.map { options.has("--\($0)") ? options["--\($0)"] : $0 }
                + [options["--baseline"]].filter { !$0.isEmpty })
        let binary = try BenchmarkBinaries(binary: options["--binary"]).binary
        version = options.has("--version") ? options["--version"] : try versionNumber(of: binary)
        pages = Mutex(try Pages(root: options["--root"]))
        missing = Mutex(selected)
        self.options = options
        self.changes = changes
    }

    /// A failure does not stop the other sections.
    private func measure(_ section: Section) {
        guard !isInterrupted, missing.withLock({ $0.contains(section.name) }) else { return }
        let start = Date()
        report("\n\(section.name): started")
        do {
            let words = words(of: section)
            let files = section.others.map { "--\($0)" }.filter(options.has)
            let source = Source(
                section: section.name,
                command: (["run"] + words + files.map { "\($0) FILE" }).joined(separator: " "),
                version: version, others: try section.others.map(version(of:)))
            let paths = ["--binary"] + files + (section.acceptsBaseline ? ["--baseline"] : [])
            let tables = try Run.measure(words + paths.flatMap { [$0, options[$0]] })
            try pages.withLock { try $0.record(tables, from: source) }
            missing.withLock { $0.removeAll { $0 == section.name } }
            report("\(section.name): written after \(Int(-start.timeIntervalSinceNow)) s")
        } catch {
            report("\(section.name): failed: \(error)")
        }
        // The kernel deletes namespaces in the background.
        try? pause(seconds: 3)
    }

    /// The section's command, in which the options of `--with` replace those of the same name.
    private func words(of section: Section) -> [String] {
        var words = section.command.components(separatedBy: " ")
        let changed = changes[section.name] ?? []
        for option in changed where option.hasPrefix("--") {
            if let index = words.firstIndex(of: option) { words.removeSubrange(index...index + 1) }
        }
        return words + changed
    }

    private func version(of program: String) throws -> String {
        let flags = ["nebula": "-version", "unbound": "-V", "dnsperf": "-h"]
        let path = options.has("--\(program)") ? options["--\(program)"] : program
        let output = try execute([path, flags[program] ?? "--version"], mayFail: true).output
        guard let match = output.firstMatch(of: /(?:[Vv]ersion:? | v(?=\d))(\w[\w.-]*)/) else {
            throw Failure("\(path) prints no version")
        }
        return "\(program) \(match.1)"
    }

    private static func concurrently(_ first: @escaping @Sendable () -> Void, _ second: () -> Void)
    {
        let done = DispatchSemaphore(value: 0)
        Thread.detachNewThread {
            first()
            done.signal()
        }
        second()
        done.wait()
    }
}
