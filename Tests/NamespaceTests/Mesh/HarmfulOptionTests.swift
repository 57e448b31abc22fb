import Configuration
import Glibc
import Testing

// The network blocks UDP and all connections except those to the hub, so that no cached address helps.
//
//     laptop --- TCP ---> hub <--- TCP --- kiosk

extension MeshTests {
    @Suite("Harmful remote values") struct HarmfulOptionTests {
        private static let harmful: [NodeOption: String] = [
            .hostname: "--hostname laptop", .peer: "--peer 192.0.2.1:9",
            .dhtBootstrap: "--dht-bootstrap 192.0.2.1:9",
            .mdns: "--no-mdns", .dns: "--dns 192.0.2.1:53",
            .dnsUpstream: "--dns-upstream 192.0.2.1",
            .dnsRoute: "--dns-route example=192.0.2.1", .dnsClient: "--dns-client none",
            .dnsQueryLog: "--dns-query-log",
            .dnsIntegration: "--dns-integration off", .relay: "--relay off",
            .transport: "--transport tls", .advertiseEndpoint: "--advertise-endpoint 192.0.2.1:1",
            .birthdayPunching: "--birthday-punching off",
            .metered: "--metered", .trustedNetwork: "--trusted-network 10.1.0.0/16",
            .clusterPorts: "--cluster-ports closed",
            .clusterNetwork: "--cluster-network", .route: "--route 10.0.0.0/8",
            .loadBalancer: "--load-balancer class",
            .acceptRoutes: "--accept-routes all",
            .routeMasquerade: "--route-masquerade off",
            .routeDNS: "--route 192.0.2.0/24 --route-dns example=192.0.2.1",
            .offerExit: "--offer-exit", .exitNode: "--exit-node nowhere",
            .exitFallback: "--exit-node nowhere --exit-fallback direct",
            .site: "--site nowhere", .logLevel: "--log-level critical",
            .keepBackups: "--keep-backups 1000",
        ]

        @Test(
            "After a harmful value and a restart, the laptop gets the machine back",
            arguments: NodeOption.allCases.filter { $0.authority >= .remoteCommand }.map(\.rawValue)
        )
        func machineReturns(name: String) async throws {
            let option = try #require(NodeOption(rawValue: name))
            let flags = try #require(Self.harmful[option]).split(separator: " ").map(String.init)
            try await withMesh { mesh in
                let key = ["--admin-key", "\(mesh.lab.directory)/admin.key"]
                let token = try await MeshLab.newToken(mesh.lab, policy: ["--no-bootstrap"] + key)
                let lab = try await InternetLab(mesh)
                try await lab.world.shell(
                    """
                    ip6tables -P FORWARD DROP; iptables -P FORWARD DROP
                    iptables -A FORWARD -p tcp -m multiport --ports 7000 -j ACCEPT
                    """)
                var nodes: [(machine: MeshMachine, options: [String], process: LabProcess)] = []
                for (number, host) in ["hub", "laptop", "kiosk"].enumerated() {
                    let machine = try await lab.machine(host, number)
                    _ = try mesh.lab.file("token-\(host)", token)
                    let options =
                        ["--dht", "private"]
                        + (host == "hub"
                            ? ["--listen", "7000", "--route", "198.51.100.0/30"]
                            : ["--peer", "\(InternetLab.address(0)):7000"])
                    nodes.append((machine, options, try await machine.up(options)))
                }
                let (laptop, victim) = (
                    nodes[1].machine, nodes[[.relay, .metered].contains(option) ? 0 : 2]
                )
                let target = ["--on", try await victim.machine.status().node.id]
                try #require(
                    try await laptop.ask(["access", "grant", "laptop", "write"] + key).status == 0)
                try await eventually("the grant works") {
                    try await laptop.ask(["status"] + target).status == 0
                }

                // A value that cuts the connection at once is never confirmed.
                let change = try laptop.host.start(
                    [try Lab.binary(), "set", "--force", "--api", laptop.api] + flags + target)
                try #require(
                    try await change.end(within: .seconds(120)) == 0
                        || change.output.contains("stopped responding"), "\(change.output)")
                victim.process.send(SIGKILL)
                try await victim.process.end(within: waitLimit)
                _ = try await victim.machine.up(victim.options)
                try await eventually("the laptop removes the value", within: .seconds(180)) {
                    try await laptop.ask(["unset", name] + target).status == 0
                }
            }
        }
    }
}
