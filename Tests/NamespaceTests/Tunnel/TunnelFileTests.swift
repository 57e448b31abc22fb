import Foundation
import Prerequisites
import Testing

/// wg-quick(8) configuration files and their effects on a machine.
///
///     left  10.77.0.2 ======== 10.77.0.1  right, which also is 192.0.2.1 and, in the tunnel, 198.51.100.7
@Suite("wg-quick configuration files", .needsLab)
struct TunnelFileTests {
    private struct Pair {
        let left: LabHost
        let right: LabHost
        /// Unique interface names, since `wg` finds all tunnels through one shared directory.
        let names: (left: String, right: String)
        private let keys: [(secret: String, open: String)]
        /// The private key on the left.
        var key: String { keys[0].secret }

        init(_ lab: Lab) async throws {
            left = try await lab.host("left")
            right = try await lab.host("right")
            names = (lab.unique("l"), lab.unique("r"))
            try await lab.cable("e0", left, right)
            try await left.ip("addr add 10.77.0.2/24 dev e0")
            try await right.ip("addr add 10.77.0.1/24 dev e0")
            try await right.ip("addr add 192.0.2.1/32 dev lo")
            try await left.ip("route add default via 10.77.0.1")
            var keys: [(String, String)] = []
            for host in [left, right] { keys.append(try await makeTunnelKeys(host)) }
            self.keys = keys
            try await start(
                right, names.right,
                """
                [Interface]
                PrivateKey = \(keys[1].0)
                ListenPort = 51820
                Address = 10.9.0.1/24
                [Peer]
                PublicKey = \(keys[0].1)
                AllowedIPs = 10.9.0.2/32
                """)
            try await right.ip("addr add 198.51.100.7/32 dev \(names.right)")
        }

        /// Starts a tunnel on the left; `interface` and `peer` are lines for the two sections.
        @discardableResult
        func connect(
            _ interface: String, _ peer: String, hasKey: Bool = true,
            within surroundings: [String] = []
        ) async throws -> LabProcess {
            try await start(
                left, names.left,
                """
                [Interface]
                \(hasKey ? "PrivateKey = \(key)" : "")
                Address = 10.9.0.2/24
                \(interface)
                [Peer]
                PublicKey = \(keys[1].open)
                \(peer)
                """, surroundings)
        }

        @discardableResult
        private func start(
            _ host: LabHost, _ name: String, _ file: String, _ surroundings: [String] = []
        ) async throws -> LabProcess {
            let path = try host.lab.file("\(name)-\(UUID().uuidString.prefix(8)).conf", file)
            let process = try host.start(
                surroundings + [
                    try Lab.binary(), "tunnel", "--config", path, "--interface", name,
                ])
            try await process.waitForOutput("\(name) is up")
            return process
        }
    }

    @Test("A default route uses the tunnel without looping and is removed on exit")
    func defaultRoute() async throws {
        try await withLab { lab in
            let pair = try await Pair(lab)
            let before = try await pair.left.ip("rule") + pair.left.ip("route")
            for blocks in ["0.0.0.0/0", "0.0.0.0/1, 128.0.0.0/1"] {
                let process = try await pair.connect(
                    "DNS = 10.9.0.1, corp.example",
                    "AllowedIPs = \(blocks)\nEndpoint = 192.0.2.1:51820")
                try await eventually("the tunnel carries\n\(process.output)") {
                    try await pair.left.pings("198.51.100.7")
                }
                process.send(blocks == "0.0.0.0/0" ? SIGTERM : SIGKILL)
                _ = try await process.end(within: waitLimit)
                try await eventually("rules and routes are as before") {
                    try await pair.left.ip("rule") + pair.left.ip("route") == before
                }
            }
        }
    }

    @Test("Hooks run in order with %i replaced by the interface name")
    func hooks() async throws {
        try await withLab { lab in
            let pair = try await Pair(lab)
            let hookLog = "\(lab.directory)/hookLog"
            let process = try await pair.connect(
                """
                Table = off
                PreUp = echo before %i >> \(hookLog)
                PostUp = ip -o link show %i >> \(hookLog)
                PreDown = ip -o link show %i | wc -l >> \(hookLog)
                PostDown = ip -o link show %i 2>/dev/null | wc -l >> \(hookLog)
                """, "AllowedIPs = 10.9.0.0/24, 10.200.0.0/16\nEndpoint = 10.77.0.1:51820")
            #expect(try await !pair.left.ip("route").contains("10.200."))
            process.send(SIGTERM)
            #expect(try await process.end(within: waitLimit) == 0)
            let lines = (Lab.contents(of: hookLog) ?? "").split(separator: "\n")
            #expect(lines.count == 4, "\(lines)")
            #expect(lines.first == "before \(pair.names.left)")
            #expect(lines.dropFirst().first?.contains("\(pair.names.left):") == true)
            #expect(lines.suffix(2) == ["1", "0"])
        }
    }

