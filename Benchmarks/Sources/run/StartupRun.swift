import Foundation

/// Times three machines from their start until each of them is an etcd server that accepts writes,
/// next to three etcd processes with a static configuration.
///
///     sudo swift run -c release --package-path Benchmarks run startup
///         [--binary .build/release/edgevpn-swift] [--rounds 5]
enum StartupRun {
    static func run(_ arguments: [String]) throws -> [Table] {
        let options = try Options(arguments, defaults: ["--rounds": "5"])
        try prepareRun(needing: ["etcd", "etcdctl", "ip"])
        let starts: [(Site) throws -> Void] = [
            { try $0.startCluster(binary: options["--binary"], agent: $0.count) },
            { site in
                let (nodes, lab) = (0..<site.count, site.lab)
                try lab.startEtcd(
                    in: nodes.map { "n\($0)" }, at: nodes.map(site.lanAddress), isTuned: false)
                for node in nodes {
                    try lab.writeToEtcd(at: site.lanAddress(node), from: "n\(node)")
                }
            },
        ]
        let columns = starts.map { start in
            let workload = Workload(label: "Three etcd servers are usable after, s", decimals: 1) {
                _ in
                let lab = try Lab(suffix: "")
                defer { lab.remove() }
                let site = try Site(lab, count: 3)
                let begin = Date()
                try start(site)
                return -begin.timeIntervalSinceNow
            }
            return (workload, Candidate(name: "", suite: "", target: "", processes: []))
        }
        let rows = try Workload.compare(columns, with: [1], rounds: options.count("--rounds"))
        return [Table("startup", ["", "edgevpn-swift", "Plain etcd", "Multiple"], rows)]
    }
}
