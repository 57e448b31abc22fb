import Foundation

extension Lab {
    /// Starts an etcd member in each namespace, and waits for a write.
    ///
    /// - Parameter isTuned: makes the first member the leader, and turns fsync off, so that the
    ///   network's share of a write is as large as it can be.
    func startEtcd(in spaces: [String], at addresses: [String], isTuned: Bool = true) throws {
        let members = addresses.map { "\($0)=http://\($0):2380" }.joined(separator: ",")
        for (space, address) in zip(spaces, addresses) {
            let words = [
                "etcd", "--name=\(address)", "--data-dir=\(directory)/etcd-\(address)",
                "--listen-peer-urls=http://\(address):2380",
                "--initial-advertise-peer-urls=http://\(address):2380",
                "--listen-client-urls=http://\(address):2379",
                "--advertise-client-urls=http://\(address):2379",
                "--initial-cluster=\(members)",
            ]
            let tuning = [
                "--unsafe-no-fsync", "--initial-election-tick-advance=false",
                "--election-timeout=\(space == spaces[0] ? 1_000 : 20_000)",
            ]
            _ = try start(inside(space, words + (isTuned ? tuning : [])), log: "etcd-\(address)")
        }
        try writeToEtcd(at: addresses[0], from: spaces[0])
    }

    func writeToEtcd(at address: String, from space: String) throws {
        let options = ["--endpoints=\(address):2379", "--command-timeout=60s"]
        try execute(inside(space, ["etcdctl"] + options + ["put", "key", "value"]))
    }
}