    @Test("Hooks can call wg, including to set the private key")
    func keyFile() async throws {
        try await withLab { lab in
            let pair = try await Pair(lab)
            let key = try lab.file("key", pair.key + "\n")
            let shown = "\(lab.directory)/shown"
            let process = try await pair.connect(
                """
                PostUp = wg set %i private-key \(key)
                PreDown = wg show %i public-key > \(shown)
                """, "AllowedIPs = 10.9.0.0/24\nEndpoint = 10.77.0.1:51820", hasKey: false)
            try await eventually("the tunnel carries\n\(process.output)") {
                try await pair.left.pings("10.9.0.1")
            }
            process.send(SIGTERM)
            #expect(try await process.end(within: waitLimit) == 0)
            let open = try await pair.left.run(["sh", "-c", "wg pubkey < \(key)"])
            #expect(Lab.contents(of: shown) == open)
        }
    }

    @Test("wg set with /dev/null removes a key, and a tunnel without a private key is silent")
    func removedKeys() async throws {
        try await withLab { lab in
            let pair = try await Pair(lab)
            let (left, name) = (pair.left, pair.names.left)
            let key = try lab.file("key", pair.key + "\n")
            try await pair.connect(
                "",
                "PresharedKey = \(pair.key)\nAllowedIPs = 10.9.0.0/24\nEndpoint = 10.77.0.1:51820")
            let peer = String(try await left.run(["wg", "show", name, "peers"]).dropLast())
            try await left.run(["wg", "set", name, "peer", peer, "preshared-key", "/dev/null"])
            #expect(try await left.run(["wg", "show", name, "preshared-keys"]).contains("(none)"))
            try await eventually("the tunnel carries") { try await left.pings("10.9.0.1") }

            try await left.run(["wg", "set", name, "private-key", "/dev/null"])
            for field in ["private-key", "public-key"] {
                #expect(try await left.run(["wg", "show", name, field]) == "(none)\n")
            }
            #expect(try await left.run(["wg", "show", name, "endpoints"]).contains("10.77.0.1:"))
            let rules = try lab.file(
                "count",
                """
                table inet count {
                    chain output {
                        type filter hook output priority 0;
                        udp dport 51820 counter
                    }
                }
                """)
            try await left.run(["nft", "-f", rules])
            #expect(try await !left.pings("10.9.0.1"))
            #expect(
                try await left.run(["nft", "list", "table", "inet", "count"]).contains("packets 0 ")
            )

            try await left.run(["wg", "set", name, "private-key", key])
            try await eventually("the tunnel carries again") { try await left.pings("10.9.0.1") }
        }
    }

    @Test("The MTU is derived from the link if the file sets none")
    func derivesMTUFromLink() async throws {
        try await withLab { lab in
            let pair = try await Pair(lab)
            for host in [pair.left, pair.right] { try await host.ip("link set e0 mtu 1400") }
            try await pair.connect("", "AllowedIPs = 10.9.0.0/24\nEndpoint = 10.77.0.1:51820")
            let mtu = try await pair.left.run(["cat", "/sys/class/net/\(pair.names.left)/mtu"])
            #expect(mtu == "1320\n")
        }
    }

    @Test("An endpoint hostname is retried until it resolves")
    func retriesEndpointResolution() async throws {
        try await withLab { lab in
            let pair = try await Pair(lab)
            let hosts = try lab.file("hosts", "127.0.0.1 localhost\n")
            let nobody = try lab.file(
                "resolv", "nameserver 127.0.0.9\noptions timeout:1 attempts:1\n")
            let mounts =
                "mount --bind \(hosts) /etc/hosts && mount --bind \(nobody) /etc/resolv.conf"
            let process = try await pair.connect(
                "", "AllowedIPs = 10.9.0.0/24\nEndpoint = late.example:51820",
                within: ["unshare", "--mount", "sh", "-c", mounts + " && exec \"$@\"", "-"])
            #expect(process.output.contains("cannot resolve late.example yet"))
            _ = try lab.file("hosts", "127.0.0.1 localhost\n10.77.0.1 late.example\n")
            try await eventually("packets pass\n\(process.output)", within: .seconds(40)) {
                try await pair.left.pings("10.9.0.1")
            }
        }
    }
}
