import Foundation

/// Compares a mesh that has five years of history with a new one that has the same members.
///
///     sudo swift run -c release --package-path Benchmarks run history
///         [--binary .build/release/edgevpn-swift] [--days 1825] [--rounds 5]
///
/// Each day has 50 joins and a policy edit. benchmark-tools signs them, and n0 imports and replicates
/// them one day at a time. n1 is off every 30th night, and n2 for the last year. The upgraded mesh
/// has the whole history at once, as 0.3.0 leaves it, and then runs `rotate`.
enum HistoryRun {
    private enum Age: String, CaseIterable {
        case new = "New mesh"
        case old = "Five years"
        case upgraded = "Five years, upgraded"
    }

    private static let labels = [
        "Admin log, kB", "Private memory, MB", "Start until the API responds, ms",
        "Join over 256 kbit/s, s", "`revoke`, s",
    ]

    static func run(_ arguments: [String]) throws {
        let options = try Options(arguments, defaults: ["--days": "1825", "--rounds": "5"])
        try prepareRun(needing: ["ip", "tc", "curl", "ping"])
        let programs = try BenchmarkBinaries(binary: options["--binary"])
        let (days, rounds) = (try options.count("--days"), try options.count("--rounds"))
        var columns: [[Double]] = []
        for age in Age.allCases {
            let lab = try Lab(processor: nil, tools: programs.tools)
            defer { lab.remove() }
            var mesh = try AgingMesh(Site(lab, count: 4), binary: programs.binary)
            switch age {
            case .new: try mesh.live(days: 1, joins: 0)
            case .old: try mesh.live(days: days, joins: 50)
            case .upgraded: try mesh.upgrade(days: days, joins: 50)
            }
            columns.append(try mesh.measure(rounds: rounds))
            print("\(age.rawValue): \(columns[columns.count - 1])")
        }
        let rows = labels.indices.map { row in
            [labels[row]] + columns.map { String(format: "%.2f", $0[row]) }
                + columns.dropFirst().map { String(format: "%.2f", $0[row] / columns[0][row]) }
        }
        print(markdown([""] + Age.allCases.map(\.rawValue) + ["Ratio", "Ratio, upgraded"], rows))
    }
}

/// Three members, and a fourth machine on a slow link that joins by invitation.
private struct AgingMesh {
    private let site: Site
    private let binary: String
    private let token: String
    private var processes: [Int: Int32] = [:]

    private var lab: Lab { site.lab }
    private var key: String { token + ".key" }
    private var invitation: String { "\(lab.directory)/invitation" }

    init(_ site: Site, binary: String) throws {
        (self.site, self.binary) = (site, binary)
        token = try site.lab.newToken(binary: binary, file: "token")
        for node in 0..<3 { try start(node) }
        try wait("the members meet") {
            try lab.memberStatus(binary: binary, "n0")?.peers.count { $0.state == "alive" } == 2
        }
        let limit = "root tbf rate 256kbit burst 4k limit 64k".components(separatedBy: " ")
        try execute(lab.inside("lan", ["tc", "qdisc", "add", "dev", "v3"] + limit))
        try execute(site.inside(3, ["tc", "qdisc", "add", "dev", "eth0"] + limit))
    }

    mutating func live(days: Int, joins: Int) throws {
        try sign(days: days, joins: joins, "checkpoints")
        for day in 0..<days {
            if day % 30 == 29 { try stop(1) }
            if day == days - 365 { try stop(2) }
            try command(["admin", "import", "\(lab.directory)/day-\(day)"])
            if processes[1] == nil { try start(1) }
        }
        guard processes[2] == nil else { return }
        let seconds = try time {
            try start(2)
            try waitForConfirmations()
        }
        print("n2 catches up after a year in \(String(format: "%.1f", seconds)) s")
    }

    /// The other members are off, because three such logs would only make the setup slower.
    mutating func upgrade(days: Int, joins: Int) throws {
        try sign(days: days, joins: joins, "whole")
        for node in [1, 2] { try stop(node) }
        let marker = Data("edgevpn-swift admin entries 1\n".utf8)
        var (count, entries) = (UInt32(0), Data())
        for day in 0..<days {
            let file = try Data(contentsOf: URL(fileURLWithPath: "\(lab.directory)/day-\(day)"))
            count += file.dropFirst(marker.count).prefix(4).reduce(0) { $0 << 8 | UInt32($1) }
            entries += file.dropFirst(marker.count + 4)
        }
        let header = withUnsafeBytes(of: count.bigEndian) { Data($0) }
        try (marker + header + entries).write(to: URL(fileURLWithPath: "\(lab.directory)/whole"))
        try command(["admin", "import", "\(lab.directory)/whole"])
        let (size, memory) = (logKilobytes, megabytes)
        let seconds = try time { try command(["rotate", "--admin-key", key]) }
        print(
            String(
                format:
                    "the first `rotate` takes %.1f s, from a log of %.0f kB and %.0f MB of memory",
                seconds, size, memory))
        for node in [1, 2] { try start(node) }
    }

