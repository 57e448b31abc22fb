// hub is the etcd server, a subnet router and the admin's machine. sensor joins by invitation.
//
//     printer 192.168.7.9 --- plant --- hub --- eth0 --- sensor, phone (a guest)

import Foundation
import Prerequisites
import Testing

@Suite("A sensor under an access policy", .needsLab) struct RestrictedSensorTests {
    private static let echoServer = """
        import socket, sys, threading
        def echo(connection):
            while data := connection.recv(99):
                connection.sendall(data)
        def serve(listener):
            while True:
                threading.Thread(target=echo, args=(listener.accept()[0],)).start()
        for port in sys.argv[1:]:
            listener = socket.create_server(("", int(port)), family=socket.AF_INET6, dualstack_ipv6=True)
            threading.Thread(target=serve, args=(listener,)).start()
        print("listening", flush=True)
        """

    private static let liveClient = """
        import socket, sys, time
        connection = socket.create_connection((sys.argv[1], 9000))
        print("connected", flush=True)
        try:
            while connection.send(b"x") and connection.recv(1):
                time.sleep(0.05)
        finally:
            print("cut", flush=True)
        """

    private func policy(_ rules: String, guests: String = "") -> String {
        """
        groups: {nodes: [n1], sensors: [], admins: []}
        cluster: {servers: [nodes], agents: [nodes]}
        networks:
          plant: {range: 192.168.7.0/24, via: [nodes]}
        guests: {\(guests)}
        rules:
          - {from: admins, to: [nodes, plant], allow: all}
          - {from: sensors, \(rules)}
        """
    }

