// An etcd cluster that grows from one site to five:
//
//     a1 a2 a3 --- port-restricted NAT ---+        +--- p1, public
//     b1 b2 ------ port-restricted NAT ---+- core -+
//     c1 c2 ------ symmetric NAT ---------+        +--- q1, public

import Foundation
import Prerequisites
import Testing

@Suite("A cluster across sites", .needsLab) struct StretchedClusterTests {
    @Test("After the move that doctor suggests, the cluster survives faults and loses no write")
    func stretchedClusterSurvivesFaults() async throws {
        try Lab.requireTool("etcdctl", package: "etcd-client")
        let policy = ["--nodes", "3", "--peer", "45.18.4.2:7777", "--peer", "45.18.5.2:7777"]
        try await withMesh(.cluster(machines: .max), policy: policy) { mesh in
            let lab = try await StretchedLab(mesh)
            try await lab.start(["a1", "a2", "a3"])
            // Three new machines that meet before they reach site a would bootstrap a second cluster.
            try await lab.start(["p1", "q1"])
            try await lab.start(["b1", "b2", "c1", "c2"])
            try await lab.startTraffic()
            try await followAdvice(in: lab)
            for server in try await lab.servers() {
                let site = try lab.site(of: server)
                try await lab.measure("loss of \(server)'s site", losing: server.first) {
                    try await lab.nat.isolate(site)
                }
            }
            try await lab.measure("one-way cut") {
                try await lab.nat.cut(from: lab.site(of: "c2"), to: lab.site(of: lab.relay()))
            }
            try await lab.measure("NATs forget their mappings") {
                for name in ["a1", "c1"] { try await lab.site(of: name).reboot() }
            }
            let relay = try await lab.relay()
            try await lab.measure("relay \(relay) dies", losing: relay.first) {
                lab.nodes[relay]?.send(SIGKILL)
            }
            try await lab.expectAllWrites()
        }
    }

    private func followAdvice(in lab: StretchedLab) async throws {
        let server = try lab.machine("a2")
        var advice: StretchedLab.Finding?
        try await eventually("doctor suggests a move", every: .seconds(2)) {
            advice = try await lab.risks(on: server).first
            return advice?.fix?.contains("`edgevpn-swift cluster move") == true
        }
        #expect(advice?.text.contains("site-a1, which has 3 of 3 servers") == true)
        let command = try #require(advice?.fix?.split(separator: "`").dropFirst().first)
        let words = command.split(separator: " ").dropFirst().map(String.init)
        try await lab.measure(words.joined(separator: " ")) {
            try await server.host.run(
                [try Lab.binary()] + words + ["--api", server.api], within: .seconds(240))
        }
        #expect(try await lab.risks(on: server).isEmpty)
        #expect(Set(try await lab.servers().map(\.first)).count == 3)
        let status: ClusterStatus = try #require(try await nodeStatus(at: server.socket))
        #expect(status.cluster.leaseVoters == status.cluster.members)
    }
}

/// The machines of the test, and continuous traffic between them. A name starts with its site's letter.
private final class StretchedLab {
    struct Finding: Decodable {
        var code: String
        var text: String
        var fix: String?
    }

    /// A process that prints `[UNIX TIME] ...` for each success.
    private struct Traffic {
        var machines: [String]
        var process: LabProcess

        var isWriter: Bool { machines.count == 1 }

        var lines: [Substring] {
            process.output.split(separator: "\n").filter {
                $0.contains(isWriter ? "] key/" : "bytes from")
            }
        }

        func successes(since start: Double) -> [Double] {
            lines.compactMap { Double($0.dropFirst().prefix { $0 != "]" }) }.filter { $0 > start }
        }
    }

    /// In seconds. Writes can also wait for two rounds of an etcd election.
    private static let outageLimits: (ping: Double, write: Double) = (15, 27)

    let nat: NATLab
    private(set) var nodes: [String: LabProcess] = [:]
    private var sites: [NATSite] = []
    private var machines: [MeshMachine] = []
    private var traffic: [Traffic] = []
    private var now: Double { Date().timeIntervalSince1970 }

    init(_ mesh: MeshLab) async throws {
        nat = try await NATLab(mesh)
        let layout: [(names: [String], kind: SiteKind, delay: Int)] = [
            (["a1", "a2", "a3"], .portRestricted, 5), (["b1", "b2"], .portRestricted, 10),
            (["c1", "c2"], .symmetricRandom, 45), (["p1"], .open, 10), (["q1"], .open, 25),
        ]
        for (names, kind, delay) in layout {
            let site = try await nat.site(
                sites.count + 1, kind, name: names[0], dropsInbound: true,
                line: SiteUplink(delay: .milliseconds(delay)))
            sites.append(site)
            machines += [site.machine] + (try await nat.addMachines(names.dropFirst(), to: site))
        }
    }

    func machine(_ name: String) throws -> MeshMachine {
        try #require(machines.first { $0.name == name })
    }