    /// Returns the medians, in the order of ``HistoryRun``'s labels. The invitation comes from an
    /// admin command, which discards history, so the log is measured first.
    mutating func measure(rounds: Int) throws -> [Double] {
        try waitForConfirmations()
        Thread.sleep(forTimeInterval: 65)
        let (size, memory) = (logKilobytes, megabytes)
        var samples: [[Double]] = [[], [], []]
        for _ in 0..<rounds {
            try stop(0)
            samples[0].append(try time { try start(0) } * 1e3)
        }
        let address = try lab.memberStatus(binary: binary, "n0")?.node.ipv4 ?? ""
        for _ in 0..<rounds {
            let output = try command(["invite", "--token-file", token, "--admin-key", key])
            try lab.write(
                output.split(separator: "\n").first { $0.hasPrefix("evpn1") }.map(String.init)
                    ?? "", to: invitation)
            try waitForConfirmations()
            samples[1].append(
                try time {
                    try start(3)
                    try wait("n3 joins") {
                        let ping = ["ping", "-n", "-c", "1", "-W", "0.05", address]
                        return try execute(site.inside(3, ping), mayFail: true).status == 0
                    }
                })
            try waitForConfirmations()
            samples[2].append(
                try time {
                    try command(["revoke", "n3", "--keep", "n1,n2", "--yes", "--admin-key", key])
                })
            try stop(3)
            try FileManager.default.removeItem(atPath: "\(lab.directory)/state-n3")
        }
        return [size, memory] + samples.map { median($0) ?? 0 }
    }

    private var logKilobytes: Double {
        Double(
            FileManager.default.contents(atPath: "\(lab.directory)/state-n0/admin-log")?.count ?? 0)
            / 1e3
    }

    private var megabytes: Double {
        ProcessFamily(of: [processes[0]].compactMap(\.self)).megabytes("Pss_Anon")
    }

    private func sign(days: Int, joins: Int, _ mode: String) throws {
        try execute([lab.tools, "history", key, lab.directory, "\(days)", "\(joins)", mode])
    }

    @discardableResult
    private func command(_ words: [String]) throws -> String {
        try execute([binary] + words + ["--api", lab.api("n0")]).output
    }

    private func get(_ path: String, on node: Int) throws -> String? {
        let result = try execute(
            [
                "curl", "-sf", "--unix-socket", "\(lab.directory)/n\(node).sock",
                "http://localhost\(path)",
            ],
            mayFail: true)
        return result.status == 0 ? result.output : nil
    }

    private func waitForConfirmations() throws {
        struct Trust: Decodable {
            struct Member: Decodable { let confirmed: Bool }
            let members: [Member]
        }
        try wait("every member confirms the log") {
            try JSONDecoder().decode(Trust.self, from: Data((get("/v1/trust", on: 0) ?? "").utf8))
                .members.allSatisfy(\.confirmed)
        }
    }

    private mutating func start(_ node: Int) throws {
        let words =
            lab.nodeArguments(
                binary: binary, token: node == 3 ? invitation : token, name: "n\(node)", port: 7103)
            + ["--port-mapping", "off"]
            + (node == 0 ? [] : ["--peer", "\(site.lanAddress(0)):7103"])
        processes[node] = try lab.start(site.inside(node, words), log: "n\(node)")
        try wait("n\(node) starts") { try get("/v1/status", on: node) != nil }
    }

    private mutating func stop(_ node: Int) throws {
        guard let process = processes.removeValue(forKey: node) else { return }
        kill(process, SIGTERM)
        try wait("n\(node) stops") { kill(process, 0) != 0 }
    }

    private func wait(_ event: String, until isDone: () throws -> Bool) throws {
        let end = Date() + 120
        while try !isDone() {
            guard Date() < end else { throw Failure("timed out until \(event)\n" + lab.logs()) }
            Thread.sleep(forTimeInterval: 0.02)
        }
    }
}

private func time(_ body: () throws -> Void) rethrows -> Double {
    let start = Date()
    try body()
    return -start.timeIntervalSinceNow
}
