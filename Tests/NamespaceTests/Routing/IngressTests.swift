import Foundation
import Testing

extension MeshTests {
    @Suite("Hosts outside the mesh") struct IngressTests {
        @Test(
            "A host on a new interface reaches the mesh's addresses only while its network is trusted"
        )
        func meshAddresses() async throws {
            try await withMesh { mesh in
                let lab = try await InternetLab(mesh)
                let anna = try await lab.machine("anna", 1)
                var node = try await anna.up()
                let stranger = try await lab.host(
                    "stranger", behind: anna.host, on: "lan0", "192.0.2")
                try await anna.host.ip("addr add 2001:db8:7::1/64 dev lan0 nodad")
                try await stranger.shell(
                    "ip addr add 2001:db8:7::9/64 dev lan0 nodad; ip -6 route add default via 2001:db8:7::1"
                )
                try await eventually("anna has an address") {
                    try await anna.status().node.ipv4 != nil
                }
                let status = try await anna.status().node
                let own: [String] = [status.ipv4, status.ipv6].compactMap { $0 }
                let forged = [
                    "\(own[0].split(separator: ".").prefix(3).joined(separator: ".")).\(own[0].hasSuffix(".7") ? 8 : 7)",
                    "\(own[1].split(separator: ":").prefix(3).joined(separator: ":"))::7",
                ]
                func delivered() async throws -> [Bool] {
                    var results: [Bool] = []
                    for (source, target) in zip(forged, ["192.0.2.1", "2001:db8:7::1"]) {
                        results.append(
                            try await stranger.delivers(as: source, to: target, on: anna.host))
                    }
                    return results
                }

                #expect(
                    try await anna.ask([
                        "set", "--trusted-network", "0.0.0.0/0", "--trusted-network", "::/0",
                    ]).status == 0)
                try await eventually("the trusted host gets replies") {
                    try await stranger.pings(all: own)
                }
                #expect(try await delivered() == [false, false])
                #expect(try await anna.ask(["unset", "trusted-network"]).status == 0)
                for address in own { #expect(try await !stranger.pings(all: [address])) }
                #expect(try await anna.host.pings(all: own, within: replyLimit))

                // The rules outlive a crash, but not a stop.
                node.send(SIGKILL)
                try await node.end(within: waitLimit)
                #expect(try await delivered() == [false, false])
                node = try await anna.up()
                node.send(SIGTERM)
                try await node.end(within: waitLimit)
                #expect(try await delivered() == [true, true])
            }
        }

        @Test(
            "A peer and a DNS server in the mesh's range stay outside the tunnel, unlike a member")
        func serversInRange() async throws {
            try await withMesh { mesh in
                let lab = try await InternetLab(mesh)
                let (anna, bert) = (
                    try await lab.machine("anna", 1), try await lab.machine("bert", 2)
                )
                try await anna.host.shell("sysctl -w net.ipv4.conf.all.rp_filter=1")
                try await lab.world.run([
                    "nft",
                    "table ip nat { chain in { type nat hook prerouting priority -100; "
                        + "ip daddr 10.1.0.77 dnat to \(InternetLab.address(2)); }; }",
                ])
                _ = try await bert.up(["--listen", "7001", "--address", "10.1.0.2"])
                let file = try mesh.lab.file("resolv.conf", "")
                // The node reads it as an unprivileged user.
                try await anna.host.run(["chmod", "644", file])
                let mounting = [
                    "unshare", "-m", "sh", "-c",
                    "mount --bind \(file) /etc/resolv.conf && exec \"$@\"", "sh",
                ]
                let options = ["--peer", "10.1.0.77:7001", "--address", "10.1.0.1"]
                try await anna.answers(try anna.host.start(mounting + anna.upCommand + options))
                try await anna.reaches(bert)

                try await anna.host.shell(
                    "printf 'nameserver 10.1.0.2\\nnameserver 10.1.0.53\\n' >\(file)")
                try await eventually("the DNS server is routed outside the tunnel") {
                    try await anna.host.shell("ip route get 10.1.0.53").contains("dev wan1")
                }
                #expect(try await anna.host.shell("ip route get 10.1.0.2").contains("dev edgevpn0"))
            }
        }
    }
}

extension LabHost {
    /// Whether a datagram that this host sends with the address `source` arrives on `receiver`.
    func delivers(as source: String, to target: String, on receiver: LabHost) async throws -> Bool {
        let socket =
            "import socket; s = socket.socket(socket.AF_INET\(target.contains(":") ? "6" : ""), socket.SOCK_DGRAM); "
        try await receiver.shell(
            "for f in /proc/sys/net/ipv4/conf/*/rp_filter; do echo 0 > $f; done")
        let listener = try receiver.start([
            "python3", "-uISc",
            socket
                + "s.bind(('\(target)', 0)); print(s.getsockname()[1], 'bound'); print(s.recv(9))",
        ])
        defer { listener.send(SIGKILL) }
        try await listener.waitForOutput("bound")
        let port = listener.output.prefix(while: \.isNumber)
        // Resolves the neighbor, which a forged source could not do.
        _ = try await pings(all: [target])
        // Option 19 is IP_TRANSPARENT.
        try await run([
            "python3", "-ISc",
            socket
                + "s.setsockopt(0, 19, 1); s.bind(('\(source)', 0)); s.sendto(b'forged', ('\(target)', \(port)))",
        ])
        try await receiver.run([
            "python3", "-ISc", socket + "s.sendto(b'end', ('\(target)', \(port)))",
        ])
        try await listener.end(within: waitLimit)
        return listener.output.contains("forged")
    }
}