    func site(of name: String) throws -> NATSite {
        try #require(sites.first { $0.machine.name.first == name.first })
    }

    func start(_ names: [String]) async throws {
        for name in names {
            let listen = try site(of: name).kind == .open ? ["--listen", "7777"] : []
            // A writer's certificate must not change, so writers stay agents.
            let role = ["b2", "c2"].contains(name) ? "agent" : "auto"
            nodes[name] = try await machine(name).up(
                ["--cluster", "etcd", "--role", role] + listen)
        }
        try await waitForHealth()
    }

    private func waitForHealth() async throws {
        struct Status: Decodable {
            struct Cluster: Decodable {
                var health: String
                var servers: Int?
            }
            var cluster: Cluster
        }
        for machine in machines where nodes[machine.name] != nil {
            try await eventually("\(machine.name) is healthy", within: .seconds(120)) {
                let status: Status? = try await nodeStatus(at: machine.socket)
                return status?.cluster.health == "healthy" && status?.cluster.servers == 3
            }
        }
    }

    func servers() async throws -> [String] {
        var names: [String] = []
        for machine in machines {
            let status: ClusterStatus? = try await nodeStatus(at: machine.socket)
            if status?.cluster.role == "server" { names.append(machine.name) }
        }
        return names
    }

    func risks(on machine: MeshMachine) async throws -> [Finding] {
        let output = try await machine.ask(["doctor", "--json"]).output
        return try JSONDecoder().decode([Finding].self, from: Data(output.utf8))
            .filter { $0.code.hasPrefix("critical-") }
    }

    /// The relay between c2 and b2.
    func relay() async throws -> String {
        let peers = try await machine("c2").status().peers
        let relay = try #require(peers.first { $0.hostname == "b2" }?.relay)
        return peers.first { $0.id == relay }?.hostname ?? relay
    }

    func startTraffic() async throws {
        for (source, target) in [("a3", "b2"), ("c2", "b2"), ("a1", "c1"), ("c1", "q1")] {
            let address = try #require(try await machine(target).status().node.ipv4)
            let ping = try machine(source).host.start(["ping", "-nD", "-i0.25", address])
            traffic.append(Traffic(machines: [source, target], process: ping))
        }
        for name in ["b2", "c2"] {
            let script = """
                for number in $(seq 100000); do
                    [ $((number % 10)) = 1 ] && \(try environment(of: name))
                    etcdctl --command-timeout 2s put key/\(name)/$number x >/dev/null 2>&1 &&
                        echo "[$(date +%s.%N)] key/\(name)/$number"
                    sleep 0.3
                done
                """
            traffic.append(
                Traffic(
                    machines: [name], process: try machine(name).host.start(["sh", "-c", script])))
        }
    }

    private func environment(of name: String) throws -> String {
        "eval \"$(\(try Lab.binary()) cluster env --api \(try machine(name).api))\""
    }

    /// Injects a fault into a healthy cluster, and keeps it until the spared traffic flows again.
    func measure(_ title: String, losing site: Character? = nil, _ inject: () async throws -> Void)
        async throws
    {
        try await waitForHealth()
        try await waitForFlow(of: traffic, after: now, "before \(title)")
        let spared = traffic.filter { !$0.machines.contains { $0.first == site } }
        let start = now
        try await inject()
        // An election or a path change can start several seconds after the fault.
        try await waitForFlow(of: spared, after: max(now, start + 10), "during \(title)")
        var longest: (ping: Double, write: Double) = (0, 0)
        for flow in spared {
            let times = [start] + flow.successes(since: start)
            let gap = zip(times.dropFirst(), times).map { $0 - $1 }.max() ?? 0
            let limit = flow.isWriter ? Self.outageLimits.write : Self.outageLimits.ping
            #expect(gap <= limit, "\(title) interrupted \(flow.machines)")
            if flow.isWriter {
                longest.write = max(longest.write, gap)
            } else {
                longest.ping = max(longest.ping, gap)
            }
        }
        let format = "%.0f s; longest gap: pings %.1f s, writes %.1f s"
        print(
            "measured: \(title): "
                + String(format: format, now - start, longest.ping, longest.write))
        try await nat.clearImpairments()
    }

    private func waitForFlow(of flows: [Traffic], after time: Double, _ when: String) async throws {
        for flow in flows {
            try await eventually("traffic of \(flow.machines) flows \(when)", every: .seconds(1)) {
                flow.successes(since: time).count >= 3
            }
        }
    }

    func expectAllWrites() async throws {
        let acknowledged = traffic.filter(\.isWriter).flatMap(\.lines).compactMap {
            $0.split(separator: " ").last
        }
        let stored = try await machine("b2").host.shell(
            "\(try environment(of: "b2")); etcdctl --command-timeout 20s get --prefix --keys-only key/"
        )
        #expect(Set(acknowledged).subtracting(stored.split(separator: "\n")).isEmpty)
        print("measured: \(acknowledged.count) acknowledged writes")
    }
}
