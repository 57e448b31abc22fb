// One machine with only loopback:
//
//     dig -> 127.0.0.1:5300  the node -> 127.0.0.2:5300  default upstream
//                                     -> 127.0.0.3:5300  server for cluster.local

import Foundation
import Testing

extension MeshTests {
    @Suite("Split DNS")
    struct SplitDNSTests {
        @Test("Queries under a routed suffix go only to that suffix's server")
        func routedSuffixUsesOnlyItsServer() async throws {
            try await withMesh { mesh in
                let machine = try await mesh.machine("alpha")
                _ = try await machine.host.attempt([
                    "ip", "address", "add", "192.0.2.53/32", "dev", "lo",
                ])
                let world = try machine.upstream(
                    "192.0.2.53", ["--address=/#/192.0.2.7", "--address=/rebind.example/10.9.9.9"])
                let cluster = try machine.upstream("127.0.0.3", ["--address=/#/10.43.0.1"])
                let node = try await machine.up(
                    machine.options(upstream: "192.0.2.53") + [
                        "--dns-route", "cluster.local=127.0.0.3:5300", "--dns-query-log",
                    ])
                func ask(_ name: String) async throws -> (code: String, data: [String]) {
                    try await machine.dig(name)
                }
                try await eventually("both upstreams answer") {
                    let first = try await ask("ready.example").data
                    let second = try await ask("ready.cluster.local").data
                    return first == ["192.0.2.7"] && second == ["10.43.0.1"]
                }
                #expect(try await ask("Api.Cluster.LOCAL").data == ["10.43.0.1"])
                #expect(try await ask("cluster.local").data == ["10.43.0.1"])
                // Suffixes match on label boundaries.
                #expect(try await ask("mycluster.local").data == ["192.0.2.7"])
                // A public upstream must not return private addresses.
                #expect(try await ask("rebind.example").data == [])

                // If the suffix's server is down, queries fail and do not leak to the default
                // upstream.
                cluster.send(SIGKILL)
                try await cluster.end(within: waitLimit)
                #expect(try await ask("secret.cluster.local").code == "SERVFAIL")
                #expect(try await ask("www.example").data == ["192.0.2.7"])
                // Forwarded names have randomized case.
                #expect(world.output.lowercased().contains("www.example"))
                #expect(!world.output.lowercased().contains(".cluster.local"))

                // The query log shows the client, question, code and source, including cache hits.
                #expect(try await ask("www.example").data == ["192.0.2.7"])
                #expect(try await ask("nobody.lab.internal").code == "NXDOMAIN")
                let expected = [
                    "www.example A code 0 upstream", "www.example A code 0 cache",
                    "nobody.lab.internal A code 3 zone",
                    "secret.cluster.local A code 2 failure",
                ]
                for line in expected {
                    try await node.waitForOutput(line)
                    let found = node.output.split(separator: "\n").first { $0.contains(line) }
                    #expect(found?.contains("dns 127.0.0.1:") == true, "\(line)")
                }
            }
        }

        @Test("Queried names are not logged without --dns-query-log")
        func queriesAreNotLoggedByDefault() async throws {
            try await withMesh { mesh in
                let machine = try await mesh.machine("alpha")
                _ = try machine.upstream("127.0.0.2", ["--address=/#/192.168.7.9"])
                let node = try await machine.up(
                    machine.options(upstream: "127.0.0.2") + ["--log-level", "trace"])
                try await eventually("the local upstream's private address is returned") {
                    try await machine.dig("private.example").data == ["192.168.7.9"]
                }
                #expect(try await machine.dig("nobody.lab.internal").code == "NXDOMAIN")
                node.send(SIGTERM)
                #expect(try await node.end(within: waitLimit) == 0)
                for name in ["private.example", "nobody"] {
                    #expect(!node.output.contains(name), "\(node.output)")
                }
            }
        }
    }
}

extension MeshMachine {
    /// Options for a node that only serves DNS.
    fileprivate func options(upstream: String) -> [String] {
        [
            "--interface", "none", "--no-mdns", "--role", "none", "--dns", "127.0.0.1:5300",
            "--dns-upstream", "\(upstream):5300",
        ]
    }

    /// Starts a dnsmasq that logs its queries.
    fileprivate func upstream(_ address: String, _ records: [String]) throws -> LabProcess {
        try host.start(
            [
                "dnsmasq", "-k", "-u", "root", "--conf-file=/dev/null", "--pid-file",
                "--no-resolv", "--no-hosts", "--port=5300", "--bind-interfaces",
                "--listen-address=\(address)", "--log-queries", "--log-facility=-",
                "--local-ttl=300",
            ] + records)
    }

    fileprivate func dig(_ name: String) async throws -> (code: String, data: [String]) {
        let answer = try await host.attempt([
            "dig", "-p", "5300", "+time=6", "+tries=1", "+noall", "+comments", "+answer",
            "@127.0.0.1", name, "A",
        ])
        let words = answer.output.split(whereSeparator: { " ,\n".contains($0) }).map(String.init)
        let code = words.firstIndex(of: "status:").map { words[$0 + 1] } ?? "none"
        let data = answer.output.split(separator: "\n").filter { !$0.hasPrefix(";") }
            .compactMap { $0.split(whereSeparator: \.isWhitespace).last.map(String.init) }
        return (code, data)
    }
}
