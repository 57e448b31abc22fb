// The lab for one row of the network table. A row adds the sites that it needs to the public hub:
//
//     anna --- router ---+
//                        +--- core --- rosa, 45.18.1.2, port 7001
//     bert --- router ---+

import Foundation
import Testing

struct NetworkCase: Sendable {
    let nat: NATLab
    let hub: NATSite

    static let hubEndpoint: String = "45.18.1.2:7001"

    var rosa: MeshMachine { hub.machine }
    var core: LabHost { nat.core }
    var lab: Lab { nat.mesh.lab }

    static func run(_ body: (NetworkCase) async throws -> Void) async throws {
        try Lab.requireTool("iperf3", package: "iperf3")
        try await withMesh { mesh in
            let nat = try await NATLab(mesh)
            try await nat.core.shell("sysctl -w net.ipv6.conf.all.forwarding=1")
            try await body(NetworkCase(nat: nat, hub: try await nat.site(1, .open, name: "rosa")))
        }
    }

    /// Creates anna's site, whose router has a firewall.
    func anna(_ kind: SiteKind = .portRestricted, line: SiteUplink = SiteUplink()) async throws
        -> NATSite
    {
        try await nat.site(2, kind, name: "anna", dropsInbound: true, line: line)
    }

    func bert(_ kind: SiteKind = .portRestricted) async throws -> NATSite {
        try await nat.site(3, kind, name: "bert", dropsInbound: true)
    }

    func startHub(_ options: [String] = []) async throws {
        try await start(rosa, ["--listen", "7001", "--relay", "unlimited"] + options, peer: nil)
    }

    /// Starts a node. The machines in OLD_MACHINES, such as `anna,bert`, run OLD_BINARY.
    ///
    /// - Parameter hosts: the path of a file that replaces /etc/hosts.
    func start(
        _ machine: MeshMachine, _ options: [String] = [], peer: String? = hubEndpoint,
        hosts: String? = nil
    ) async throws {
        var command =
            try machine.upCommand + ["--no-mdns", "--port-mapping", "off", "--dns", "off"] + options
        if let peer { command += ["--peer", peer] }
        let environment = ProcessInfo.processInfo.environment
        if let old = environment["OLD_BINARY"],
            environment["OLD_MACHINES"]?.contains(machine.name) == true
        {
            command[0] = old
        }
        if let hosts {
            let script = "mount --bind \(hosts) /etc/hosts && exec \"$@\""
            command = ["unshare", "-m", "sh", "-c", script, "sh"] + command
        }
        try await machine.answers(try machine.host.start(command))
    }

    /// Writes or rewrites a file for ``start(_:_:peer:hosts:)``, which the node's user can read.
    func hosts(_ text: String) throws -> String {
        let path = try lab.file("hosts", text)
        chmod(path, 0o644)
        return path
    }

    /// Waits for the tunnel, and sends bulk TCP through it in both directions.
    func expectBulkTCP(_ near: MeshMachine, _ far: MeshMachine) async throws {
        try await near.reaches(far)
        let target = try #require(try await far.status().node.ipv4)
        for direction in [[], ["-R"]] {
            let server = try far.host.start(["iperf3", "-s", "-1", "--forceflush"])
            try await server.waitForOutput("Server listening")
            try await near.host.run(
                ["iperf3", "-c", target, "-n", "8M", "-w", "256K"] + direction, within: waitLimit)
            try await server.end(within: waitLimit)
        }
    }

    /// Pings until the lab ends, like an application that keeps sending.
    func keepSending(from near: MeshMachine, to far: MeshMachine) async throws {
        let target = try #require(try await far.status().node.ipv4)
        _ = try near.host.start(["ping", "-n", "-q", "-i", "0.3", target])
    }

