import Foundation

/// Times commands in an etcd cluster of three servers and an agent, next to etcdctl's equivalents.
///
///     sudo swift run -c release --package-path Benchmarks run commands [--baseline FILE]
///         [--binary .build/release/edgevpn-swift] [--rounds 5] [--megabytes 100] [--only TEXT]
struct CommandsRun {
    private let site: Site
    private let binary: String
    private var lab: Lab { site.lab }
    private var copy: String { lab.directory + "/copy" }

    private static let (server, agent) = (0, 3)
    private static let repeats: Int = 5
    /// A slow transfer is stopped after this time, and counts with what has arrived.
    private static let transferSeconds: Int = 4

    static func run(_ arguments: [String]) throws -> [Table] {
        let options = try Options(
            arguments,
            defaults: ["--baseline": "", "--rounds": "5", "--megabytes": "100", "--only": ""])
        try prepareRun(needing: ["etcd", "etcdctl", "ip"])
        let comparison = Comparison(processor: nil, tools: "")
        defer { comparison.remove() }
        let columns = [
            ("edgevpn-swift", options["--binary"]), (Comparison.baseline, options["--baseline"]),
        ]
        for (title, binary) in columns where !binary.isEmpty {
            try comparison.add(title) { lab in
                let run = CommandsRun(site: try Site(lab, count: agent + 1), binary: binary)
                try run.start(megabytes: options.count("--megabytes"))
                return (Candidate(name: title, suite: "", target: "", processes: []), run.workloads)
            }
        }
        return [try comparison.table("commands", options)]
    }

    private func start(megabytes: Int) throws {
        try site.startCluster(binary: binary, agent: Self.agent)
        let key = "--admin-key \(lab.directory)/token.key --yes --force"
        try time("$0 access grant n\(Self.agent) write backup \(key)", on: [Self.server])
        let fill = "head -c 1000000 /dev/urandom | etcdctl put key$i"
        try time("for i in $(seq \(megabytes)); do \(fill) || exit; done", on: [Self.server])
    }

    private var workloads: [Workload] {
        let (server, agent) = ([Self.server], [Self.agent])
        let commands: [(label: String, script: String, nodes: [Int])] = [
            ("`lock`, free", "$0 lock a -- true", server),
            ("`lock`, free, on an agent", "$0 lock a -- true", agent),
            ("`etcdctl lock`, free", "etcdctl lock a true", server),
            ("`lock`, three machines at once", "$0 lock a -- true", [0, 1, 2]),
            ("`etcdctl lock`, three machines at once", "etcdctl lock a true", [0, 1, 2]),
            ("`set --on`", "$0 set --site s$i --on n\(Self.server) --yes", agent),
            ("`set`", "$0 set --site s$i", agent),
        ]
        let timed = commands.map { label, script, nodes in
            Workload(label: "\(label), ms") { _ in
                let loop = "for i in $(seq \(Self.repeats)); do \(script) || exit; done"
                return try time(loop, on: nodes) * 1_000 / Double(Self.repeats * nodes.count)
            }
        }
        let save = "$0 cluster backup save \(copy)"
        let snapshot = "etcdctl snapshot save \(copy)"
        return timed + [
            Workload(label: "Local `backup save`, MB/s", decimals: 1) { _ in
                try rate(of: save, on: Self.server)
            },
            Workload(label: "Local `etcdctl snapshot save`, MB/s", decimals: 1) { _ in
                try rate(of: "\(try endpoint(Self.server)) \(snapshot)", on: Self.server)
            },
            Workload(label: "A stored backup from another machine, MB/s", decimals: 1) { _ in
                let limit = "timeout --foreground -s KILL \(Self.transferSeconds)"
                return try rate(
                    of: "\(limit) \(save) --on n\(Self.server) --id \(try storedBackup())"
                        + " || [ $? = 137 ]", on: Self.agent)
            },
            Workload(label: "`etcdctl snapshot save` from another machine, MB/s", decimals: 1) {
                _ in try rate(of: "\(try endpoint(Self.server)) \(snapshot)", on: 1)
            },
            Workload(
                rows: [("`cluster restore`, s", 1), ("`etcdctl snapshot restore` and start, s", 1)]
            ) { _ in try restoreTimes() },
        ]
    }

