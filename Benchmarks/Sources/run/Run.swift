import Foundation

/// Compares our plain tunnel and our mesh with wireguard-go, our engine with a null cipher, a bare
/// veth pair and other VPNs, on this machine.
///
///     sudo swift run -c release --package-path Benchmarks run
///         [--binary .build/release/edgevpn-swift] [--wireguard-go wireguard-go]
///         [--nebula nebula] [--edgevpn FILE] [--rounds 5] [--seconds 2] [--all-cpus]
///         [--without-avx]
///
/// benchmark-tools and packet-benchmarks must be in .build/release or beside the binary.
/// Candidates take turns
/// within each round, so that noise affects them equally. A sample with more than 5% CPU steal is
/// repeated up to three times, and the one with the least steal counts. Ratios compare medians
/// within one run; figures from different runs are not comparable.
///
/// ``FullRun`` measures and writes the benchmark pages.
/// ``DNSBenchmarkRun`` compares DNS servers, ``PodsRun`` pod networks, ``LinksRun`` TCP on slow and
/// lossy links, ``AccessRun`` the cost of an access policy, ``OverloadRun`` the highest rates,
/// ``ClusterRun`` traffic among several machines, ``ProcessRun`` the cost of one node,
/// ``PathsRun`` that of overlays and TLS, ``IdleRun`` that of an idle cluster,
/// ``HistoryRun`` that of an old mesh, ``ShopsRun`` that of visiting many meshes,
/// ``CommandsRun`` the time of commands, ``FallbacksRun`` the delay over TCP and TLS,
/// ``FairnessRun`` what a flood leaves to other flows, ``ClientsRun`` rootless nodes and guests,
/// ``StartupRun`` the time to a usable etcd, ``MeetingsRun`` how soon sites meet without a hub,
/// ``UplinkRun`` the Internet traffic of an idle site, and ``SiteRun`` a site that starts at once.
@main
enum Run {
    static func main() {
        do {
            let arguments = Array(CommandLine.arguments.dropFirst())
            switch arguments.first {
            case "all": try FullRun.run(Array(arguments.dropFirst()))
            case "access": try AccessRun.run(Array(arguments.dropFirst()))
            case "paths": try PathsRun.run(Array(arguments.dropFirst()))
            case "idle": try IdleRun.run(Array(arguments.dropFirst()))
            case "history": try HistoryRun.run(Array(arguments.dropFirst()))
            case let name? where !name.hasPrefix("-"): try measure(arguments)
            default: try run(arguments)
            }
        } catch {
            FileHandle.standardError.write(Data("error: \(error)\n".utf8))
            exit(1)
        }
    }

    /// Runs a benchmark that has tables in the documentation, and prints them.
    @discardableResult
    static func measure(_ words: [String]) throws -> [Table] {
        let arguments = Array(words.dropFirst())
        let tables =
            switch words[0] {
            case "names": try DNSBenchmarkRun.run(arguments)
            case "pods": try PodsRun.run(arguments)
            case "links": try LinksRun.run(arguments)
            case "overload": try OverloadRun.run(arguments)
            case "site": try SiteRun.run(arguments)
            case "cluster": try ClusterRun.run(arguments)
            case "process": try ProcessRun.run(arguments)
            case "commands": try CommandsRun.run(arguments)
            case "fallbacks": try FallbacksRun.run(arguments)
            case "fairness": try FairnessRun.run(arguments)
            case "clients": try ClientsRun.run(arguments)
            case "startup": try StartupRun.run(arguments)
            case "shops": try ShopsRun.run(arguments)
            case "meetings": try MeetingsRun.run(arguments)
            case "uplink": try UplinkRun.run(arguments)
            default: throw Failure("unknown benchmark \(words[0])")
            }
        report("\n" + tables.map(\.text).joined(separator: "\n"))
        return tables
    }

    private static func run(_ arguments: [String]) throws {
        let options = try Options(
            arguments,
            defaults: [
                "--wireguard-go": "wireguard-go", "--edgevpn": "", "--rounds": "5",
                "--seconds": "2", "--nebula": "nebula",
            ], flags: ["--all-cpus", "--without-avx"])
        let (rounds, seconds) = (try options.count("--rounds"), try options.count("--seconds"))
        let (other, edgevpn) = (options["--wireguard-go"], options["--edgevpn"])
        try prepareRun(
            needing: ["ip", "iperf3", "ping", "taskset", "wg", other, edgevpn].filter {
                !$0.isEmpty
            })
        if options.has("--without-avx") { Machine.hideAVX() }
        let programs = try BenchmarkBinaries(binary: options["--binary"])
        let lab = try Lab(processor: options.has("--all-cpus") ? nil : 0, tools: programs.tools)
        defer { lab.remove() }
        let results = try lab.compare(
            programs, other: other, nebula: options["--nebula"], edgevpn: edgevpn, rounds: rounds,
            seconds: seconds)
        print("\n" + results.text)
    }
}