    /// Replaces the rules that a row has added to a router's forward chain.
    func filter(_ router: LabHost?, _ rules: String...) async throws {
        try await #require(router).nft(
            "table inet row; delete table inet row; table inet row { chain forward { "
                + "type filter hook forward priority -10; \(rules.map { "\($0); " }.joined())}; }")
    }

    /// Forwards a UDP port of a site's router to port 7777 of its machine.
    func forward(_ port: Int, at site: NATSite) async throws {
        try await #require(site.router).nft(
            "table ip forwarded { chain in { type nat hook prerouting priority -100; "
                + "iifname wan\(site.index) udp dport \(port) dnat to 192.168.\(site.index).2:7777; }; }"
        )
    }

    /// Connects a host to the core through a second provider, with a less preferred default route.
    /// Both providers drop packets from addresses that are not theirs.
    func addUplink(_ number: Int, to host: LabHost) async throws {
        try await lab.cable("lte\(number)", core, host)
        try await core.shell(
            "ip addr add 46.18.\(number).1/24 dev lte\(number); sysctl -w net.ipv4.conf.all.rp_filter=1"
        )
        try await host.shell(
            """
            sysctl -w net.ipv4.conf.all.rp_filter=2
            ip addr add 46.18.\(number).2/24 dev lte\(number)
            ip route add default via 46.18.\(number).1 metric 700
            """)
    }

    /// Gives two ends of a cable the addresses `network`::1 and ::2, and the second a default route.
    func addIPv6(_ network: String, on cable: String, _ upper: LabHost, _ lower: LabHost)
        async throws
    {
        try await upper.shell(
            "sysctl -w net.ipv6.conf.all.forwarding=1; ip addr add \(network)::1/64 dev \(cable) nodad"
        )
        try await lower.shell(
            "ip addr add \(network)::2/64 dev \(cable) nodad; ip -6 route add default via \(network)::1"
        )
    }

    /// Takes IPv4 from a site's LAN, and runs NAT64 with the /96 `prefix` on its router.
    func makeIPv6Only(_ site: NATSite, prefix: String) async throws {
        let router = try #require(site.router)
        try await site.machine.host.ip("-4 addr flush dev lan\(site.index)")
        try await addIPv6("2001:db8:2", on: "lan\(site.index)", router, site.machine.host)
        try await translate(
            on: router, prefix: prefix, own: ("192.168.255.1", "2001:db8:ff::1"),
            maps: ["192.168.255.2 2001:db8:2::2", "192.168.255.3 2001:db8:c1a7::3"],
            routes: ["192.168.255.0/24", "\(prefix)/96"])
    }

    /// Runs a stateless translator (RFC 7915) on the interface `xlat`.
    func translate(
        on host: LabHost, prefix: String, own: (ipv4: String, ipv6: String), maps: [String],
        routes: [String]
    ) async throws {
        try Lab.requireTool("tayga", package: "tayga")
        let lines =
            ["tun-device xlat", "ipv4-addr \(own.ipv4)", "ipv6-addr \(own.ipv6)"]
            + ["prefix \(prefix)/96"] + maps.map { "map \($0)" }
        let file = try lab.file("tayga-\(host.name)", lines.map { "\($0)\n" }.joined())
        try await host.shell("tayga -c \(file) --mktun; ip link set xlat up")
        for route in routes { try await host.ip("route add \(route) dev xlat") }
        _ = try host.start(["tayga", "-c", file, "-d"])
    }
}

extension LabHost {
    fileprivate func nft(_ rules: String) async throws { try await run(["nft", rules]) }
}

extension MeshMachine {
    /// Waits until the path to a peer meets a condition.
    func waitForPath(
        to name: String, _ what: String, _ condition: (MeshStatus.Peer) -> Bool
    ) async throws {
        try await eventually("\(self.name) reaches \(name) \(what)", within: .seconds(90)) {
            try await status().peers.contains { $0.hostname == name && condition($0) }
        }
    }

    /// Waits until traffic to a peer goes over UDP to an address that starts with `prefix`.
    func waitForEndpoint(of name: String, _ prefix: String) async throws {
        try await waitForPath(to: name, "at \(prefix)") {
            $0.via == nil && $0.endpoint?.hasPrefix(prefix) == true
        }
    }
}
