// Three etcd servers and a laptop on one switch. A firewall separates alpha from the laptop, so
// their path is relayed. Chromium runs on alpha.
//
//     alpha     beta     gamma     laptop
//       +---------+--------+---------+       192.168.60.0/24
//                 +-- 192.168.7.0/24

import Foundation
import Testing

extension MeshTests {
    @Suite("Web page") struct WebPageLabTests {
        /// Set by `.scripts/screenshots`, which takes pictures instead of running the checks.
        private let screenshots: String? = ProcessInfo.processInfo.environment["SCREENSHOTS"]

        @Test("Chromium shows and changes a real mesh")
        func browserUsesThePage() async throws {
            try Lab.requireTool("chromedriver", package: "chromium-driver")
            try await withMesh(.cluster(machines: 6)) { mesh in
                let (alpha, gamma) = try await startMesh(mesh)
                try await checkReadOnlyClient(alpha)
                let script = screenshots == nil ? "test_page.py" : "screenshots.py"
                try await run(script, on: alpha, gamma: gamma)
            }
        }

        @Test("The page of the README's three machines names the grant, and blames a dead etcd")
        func browserShowsTheReadmeSetup() async throws {
            try Lab.requireTool("chromedriver", package: "chromium-driver")
            try await withMesh(.cluster(machines: 3)) { mesh in
                let token = try await MeshLab.newToken(
                    mesh.lab,
                    policy: ["--nodes", "3", "--admin-key", "\(mesh.lab.directory)/admin.key"])
                var machines: [MeshMachine] = []
                for name in ["alpha", "beta", "gamma"] {
                    machines.append(try await mesh.machine(name, token: token))
                }
                try await mesh.connect(machines)
                // The lab has no upstream DNS server, which `doctor` would report.
                let nodes = try machines.map {
                    try $0.start(["--cluster", "etcd", "--dns", "off"])
                }
                try await waitForCluster(of: machines)
                try await run("test_readme_setup.py", on: machines[0], gamma: nodes[2])
            }
        }

        private func run(_ script: String, on alpha: MeshMachine, gamma: LabProcess) async throws {
            let output = try await alpha.host.run(
                [
                    "/usr/bin/python3", "-B",
                    checkout.appending(path: "Tests/Support/Browser/\(script)").path,
                    try Lab.binary(), alpha.api, "\(gamma.identifier)",
                ] + [screenshots].compactMap { $0 }, within: .seconds(600))
            print(output)
        }

        private func waitForCluster(of machines: [MeshMachine]) async throws {
            for machine in machines {
                try await eventually("\(machine.name) joins the cluster", within: .seconds(120)) {
                    try await machine.ask(["wait-for", "cluster", "--timeout", "10"]).status == 0
                }
            }
        }

        private func startMesh(_ mesh: MeshLab) async throws -> (MeshMachine, gamma: LabProcess) {
            let key = ["--admin-key", "\(mesh.lab.directory)/admin.key"]
            let token = try await MeshLab.newToken(mesh.lab, policy: ["--nodes", "3"] + key)
            let others = screenshots == nil ? [] : ["nas", "office", "ci-1", "ci-2", "pi"]
            var machines: [MeshMachine] = []
            for name in ["alpha", "beta", "gamma", "laptop"] + others {
                machines.append(try await mesh.machine(name, token: token))
            }
            try await mesh.connect(machines)
            let (alpha, beta) = (machines[0], machines[1])
            try await machines[3].host.shell(
                """
                nft add table inet lab
                nft add chain inet lab input '{ type filter hook input priority 0; }'
                nft add rule inet lab input iifname lan0 ether saddr \
                    $(ip -n \(alpha.host.namespace) -br link show lan0 | awk '{print $3}') drop
                """)
            try await mesh.lab.cable("office0", beta.host, try await mesh.lab.host("printer"))
            try await beta.host.ip("addr add 192.168.7.1/24 dev office0")

            let server = ["--cluster", "etcd"]
            _ = try alpha.start(
                server + ["--accept-routes", "all", "--api-socket-mode", "0666"])
            _ = try beta.start(server + ["--route", "192.168.7.0/24"])
            let gamma = try machines[2].start(server)
            try await waitForCluster(of: Array(machines[..<3]))
            for machine in machines[3...] { _ = try machine.start() }
            for machine in machines[1...] { try await alpha.waitForPeer(machine, "alive") }
            try await addContent(alpha, key: key)
            for peer in try await alpha.status().peers {
                guard ["beta", "laptop", "nas"].contains(peer.hostname), let address = peer.ipv6
                else { continue }
                let pause = peer.hostname == "nas" ? "0.004" : "0.05"
                _ = try alpha.host.start(["ping", "-q", "-i", pause, "-s", "1000", address])
            }
            return (alpha, gamma)
        }

        private func addContent(_ alpha: MeshMachine, key: [String]) async throws {
            let policy = try alpha.host.lab.file(
                "policy.yaml",
                """
                groups:
                  admins: [laptop]
                  servers: [alpha, beta, gamma]
                cluster:
                  servers: [servers]
                rules:
                  - {from: servers, to: servers, allow: [all]}
                  - {from: admins, to: servers, allow: [tcp/22, tcp/443]}
                  - {from: everyone, to: everyone, allow: [ping]}
                grants:
                  - {from: alpha, to: servers, allow: [write]}

                """)
            for words in [
                ["dns", "add", "grafana", "CNAME", "beta.lab.internal."],
                ["guest", "add", "phone"],
                ["access", "apply", policy, "--yes"] + key,
            ] {
                try await alpha.host.run([try Lab.binary()] + words + ["--api", alpha.api])
            }
        }

        /// The client keeps root's rights to files, but the node sees another user ID.
        private func checkReadOnlyClient(_ alpha: MeshMachine) async throws {
            let capability = "+dac_override"
            let command = [
                "setpriv", "--reuid", "65534", "--inh-caps", capability, "--ambient-caps",
                capability, try Lab.binary(), "ui", "--api", alpha.api,
            ]
            let listening = { try await alpha.host.run(["ss", "-Hltn", "src", "127.0.0.1"]) }
            let before = try await listening()
            for options in [["--listen", "127.0.0.1:8080"], ["--close"]] {
                #expect(try await alpha.host.attempt(command + options).status == 3)
            }
            #expect(try await alpha.ask(["ui", "--listen", "0.0.0.0:8080"]).status == 2)
            #expect(try await listening() == before)
            let login = try await alpha.host.run(command)
            #expect(login.contains("grants read-only access"))
            let address = try #require(login.firstMatch(of: #/127\.0\.0\.1:\d+/#)).0
            #expect(try await listening().contains(address) && !before.contains(address))
        }
    }
}