    @Test("An invited sensor reaches one port, and a new policy cuts its other connections")
    func sensor() async throws {
        try await withClusterLab(count: 3, policy: ["--nodes", "1"]) { cluster in
            let (lab, hub, sensor, phone) = (
                cluster.lab, cluster.nodes[0], cluster.nodes[1], cluster.nodes[2].host
            )
            let printer = try await lab.host("printer")
            try await lab.cable("plant", hub.host, printer)
            try await hub.host.ip("addr add 192.168.7.1/24 dev plant")
            try await printer.ip("addr add 192.168.7.9/24 dev plant")
            for host in [hub.host, printer] {
                try await host.start(["python3", "-c", Self.echoServer, "8883", "9000"])
                    .waitForOutput("listening")
            }
            let key = ["--admin-key", cluster.adminKey]
            let apply = { (text: String) in
                ["access", "apply", try lab.file("policy.yaml", text)] + key
            }
            try hub.start(["--route", "192.168.7.0/24"])
            try await eventually("the hub starts") { try await hub.status() != nil }
            try await hub.expect(["cluster", "init"], 0)
            let server = try await cluster.settle(
                [hub], servers: 1, agents: 0, within: .seconds(90))[0].node
            let addresses = [try #require(server.ipv4), server.ipv6]

            // Nothing is applied without a valid file, a confirmation and the datastore's roles.
            let wide = policy("to: [nodes, plant], allow: [tcp/8883, tcp/9000]")
            try await hub.expect(
                apply(policy("to: nodes, allow: tpc/22")), 2, "policy.yaml:8: \"tpc/22\"")
            try await hub.expect(apply("rules: []") + ["--yes"], 3, "cut n1 off from the datastore")
            try await hub.expect(apply(wide), 3, "+ rule {from: sensors")
            try await hub.expect(["access", "show"], 0, "no access policy")
            try await hub.expect(apply(wide) + ["--yes"], 0, "applied access policy version 1")

            let invitation = try await hub.expect(
                ["invite", "--group", "sensors", "--token-file", "\(lab.directory)/token"] + key, 0)
            try sensor.start([
                "--token-file", try lab.file("invitation", try tokenLine(in: invitation)),
                "--accept-routes", "192.168.7.0/24",
            ])
            for address in addresses + ["192.168.7.9"] {
                try await eventually("the sensor reaches \(address)") {
                    try await sensor.host.connects(to: address, 9000)
                }
            }
            let live = try sensor.host.start(["python3", "-c", Self.liveClient, addresses[0]])
            try await live.waitForOutput("connected")

            // The sensor adds a guest. The policy makes it an admin, but only behind the hub.
            let configuration = "\(lab.directory)/phone.conf"
            try await sensor.expect(["guest", "add", "phone", "--file", configuration], 0)
            let tunnel = try phone.start([
                try Lab.binary(), "tunnel", "--config", configuration, "--interface",
                lab.unique("p"),
            ])
            try await tunnel.waitForOutput(" is up")
            try await eventually("the hub knows the guest") {
                try await hub.ask(["guest", "list"]).output.contains("phone")
            }
            let guest = { (server: String) in "phone: {groups: admins, via: \(server)}" }
            try await hub.expect(
                apply(wide.replacing("guests: {", with: "guests: {" + guest("n2"))) + ["--yes"], 0)
            try await eventually("the guest reaches the hub") {
                try await phone.connects(to: addresses[0], 9000)
            }
            #expect(!live.output.contains("cut"))

            let narrow =
                try apply(policy("to: nodes, allow: tcp/8883", guests: guest("nodes"))) + ["--yes"]
            let overSSH = try await hub.host.attempt(
                [
                    "env",
                    "SSH_CONNECTION=\(try await sensor.status()?.node.ipv6 ?? "") 1 \(server.ipv6) 9000",
                ]
                    + [try Lab.binary()] + narrow + ["--api", "unix:\(hub.directory)/api"])
            #expect(overSSH.status == 3 && overSSH.output.contains("SSH"), "\(overSSH.output)")
            let start = ContinuousClock.now
            let applying = try hub.host.start(
                [try Lab.binary()] + narrow + ["--api", "unix:\(hub.directory)/api"])
            try await live.waitForOutput("cut")
            report("a policy cuts a live connection", [.now - start])
            _ = try await applying.succeed(within: waitLimit)

            for address in addresses {
                #expect(try await sensor.host.connects(to: address, 8883, within: replyLimit))
                #expect(try await !sensor.host.connects(to: address, 9000))
                #expect(try await !sensor.host.connects(to: address, 2379))
                #expect(try await !sensor.host.pings(address))
            }
            #expect(try await !sensor.host.connects(to: "192.168.7.9", 8883))
            #expect(try await !phone.connects(to: addresses[0], 9000))
            #expect(try await !phone.connects(to: addresses[0], 8883))
            try await eventually("the servers reject the sensor") {
                try await sensor.status()?.cluster.reason?.contains("access policy") == true
            }
            #expect(try await hub.status()?.cluster.agents ?? [] == [])

            // The hub's DNS server hides the guest from the sensor, but not the hub.
            let own = try await sensor.host.run([
                "dig", "+short", "@\(addresses[0])", "-x", addresses[0],
            ])
            let hidden = try await sensor.host.run(
                ["dig", "@\(addresses[0])", "phone" + own.dropFirst(2).filter { !$0.isNewline }])
            #expect(own.hasPrefix("n1.") && hidden.contains("NXDOMAIN"), "\(own) \(hidden)")

            let missing = "{from: n2, to: n1, allow: [ping]}"
            try await sensor.expect(["ping", "n1"], 1, missing)
            try await sensor.expect(
                ["access", "explain", "n2", "n1", "tcp/8883"], 0, "rule 2 (line 8)")
            try await sensor.expect(["access", "denials"], 0, "tcp/9000")
            #expect(try await sensor.ask(["doctor", "--verbose"]).output.contains(missing))
            #expect(sensor.log.contains("the access policy denied"))

            let shown = try lab.file("shown.yaml", try await hub.expect(["access", "show"], 0))
            try await hub.expect(["access", "check", shown], 0, "it matches the policy in force")
            try await hub.expect(["access", "remove", "--yes"] + key, 0, "removed")
            try await eventually("all traffic is allowed") {
                try await sensor.host.pings(addresses[0])
            }
        }
    }
}

extension LabHost {
    fileprivate func connects(to address: String, _ port: Int, within seconds: Int = 2) async throws
        -> Bool
    {
        try await attempt([
            "timeout", "\(seconds)", "bash", "-c", ": <> /dev/tcp/\(address)/\(port)",
        ]).status
            == 0
    }
}

extension ClusterNode {
    /// Runs a command, and requires its exit status and a part of its output.
    @discardableResult
    fileprivate func expect(
        _ words: [String], _ status: Int32, _ text: String = "",
        sourceLocation: SourceLocation = #_sourceLocation
    ) async throws -> String {
        let result = try await ask(words)
        try #require(
            result.status == status && (text.isEmpty || result.output.contains(text)),
            "\(result.output)", sourceLocation: sourceLocation)
        return result.output
    }
}
