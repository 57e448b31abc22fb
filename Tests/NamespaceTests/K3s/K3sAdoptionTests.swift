import Foundation
import Prerequisites
import Testing

@Suite("Adopting an existing K3s", .needsLab) struct K3sAdoptionTests {
    @Test("A server with SQLite keeps its CA and Node name, although its migration is interrupted")
    func adoptsSQLiteServer() async throws {
        try await withClusterLab(count: 2, policy: ["--nodes", "2"], kind: .k3s) { cluster in
            let (server, new) = (cluster.nodes[0], cluster.nodes[1])
            let data = "\(server.k3sData)/server"
            try server.configure("config.yaml", "node-name: shop\nnode-ip: 127.0.0.1\n")
            _ = try server.host.start(try server.installedK3s() + ["/usr/local/bin/k3s", "server"])
            try await server.waitForK3sAPI()
            let authority = server.text(of: "\(data)/tls/server-ca.crt")
            server.killAllProcesses()
            // The Kairos provider writes `k3s.args` to this file.
            try server.configure("config.server.yaml", "cluster-domain: shop.local\n")

            try server.start()
            let adopt = ["cluster", "adopt", "--admin-key", cluster.adminKey]
            try await eventually("the plan keeps the name", within: waitLimit) {
                try await server.ask(adopt + ["--dry-run"]).output.contains("as the Node shop")
            }
            #expect(try await server.ask(adopt).status == 3)

            _ = try server.host.start(
                [try Lab.binary()] + adopt + ["--yes", "--api", "unix:\(server.directory)/api"])
            try await eventually("etcd has started", within: .seconds(60), every: .milliseconds(5))
            {
                FileManager.default.fileExists(atPath: "\(data)/db/etcd/member/wal")
            }
            server.killAllProcesses()
            try await server.daemon?.end(within: waitLimit)

            try server.start()
            try new.start(["--role", "agent"])
            try await cluster.settle([server, new], servers: 1, agents: 1, within: .seconds(120))
            server.killAllProcesses()
            try await server.daemon?.end(within: waitLimit)
            try server.start()
            try await server.waitForK3sAPI()
            let names = try await server.kubernetesNodes().keys
            #expect(names.count == 2 && names.contains("shop"))
            #expect(server.text(of: "\(data)/tls/server-ca.crt") == authority)
            for file in ["\(data)/db/state.db.migrated", "\(data).before-adoption/db/state.db"] {
                #expect(FileManager.default.fileExists(atPath: file))
            }
        }
    }
}
