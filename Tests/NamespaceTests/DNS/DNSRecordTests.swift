// Full nodes on one LAN that discover each other by mDNS:
//
//     machines 192.168.60.1, .2, ... ---- switch

import Prerequisites
import Foundation
import Testing

extension MeshTests {
    @Suite("DNS records")
    struct DNSRecordTests {
        @Test("Records published on one node resolve on all nodes")
        func publishedRecordsResolveOnAllNodes() async throws {
            try await withMesh { mesh in
                let machines = try await mesh.lan(["anna", "bert", "carl"])
                let (anna, bert, carl) = (machines[0], machines[1], machines[2])
                let process = try await anna.up()
                for machine in [bert, carl] { _ = try await machine.up() }
                for machine in [bert, carl] { try await machine.waitForPeer(anna, "alive") }

                let node = try await anna.status().node
                let address = try #require(node.ipv4)
                try await anna.does("dns add db A \(address)")
                try await anna.does("dns add www CNAME db")
                try await anna.does("dns add *.apps CNAME anna")
                try await anna.does("dns add /web-[0-9]+/ A \(address)")
                try await anna.does("dns service add _http._tcp 80 --name Wiki --text path=/w")
                for machine in machines {
                    try await machine.resolves("wiki._http._tcp", "SRV", to: ["anna.lab.internal."])
                    try await machine.resolves("db", "A", to: [address])
                    try await machine.resolves("www", "A", to: ["db.lab.internal.", address])
                    try await machine.resolves("x.apps", "A", to: ["anna.lab.internal.", address])
                    try await machine.resolves("web-7", "A", to: [address])
                    // The queries of a DNS-SD browser (RFC 6763 sections 4, 9 and 11).
                    try await machine.resolves("b._dns-sd._udp", "PTR", to: ["lab.internal."])
                    try await machine.resolves(
                        "_services._dns-sd._udp", "PTR", to: ["_http._tcp.lab.internal."])
                    try await machine.resolves(
                        "_http._tcp", "PTR", to: ["Wiki._http._tcp.lab.internal."])
                }

                // Only its author can delete a record, and no node can override another's hostname.
                #expect(try await bert.ask(["dns", "rm", "db"]).status == 2)
                #expect(try await bert.ask(["dns", "add", "anna", "A", "10.1.0.1"]).status == 2)
                try await bert.does("dns add extra TXT hello")
                try await carl.resolves("extra", "TXT", to: ["\"hello\""])
                try await bert.does("dns rm extra")
                try await carl.resolves("extra", "TXT", to: nil)
                try await anna.does("dns rm www")
                try await carl.resolves("www", "A", to: nil)

                // A dead node keeps its name and its records.
                process.send(SIGKILL)
                try await carl.waitForPeer(anna, "dead", within: .seconds(60))
                for name in ["anna", "db"] { try await carl.resolves(name, "A", to: [address]) }
                try await carl.resolves("wiki._http._tcp", "SRV", to: ["anna.lab.internal."])
            }
        }

        /// Measures how long a hostname takes to appear on NAMES_NODES nodes (default 20).
        @Test("Hostnames appear on every node of a large mesh")
        func hostnamesPropagateInLargeMesh() async throws {
            try await withMesh(.nodes(20)) { mesh in
                let names = (1...setting("NAMES_NODES", default: 20)).map { "node\($0)" }
                let machines = try await mesh.lan(names + ["late"])
                let others = Array(machines.prefix(names.count))
                let running = try others.map { try $0.start() }
                for (machine, process) in zip(others, running) {
                    try await machine.answers(process)
                }
                let watch = try await DNSPropagationWatcher(others)
                for name in names {
                    try await watch.all(answer: name, within: .seconds(120))
                }

                let late = machines[names.count]
                let begin = ContinuousClock.now
                _ = try late.start()
                try await watch.all(answer: "late", within: .seconds(60))
                report("a node's start until all answer its name", [.now - begin])
            }
        }
    }
}

extension MeshMachine {
    /// Runs a CLI command with space-separated arguments, which must succeed.
    func does(_ words: String) async throws {
        let answer = try await ask(words.split(separator: " ").map(String.init))
        guard answer.status == 0 else { throw LabFailure("\(words): \(answer.output)") }
    }

    /// Waits until this node's DNS server returns `expected`. `nil` means that the name or type
    /// does not exist.
    func resolves(
        _ name: String, _ type: String, to expected: [String]?,
        within limit: Duration = waitLimit
    ) async throws {
        let server = try #require(try await status().node.ipv6)
        var last: (code: String, data: [String]) = ("", [])
        do {
            try await eventually("\(self.name) resolves \(name)", within: limit) {
                last = try await resolve("\(name).lab.internal", type, at: server)
                return expected == nil
                    ? last.code == "NXDOMAIN" || last.code == "NOERROR" && last.data.isEmpty
                    : last.data == expected
            }
        } catch {
            throw LabFailure("\(error): \(last)")
        }
    }
}
