// The example site of the evaluator's tests, with real tunnels and four packet threads per node:
//
//     laptop, beta, sensor, kiosk, phone --- lan0 --- alpha --+-- plant0 --- plc
//                                                             +-- wan0 ----- world
//
// The kiosk is a second sensor, without an interface.

import AccessFixtures
import AccessPolicy
import Foundation
import NetAddress
import Testing

extension MeshTests {
    @Suite("The packet filter over real tunnels") struct PacketFilterTests {
        @Test("TCP, UDP and ping follow the table of flows, and `access explain` agrees")
        func realTrafficFollowsThePolicy() async throws {
            try await withMesh { mesh in
                let site = try await FilteredSite(mesh)
                let (alpha, sensor) = (try site.machine(.alpha), try site.machine(.sensor))
                let beta = try site.address(.beta)
                let held = try sensor.host.start(site.script + ["hold", beta])
                try await held.waitForOutput("connected")

                try await site.applyPolicy()
                try await held.waitForOutput("reset")

                // Hosts behind alpha's NAT cannot start a flow.
                let flows = ExampleSite.flows.filter { $0.from != .plc && $0.from != .world }
                let allowed = Set(flows.filter(\.isAllowed).flatMap(FilteredSite.labels))
                #expect(allowed.count == 72)
                let probes = try site.hosts.map { name, host in
                    let file = try site.requests(flows.filter { $0.from == name }, named: "\(name)")
                    return try host.start(site.script + ["probe", file])
                }
                let explained = try await alpha.host.run(
                    site.script + [
                        "explain", String(alpha.api.trimmingPrefix("unix:")),
                        try site.requests(flows, named: "all"),
                    ], within: waitLimit)
                #expect(lines(explained).symmetricDifference(allowed) == [])
                var answered = ""
                for probe in probes { answered += try await probe.succeed(within: waitLimit) }
                #expect(lines(answered).symmetricDifference(allowed) == [])
                let arrived = lines(site.servers.map(\.output).joined()).filter { $0.contains(">") }
                #expect(arrived.symmetricDifference(allowed.filter { !$0.hasSuffix("ping") }) == [])

                let ping = try await sensor.host.attempt(["ping", "-n", "-c", "1", "-W", "9", beta])
                #expect(ping.output.contains("Packet filtered"), "\(ping.output)")
                #expect(try await sensor.status().drops?["packet deniedOutbound"] ?? 0 > 0)
                #expect(try await alpha.status().drops?["packet deniedInbound"] ?? 0 > 0)
                #expect(try await sensor.resolve("beta.lab.internal", "A", at: beta).data == [beta])

                // Beta serves these two ports only by exposing them.
                for (port, isAllowed) in [(8884, true), (8885, false)] {
                    let result = try await site.kiosk.host.attempt([
                        "curl", "-sS", "--max-time", "20", "--socks5", "127.0.0.1:1080",
                        "http://\(beta):\(port)/",
                    ])
                    // 97 is an error from the proxy, and 28 would be a timeout.
                    #expect(result.status == (isAllowed ? 0 : 97), "\(result.output)")
                }
            }
        }

        private func lines(_ output: String) -> Set<String> {
            Set(output.split(separator: "\n").map(String.init))
        }
    }
}

private struct FilteredSite {
    typealias Name = ExampleSite.Host