/// The paths of our binaries.
struct BenchmarkBinaries {
    let binary: String
    let tools: String
    let micro: String

    init(binary: String) throws {
        let url = URL(fileURLWithPath: binary)
        var directory = url.deletingLastPathComponent()
        if !FileManager.default.fileExists(atPath: directory.path + "/benchmark-tools") {
            directory = URL(fileURLWithPath: ".build/release")
        }
        self.binary = url.path
        tools = directory.appendingPathComponent("benchmark-tools").path
        micro = directory.appendingPathComponent("packet-benchmarks").path
        for path in [self.binary, tools, micro]
        where !FileManager.default.isExecutableFile(atPath: path) {
            throw Failure("\(path) is missing; build it with: .scripts/build")
        }
    }
}

extension Lab {
    fileprivate func compare(
        _ programs: BenchmarkBinaries, other: String, nebula: String, edgevpn: String, rounds: Int,
        seconds: Int
    ) throws -> Report {
        let keys = [Side.a: try KeyPair(), .b: try KeyPair()]
        let version = try versionNumber(of: programs.binary)
        let mesh = try mesh(binary: programs.binary, version: version)
        let candidates = [
            try tunnel(binary: programs.binary, version: version, keys: keys), mesh,
            try wireguardGo(binary: other, keys: keys), try nullEngine(), bareVeth(),
        ]
        let relayed = try relayed(binary: programs.binary, version: version)
        var others: [Candidate] = []
        var missing: [String] = []
        for (name, program, start) in Lab.others(nebula: nebula) {
            if isInstalled(program) {
                others.append(try start(self))
            } else {
                missing.append("\(name): not installed.")
            }
        }
        if edgevpn.isEmpty {
            missing.append("edgevpn: pass `--edgevpn FILE` to include it.")
        } else {
            others.append(try self.edgevpn(binary: edgevpn))
        }
        let all = candidates + [relayed, try bareEngine()] + others
        for candidate in all { try waitUntilReachable(candidate) }
        var columns = zip(all, idle(all, seconds: Report.idleSeconds)).map {
            Column(candidate: $0, once: $1)
        }
        for round in 1...rounds {
            for index in columns.indices {
                // To save time, other VPNs and the handshake flood run only in every second round.
                let isFull = round % 2 == 1
                if index > candidates.count + 1, !isFull { continue }
                let note = try take(&columns[index], seconds: seconds, isFull: isFull)
                print("round \(round) of \(rounds), \(columns[index].candidate.name): \(note)")
            }
        }
        for index in columns.indices {
            columns[index].once[.loadedMemory] = columns[index].candidate.residentMebibytes()
        }
        guard try meshSuite(binary: programs.binary) == mesh.suite else {
            throw Failure("the mesh changed its suite on the way; nothing is reported")
        }
        return Report(
            columns: Array(columns.prefix(candidates.count)), relayed: columns[candidates.count],
            bareEngine: columns[candidates.count + 1],
            others: Array(columns.dropFirst(candidates.count + 2)), missing: missing,
            facts: try facts(programs))
    }

    /// Adds a sample to `column` and returns a progress note.
    func take(_ column: inout Column, seconds: Int, isFull: Bool) throws -> String {
        var candidate = column.candidate
        if !isFull { candidate.handshakes = nil }
        var sample = try sample(candidate, seconds: seconds)
        var repeats = 0
        while sample.steal > Report.stealLimit, repeats < 3 {
            repeats += 1
            let again = try self.sample(candidate, seconds: seconds)
            if again.steal < sample.steal { sample = again }
        }
        column.samples.append(sample)
        column.repeats += repeats
        let steal = String(format: "steal %.1f %%", sample.steal * 100)
        return "\(steal), load \(sample.load), taken again \(repeats) times"
    }

    func waitUntilReachable(_ candidate: Candidate) throws {
        for _ in 0..<100 {
            let words = ["ping", "-n", "-c", "1", "-W", "1", candidate.target]
            if try execute(inside(candidate.from, words), mayFail: true).status == 0 { return }
            Thread.sleep(forTimeInterval: 0.1)
        }
        throw Failure("\(candidate.name) does not answer\n" + logs())
    }

    /// Returns the logs of all started processes.
    func logs() -> String {
        let files = (try? FileManager.default.contentsOfDirectory(atPath: directory)) ?? []
        return files.filter { $0.hasSuffix(".log") }.sorted()
            .map { "\($0): " + Machine.text("\(directory)/\($0)") }.joined(separator: "\n")
    }
}

func isInstalled(_ tool: String) -> Bool {
    (try? execute(["which", tool], mayFail: true))?.status == 0
}

/// The version of edgevpn-swift, without the protocol release that follows it.
func versionNumber(of binary: String) throws -> String {
    String(try execute([binary, "--version"]).output.firstLine.prefix { $0 != " " })
}
