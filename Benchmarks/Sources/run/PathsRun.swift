import Foundation

/// Compares the CPU cost of bulk TCP on the indirect paths with an earlier release's, on one core.
///
///     sudo swift run -c release --package-path Benchmarks run paths --baseline FILE
///         [--binary .build/release/edgevpn-swift] [--rounds 5] [--seconds 5]
///
/// Each binary has a mesh of its own:
///
///     [c] ---- [r, the relay] ---- [d]
///                   |
///                  [t, which can reach only TCP port 443]
enum PathsRun {
    private static let labels = ["Host to host", "Inside VXLAN", "UDP relay", "TLS fallback"]

    static func run(_ arguments: [String]) throws {
        let options = try Options(
            arguments, defaults: ["--baseline": "", "--rounds": "5", "--seconds": "5"])
        let (rounds, seconds) = (try options.count("--rounds"), try options.count("--seconds"))
        guard options.has("--baseline") else { throw Failure("pass --baseline FILE") }
        try prepareRun(needing: ["ip", "iperf3", "nft", "ping", "taskset"])
        let programs = try BenchmarkBinaries(binary: options["--binary"])
        let lab = try Lab(processor: 0, tools: programs.tools)
        defer { lab.remove() }
        let meshes = try [programs.binary, options["--baseline"]].enumerated().map {
            try lab.startPaths(binary: $1, suffix: "\($0)")
        }
        let cost = { (candidate: Candidate) in
            let before = candidate.cpuSeconds()
            let gigabits = try lab.throughput(candidate, seconds: seconds) * Double(seconds)
            return gigabits / (candidate.cpuSeconds() - before)
        }
        let rows = try labels.enumerated().flatMap { index, label in
            let workload = Workload(label: label, decimals: 2, sample: cost)
            return try Workload.compare(
                meshes.map { (workload, $0[index]) }, with: [1], rounds: rounds)
        }
        print("\n" + markdown(["Gbit per CPU second", "edgevpn-swift", "Baseline", "Ratio"], rows))
    }
}

extension Lab {
    /// Returns a candidate for each of ``PathsRun``'s labels.
    fileprivate func startPaths(binary: String, suffix: String) throws -> [Candidate] {
        let (r, c, d, t) = ("r" + suffix, "c" + suffix, "d" + suffix, "t" + suffix)
        let token = try newToken(binary: binary, file: "token" + suffix)
        var processes: [String: Int32] = [:]
        for (index, name) in [r, c, d, t].enumerated() {
            try addNamespace(name)
            var words = nodeArguments(binary: binary, token: token, name: name, port: 7104)
            if name == r {
                words += ["--relay-tls", "on"]
            } else {
                try wire(name, "192.168.21\(index).1", r, "192.168.21\(index).2")
                words += ["--peer", "192.168.21\(index).2:7104"]
            }
            if name == t {
                let rules =
                    "table inet benchmark { chain output { type filter hook output priority 0; "
                    + "oifname to-\(r) tcp dport 443 accept; oifname to-\(r) drop; }; }"
                try execute(inside(t, ["nft", rules]))
            }
            _ = try start(inside(name, ["iperf3", "-s"]), log: "iperf3-\(name)")
            processes[name] = try start(inside(name, words), log: "node-\(name)")
        }
        func candidate(_ path: [String], target: String) throws -> Candidate {
            let candidate = Candidate(
                name: path.joined(separator: " to "), suite: "", target: target,
                processes: path.compactMap { processes[$0] }, from: path[0])
            try waitUntilReachable(candidate)
            return candidate
        }
        let addresses = try [r, c, d, t].map { try meshAddress(of: $0, binary: binary) }
        for (index, name) in [r, c].enumerated() {
            try ip(
                name,
                "link add vx0 up type vxlan id 1 dev mesh0 dstport 8472 noudpcsum "
                    + "local \(addresses[index]) remote \(addresses[1 - index])")
            try ip(name, "address add 10.52.0.\(index + 1)/24 dev vx0")
        }
        return [
            try candidate([c, r], target: addresses[0]),
            try candidate([c, r], target: "10.52.0.1"),
            try candidate([c, r, d], target: addresses[2]),
            try candidate([t, r], target: addresses[0]),
        ]
    }

    /// Waits until the node has met the others.
    func meshAddress(of name: String, binary: String, peers: Int = 3) throws -> String {
        for _ in 0..<300 {
            if let status = try memberStatus(binary: binary, name), let address = status.node.ipv4,
                status.peers.count(where: { $0.state == "alive" }) == peers
            {
                return address
            }
            Thread.sleep(forTimeInterval: 0.2)
        }
        throw Failure("the members did not meet\n" + logs())
    }
}