    /// Both times end when one server responds with the restored data.
    private func restoreTimes() throws -> [Double] {
        let (server, data) = ([Self.server], lab.directory + "/restored")
        defer { _ = try? execute(["rm", "-rf", copy, data]) }
        try time("\(try endpoint(Self.server)) etcdctl snapshot save \(copy)", on: server)
        let url = "http://127.0.0.1:2479"
        let plain = try time(
            """
            etcdctl snapshot restore \(copy) --data-dir \(data) || exit
            etcd --data-dir \(data) --listen-client-urls \(url) --advertise-client-urls \(url) \\
                --listen-peer-urls http://127.0.0.1:2480 &
            until env -i etcdctl --endpoints \(url) get --keys-only key1; do :; done; kill -9 $!
            """, on: server)
        let own = try time("$0 cluster restore \(copy) --yes", on: server)
        try time(
            "until etcdctl member list | grep -c 'started.*false' | grep -x 3; do sleep 1; done",
            on: server)
        try time("$0 wait-for cluster --timeout 300", on: Array(0...Self.agent))
        try time(
            "rm -rf \(lab.directory)/state-*/cluster/etcd.before-* \(lab.directory)/state-*/cluster.*-*/",
            on: server)
        return [own, plain]
    }

    /// etcdctl saves a snapshot only from a single endpoint.
    private func endpoint(_ node: Int) throws -> String {
        let address = try lab.memberStatus(binary: binary, "n\(node)")?.node.ipv4 ?? ""
        return "ETCDCTL_ENDPOINTS=https://\(address):2379"
    }

    private func storedBackup() throws -> String {
        let words = [binary, "cluster", "backup", "list", "--json", "--api", lab.api("n0")]
        let list = try JSONSerialization.jsonObject(with: Data(try execute(words).output.utf8))
        guard let id = (list as? [[String: Any]])?.last?["id"] as? String else {
            throw Failure("there is no backup; include the row of the local `backup save`")
        }
        return id
    }

    /// Returns the MB/s at which a script writes ``copy``.
    private func rate(of script: String, on node: Int) throws -> Double {
        defer { try? FileManager.default.removeItem(atPath: copy) }
        let seconds = try time(script, on: [node])
        let size = try FileManager.default.attributesOfItem(atPath: copy)[.size] as? NSNumber
        return (size?.doubleValue ?? 0) / 1e6 / seconds
    }

    /// Runs a script on several machines at once, and returns the seconds until the last has finished.
    /// `$0` is the binary, and both it and etcdctl are set up for that machine.
    @discardableResult
    private func time(_ script: String, on nodes: [Int]) throws -> Double {
        let jobs = try nodes.map { node in
            let state = "\(lab.directory)/state-\(node)"
            let api = lab.api("n\(node)")
            let client = try execute([binary, "cluster", "env", "--api", api], mayFail: true)
            let text =
                "export EDGEVPN_API=\(api)\n"
                + (client.status == 0 ? client.output : "") + "\n\(script)\n"
            try lab.write(text, to: "\(state).sh")
            let words = site.inside(node, ["sh", "-c", "'. \(state).sh'", binary])
            return words.joined(separator: " ") + " >\(state).out 2>&1 & jobs=\"$jobs $!\""
        }
        // Foundation notices a process's exit too late for these times.
        let timer =
            "start=$(date +%s%N); \(jobs.joined(separator: "; ")); for job in $jobs; do "
            + "wait $job || { tail \(lab.directory)/*.out; exit 1; }; done; "
            + "echo $(($(date +%s%N) - start))"
        return (Double(try execute(["sh", "-c", timer]).output.firstLine) ?? .nan) / 1e9
    }
}
