import Foundation
import Prerequisites
import Testing

/// The shared server settings are the founder's, certified with READY. Neither a server that issues
/// a join grant nor an edited file can change them.
///
///     n1    n2    n3      172.31.78.1 ... .3 on eth0
///      \     |     /
///       +-switch-+
@Suite("Certified K3s settings", .serialized, .needsLab) struct K3sBootstrapTests {
    private static let founders = "cluster-cidr: 10.77.0.0/16\ndisable: [servicelb, traefik]\n"

    @Test("Servers run only with the settings certified at bootstrap")
    func serversUseCertifiedSettings() async throws {
        try await withClusterLab(
            count: 3, policy: ["--nodes", "3", "--disk-losses", "0"], kind: .k3s
        ) { cluster in
            let pair = Array(cluster.nodes[..<2])
            for node in pair { try node.configure("config.yaml", Self.founders) }
            try await cluster.start(pair)
            let settled = try await cluster.settle(
                pair, servers: 2, agents: 0, within: .seconds(240))
            let founder = try #require(
                pair.first { $0.log.contains("this node is bootstrapping the cluster") })
            let joiner = cluster.nodes[2]
            #expect(Set(settled.map(\.cluster.founder)).count == 1)

            // Wait until the nodes have stopped updating their records.
            for node in pair {
                try await eventually("\(node.name) wrote down both servers", within: .seconds(60)) {
                    node.knownServers == 2
                }
            }
            // Tamper with both servers and drop the settings from their records, as in an older
            // release. Their grants then differ from the certified settings.
            for node in pair { try node.tamper() }
            // The joiner's main config file has a third value, which the drop-in overrides.
            try joiner.configure("config.yaml", "cluster-cidr: 10.99.0.0/16\n")
            try joiner.start()
            try await joiner.explains(
                "the settings in the join grant differ from the cluster's certified settings")
            #expect(joiner.datastore() == nil)

            // A server that knows the certified settings grants no others.
            for node in pair {
                try node.restoreBootstrapRecord(settings: "cluster-cidr: 10.88.0.0/16\n")
            }
            try await joiner.explains("not a ready server")
            #expect(joiner.datastore() == nil)

            // A file that sorts after the drop-in overrides it, and the joiner reports the key.
            for node in pair { try node.restoreBootstrapRecord(settings: nil) }
            try joiner.configure("config.yaml.d/95-late.yaml", "cluster-cidr: 10.99.0.0/16\n")
            try await joiner.explains("`cluster-cidr`")
            #expect(joiner.datastore() == nil)
            try joiner.configure("config.yaml.d/95-late.yaml", "")
            try await cluster.settle(cluster.nodes, servers: 3, agents: 0, within: .seconds(240))
            for node in cluster.nodes {
                // A joiner learns this setting from a server.
                let learned = node === founder ? "" : "supervisor-metrics: false\n"
                try await eventually("\(node.name) has the founder's", within: .seconds(30)) {
                    node.text(of: node.dropIn).hasSuffix(
                        Self.founders + "flannel-backend: host-gw\n" + learned)
                }
            }

            // After an edit to the founder's file, K3s does not start until the edit is undone.
            founder.killAllProcesses()
            try await founder.daemon?.end(within: waitLimit)
            try founder.configure("config.yaml", Self.founders + "cluster-domain: other.local\n")
            let gate = try await founder.mayStart()
            #expect(gate.status == 3 && gate.output.contains("`cluster-domain`"), "\(gate.output)")
            try founder.start()
            try await founder.explains("`cluster-domain`")
            #expect(founder.datastore() == nil)
            try founder.configure("config.yaml", Self.founders)
            try await cluster.settle(cluster.nodes, servers: 3, agents: 0, within: .seconds(120))
        }
    }
}

extension ClusterNode {
    /// Writes one of the operator's files.
    func configure(_ name: String, _ text: String) throws {
        try FileManager.default.createDirectory(
            atPath: "\(k3sConfiguration)/config.yaml.d", withIntermediateDirectories: true)
        try text.write(
            toFile: "\(k3sConfiguration)/\(name)", atomically: true, encoding: .utf8)
    }

    func explains(_ words: String) async throws {
        do {
            try await eventually("\(name) says: \(words)", within: .seconds(120)) {
                try await self.status()?.cluster.reason?.contains(words) ?? false
            }
        } catch {
            let reason = try await status()?.cluster.reason ?? "nothing"
            throw LabFailure("\(error), but: \(reason)")
        }
    }

    private var record: String { "\(files)/record" }
    private var settings: String { "\(files)/settings" }

    fileprivate var knownServers: Int {
        let line = text(of: record).split(separator: "\n").first { $0.hasPrefix("endpoints=") }
        return line?.split(separator: ",").count ?? 0
    }

    /// Backs up the record and the settings, then replaces them.
    fileprivate func tamper() throws {
        for file in [record, settings] {
            try FileManager.default.copyItem(atPath: file, toPath: "\(file).kept")
        }
        let lines = text(of: record).split(separator: "\n")
        #expect(lines.contains { $0.hasPrefix("settings=") }, "\(lines)")
        try lines.filter { !$0.hasPrefix("settings=") }.map { $0 + "\n" }.joined()
            .write(toFile: record, atomically: true, encoding: .utf8)
        try "cluster-cidr: 10.88.0.0/16\n".write(
            toFile: settings, atomically: true, encoding: .utf8)
    }

    /// Restores the record, and the settings unless `others` replaces them.
    fileprivate func restoreBootstrapRecord(settings others: String?) throws {
        try text(of: "\(record).kept").write(toFile: record, atomically: true, encoding: .utf8)
        try (others ?? text(of: "\(settings).kept"))
            .write(toFile: settings, atomically: true, encoding: .utf8)
    }
}
