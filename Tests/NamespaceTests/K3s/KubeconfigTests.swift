import Foundation
import Prerequisites
import Testing

/// A K3s server, and an operator's laptop that is in the mesh without `--cluster`.
@Suite("Kubeconfig", .serialized, .needsLab) struct KubeconfigTests {
    @Test(
        "A lone server keeps its interface across restarts, and its kubeconfig works outside the cluster"
    )
    func sharedAddress() async throws {
        try await withClusterLab(count: 2, policy: ["--nodes", "1"], kind: .k3s) { cluster in
            let (server, laptop) = (cluster.nodes[0], cluster.nodes[1])
            try server.start()
            try await eventually("the bootstrap begins") {
                try await server.ask(["cluster", "init"]).status == 0
            }
            try await cluster.settle([server], servers: 1, agents: 0, within: .seconds(120))
            // flannel stores the interface's index before it has any route through it.
            let index = try await server.host.ip("link show edgevpn0").prefix { $0 != ":" }
            for signal in [SIGTERM, SIGKILL] {
                server.daemon?.send(signal)
                try await server.daemon?.end(within: .seconds(15))
                try server.start()
                try await cluster.settle([server], servers: 1, agents: 0, within: .seconds(60))
                #expect(try await server.host.ip("link show edgevpn0").hasPrefix(index + ":"))
            }
            try laptop.start(["--cluster", "none"])
            let printed = try await server.kubeconfig()
            #expect(printed.output.contains("server: https://10.1.255.254:6443\n"))
            let file = try cluster.lab.file("kubeconfig", printed.output)
            try await eventually("the laptop lists the Nodes", within: .seconds(60)) {
                try await laptop.host.attempt([
                    standInK3s, "kubectl", "--kubeconfig", file, "get", "nodes",
                ]).output.contains("control-plane")
            }
        }
    }
}