    let script: [String] = [
        "python3", URL(filePath: #filePath).deletingLastPathComponent().path + "/access_probe.py",
    ]
    let kiosk: MeshMachine
    private(set) var hosts: [Name: LabHost] = [:]
    private(set) var servers: [LabProcess] = []
    private let lab: Lab
    private var machines: [Name: MeshMachine] = [:]
    private var addresses: [Name: [String]] = [:]

    /// ``ExampleSite/policy``, and one rule for an exposed port.
    private static let policy = """
        groups:
          admins: [laptop]
          nodes: [alpha, beta]
          sensors: []
          phones: []
        cluster: {servers: [nodes]}
        exits: [alpha]
        networks:
          plant: {range: [192.168.7.0/24, "fd77::/64"], via: [nodes]}
        guests:
          phone: {groups: [phones], via: [nodes]}
        rules:
          - {from: admins, to: [nodes, plant], allow: [tcp/22, udp/5000, ping]}
          - {from: sensors, to: nodes, allow: [tcp/8883]}
          - {from: admins, to: internet, allow: [tcp/443, udp/5000-5001]}
          - {from: phones, to: beta, allow: [tcp/443, udp/5001]}
          - {from: nodes, to: phones, allow: [udp/5000, ping]}
          - {from: plant, to: admins, allow: [udp/5001]}
          - {from: everyone, to: sensors, allow: [ping]}
          - {from: sensors, to: beta, allow: [tcp/8884]}

        """

    /// Starts every node and server, without a policy.
    init(_ mesh: MeshLab) async throws {
        lab = mesh.lab
        let new = try lab.operatorCommand([
            "token", "new", "--name", "lab", "--no-bootstrap", "--dht", "off",
        ])
        let token = try tokenLine(
            in: await LabProcess.start(new, in: lab.directory).succeed(within: waitLimit))
        kiosk = try await mesh.machine("kiosk")
        for name in Name.allCases {
            machines[name] = try await mesh.machine("\(name)", token: token)
        }
        hosts = machines.mapValues(\.host)
        try await mesh.connect([.alpha, .beta, .laptop, .sensor, .phone].map(machine) + [kiosk])
        try await connectNetworks()
        try await startNodes()
        try await startGuest()
        for (name, host) in hosts {
            servers.append(try host.start(script + ["serve"] + (addresses[name] ?? [])))
        }
        let beta = try machine(.beta)
        _ = try beta.host.start([
            "python3", "-m", "http.server", "--bind", "127.0.0.1", "--directory", lab.directory,
            "80",
        ])
        try await run(["expose", "tcp/8884=80", "tcp/8885=80"], on: .beta)
        for server in servers { try await server.waitForOutput("ready") }
        // Without a policy everything is reachable, so a later failure is the policy's doing.
        for (from, host) in hosts where from != .plc && from != .world {
            let targets = Set(ExampleSite.flows.filter { $0.from == from }.map(\.to))
            for address in targets.flatMap({ addresses[$0] ?? [] }) {
                try await eventually("\(from) reaches \(address)") { try await host.pings(address) }
            }
        }
    }

    func machine(_ name: Name) throws -> MeshMachine { try #require(machines[name]) }

    func address(_ name: Name) throws -> String { try #require(addresses[name]?.first) }

    /// One label for IPv4 and one for IPv6.
    static func labels(of flow: ExampleSite.Flow) -> [String] {
        [4, 6].map { "\(flow.from)>\(flow.to),IPv\($0),\(flow.service)" }
    }

    /// Writes the flows to a file for the script, and returns its path.
    func requests(_ flows: [ExampleSite.Flow], named name: String) throws -> String {
        let lines = flows.flatMap { flow in
            zip(Self.labels(of: flow), addresses[flow.to] ?? []).map { label, address in
                "\(label) \(flow.from) \(address) \(flow.service) \(flow.isAllowed)\n"
            }
        }
        return try lab.file("requests-\(name)", lines.joined())
    }

    func applyPolicy() async throws {
        try await run(["access", "apply", try lab.file("policy.yaml", Self.policy), "--yes"])
        for machine in try Name.machines.map(machine) + [kiosk] {
            try await eventually("\(machine.name) has the policy") {
                try await machine.ask(["access", "explain", "sensor", "beta", "tcp/22"]).output
                    .hasPrefix("denied")
            }
        }
    }

    @discardableResult
    private func run(_ words: [String], on name: Name = .alpha) async throws -> String {
        let machine = try machine(name)
        return try await machine.host.run(
            try lab.operatorCommand(words + ["--api", machine.api]), within: waitLimit)
    }

    private mutating func connectNetworks() async throws {
        let (alpha, plc, world) = (
            try machine(.alpha).host, try machine(.plc).host, try machine(.world).host
        )
        for (device, far, last, ipv4, ipv6) in [
            ("plant0", plc, 5, "192.168.7.", "fd77::"),
            ("wan0", world, 9, "203.0.113.", "2001:db8:1::"),
        ] {
            try await lab.cable(device, alpha, far)
            for (host, number) in [(alpha, 2), (far, last)] {
                try await host.ip("addr add \(ipv4)\(number)/24 dev \(device)")
                try await host.ip("addr add \(ipv6)\(number)/64 dev \(device) nodad")
            }
        }
        for name in [Name.plc, .world] { addresses[name] = name.addresses.map(\.description) }
        for address in Name.world.addresses { try await world.ip("addr add \(address) dev lo") }
        try await alpha.ip("route add default via 203.0.113.9")
        try await alpha.ip("-6 route add default via 2001:db8:1::9")
    }

    private mutating func startNodes() async throws {
        let alpha = try machine(.alpha)
        _ = try await alpha.up([
            "--shards", "4", "--listen", "7000", "--offer-exit", "--route", "192.168.7.0/24",
            "--route", "fd77::/64",
        ])
        let invitation = try tokenLine(
            in: await run([
                "invite", "--token-file", alpha.tokenPath, "--uses", "2", "--group", "sensors",
            ]))
        for name in ["sensor", "kiosk"] { _ = try lab.file("token-\(name)", invitation) }
        let peer = ["--peer", "192.168.60.1:7000"]
        _ = try kiosk.start(peer + ["--interface", "none", "--proxy", "1080"])
        for name in [Name.laptop, .beta, .sensor] {
            _ = try machine(name).start(
                peer + ["--shards", "4", "--accept-routes", "all", "--exit-node", "alpha"])
        }
        try await alpha.waitForPeer(kiosk, "alive")
        for name in Name.machines {
            let machine = try machine(name)
            try await eventually("\(name) has an IPv4 address") {
                (try? await machine.status().node.ipv4) != nil
            }
            let node = try await machine.status().node
            addresses[name] = [node.ipv4, node.ipv6].compactMap { $0 }
        }
    }

    private mutating func startGuest() async throws {
        let path = "\(lab.directory)/guest.conf"
        try await run([
            "guest", "add", "phone", "--endpoint", "192.168.60.1", "--allow-exit", "--file", path,
        ])
        let lines = try #require(Lab.contents(of: path)).split(separator: "\n")
        let own = try #require(lines.first { $0.hasPrefix("Address") })
        addresses[.phone] = own.split { " ,/".contains($0) }.compactMap { IPAddress(String($0)) }
            .sorted().map(\.description)
        let interface = lab.unique("p")
        let app = try machine(.phone).host.start([
            try Lab.binary(), "tunnel", "--interface", interface, "--config",
            try lab.file(
                "phone.conf", lines.filter { !$0.hasPrefix("DNS") }.joined(separator: "\n")),
        ])
        try await app.waitForOutput("\(interface) is up")
        let phone = try machine(.phone).host
        let server = try address(.alpha)
        try await eventually("the guest connects") { try await phone.pings(server) }
    }
}
