// Our `tunnel` command against Debian's wireguard-go and against itself.
//
//     left  10.200.0.1  e0 ======== e0  10.200.0.2  right
//           fd00:200::1                 fd00:200::2
//     inside the tunnel: left 10.9.0.1, fd00:9::1      right 10.9.0.2, fd00:9::2

import Glibc
import Prerequisites
import Testing

/// The WireGuard implementation at one end.
enum TunnelImplementation: String, Sendable, CustomTestStringConvertible {
    case ours
    case wireguardGo

    var testDescription: String { self == .ours ? "edgevpn-swift" : "wireguard-go" }
}

struct TunnelPair: Sendable, CustomTestStringConvertible {
    var left: TunnelImplementation
    var right: TunnelImplementation

    static let all = [
        TunnelPair(left: .ours, right: .wireguardGo), TunnelPair(left: .wireguardGo, right: .ours),
        TunnelPair(left: .ours, right: .ours),
    ]

    var testDescription: String { "\(left.testDescription) -> \(right.testDescription)" }
}

@Suite("WireGuard tunnel", .needsLab)
struct TunnelTests {
    /// Traffic begins on the left, so the left end makes the first handshake.
    @Test("IPv4, IPv6 and full-size packets pass through the tunnel", arguments: TunnelPair.all)
    func bothFamiliesAndFullPacketsPass(_ pair: TunnelPair) async throws {
        try await withTunnel(pair) { tunnel in
            try await tunnel.expectPing(from: .left)
            try await tunnel.expectPing(from: .right)
            #expect(try await tunnel.left.host.pings("fd00:9::2", within: replyLimit))
            #expect(try await tunnel.right.host.pings("fd00:9::1", within: replyLimit))
            // 20 bytes of IPv4 and 8 of ICMP: exactly the MTU of 1420, and one more.
            for (end, peer) in [(tunnel.left, "10.9.0.2"), (tunnel.right, "10.9.0.1")] {
                let ping = [
                    "ping", "-n", "-c", "2", "-i", "0.2", "-w", "\(replyLimit)", "-M", "do", "-s",
                ]
                try await end.host.run(ping + ["1392", peer])
                let large = try await end.host.attempt(ping + ["1393", peer])
                #expect(large.status != 0, "\(large.output)")
            }
        }
    }

    @Test("Bulk TCP and UDP traffic flows in both directions", arguments: TunnelPair.all)
    func bulkTrafficFlowsBothWays(_ pair: TunnelPair) async throws {
        try Lab.requireTool("iperf3", package: "iperf3")
        try await withTunnel(pair) { tunnel in
            try await tunnel.expectPing(from: .left)
            for options in [["-4"], ["-R"], ["-P", "4"], ["-u", "-b", "20M", "-l", "1200"]] {
                // Use a new server per run: a reused one resets clients that connect between runs.
                let server = try tunnel.right.host.start(["iperf3", "-s", "-1", "--forceflush"])
                try await server.waitForOutput("Server listening")
                let client = ["iperf3", "-c", "10.9.0.2", "-t", "1", "--connect-timeout", "20000"]
                let text = try await tunnel.left.host.run(client + options)
                #expect(text.contains("receiver"), "\(text)")
                try await server.end(within: waitLimit)
            }
        }
    }

    @Test(
        "The tunnel works only if both ends have the same preshared key",
        arguments: [
            TunnelPair(left: .ours, right: .wireguardGo),
            TunnelPair(left: .wireguardGo, right: .ours),
        ])
    func presharedKeysMustMatch(_ pair: TunnelPair) async throws {
        try await withTunnel(pair, presharedKeys: .same) { tunnel in
            try await tunnel.expectPing(from: .left)
        }
        try await withTunnel(pair, presharedKeys: .different) { tunnel in
            for _ in 0..<3 {
                let isAnswered = try await tunnel.left.host.pings("10.9.0.2")
                #expect(!isAnswered)
            }
        }
    }

    @Test("The tunnel works over IPv6 endpoints", arguments: TunnelPair.all)
    func tunnelWorksOverIPv6Endpoints(_ pair: TunnelPair) async throws {
        try await withTunnel(pair, outside: .ipv6) { tunnel in
            try await tunnel.expectPing(from: .left)
            try await tunnel.expectPing(from: .right)
        }
    }

    /// A machine changes its address and sends, and its peer follows. Debian's wireguard-go keeps
    /// the old source address until a handshake 15 seconds later.
    @Test("Either end can roam to a new address", arguments: TunnelPair.all)
    func eitherEndMayRoam(_ pair: TunnelPair) async throws {
        try await withTunnel(pair) { tunnel in
            try await tunnel.expectPing(from: .left)
            for (side, address) in [
                (TunnelSide.left, "10.200.0.11"), (.right, "10.200.0.22"), (.left, "10.200.0.1"),
            ] {
                let end = tunnel[side]
                // Delete first: removing a subnet's primary address also removes its secondaries.
                try await end.host.ip("addr del \(end.address)/24 dev e0")
                try await end.host.ip("addr add \(address)/24 dev e0")
                tunnel[side].address = address
                try await tunnel.expectPing(from: side, within: .seconds(60))
                // Now the other end sends first, although its configured endpoint is stale.
                try await tunnel.expectPing(from: side.other)
            }
        }
    }

    /// The restarted end has traffic to send, so it initiates the handshake.
    @Test("A restarted end reconnects when it sends traffic", arguments: TunnelPair.all)
    func restartedPeerReconnects(_ pair: TunnelPair) async throws {
        try await withTunnel(pair) { tunnel in
            try await tunnel.expectPing(from: .left)
            for side in [TunnelSide.left, .right] {
                try await tunnel.restart(side)
                try await tunnel.expectPing(from: side)
                try await tunnel.expectPing(from: side.other)
            }
        }
    }

    /// The restarted end is idle. Its peer sends on the dead session and initiates a handshake
    /// after 15 seconds without a response.
    @Test("A peer reconnects to an end that restarted silently", arguments: TunnelPair.all)
    func reconnectsAfterUnannouncedRestart(_ pair: TunnelPair) async throws {
        try await withTunnel(pair) { tunnel in
            try await tunnel.expectPing(from: .left)
            try await tunnel.restart(.right)
            try await tunnel.expectPing(from: .left, within: .seconds(60))
        }
    }

    /// Two rekeys under traffic, each after REKEY_AFTER_TIME = 120 s. This takes four minutes, in
    /// parallel with the other tests. Their floods can overflow the kernel's receive queues, so a
    /// lost packet is accepted if, and only if, the link under the tunnel has counted a drop for it.
    @Test("No packet is lost across rekeys", arguments: TunnelPair.all)
    func rekeysLoseNothing(_ pair: TunnelPair) async throws {
        try await withTunnel(pair, load: .waiting) { tunnel in
            try await tunnel.expectPing(from: .left)
            // All labs share the neighbor table, and a full table evicts the other entries.
            for side in [TunnelSide.left, .right] {
                let peer = tunnel[side.other].address
                try await tunnel[side].host.ip("neigh change \(peer) dev e0 nud permanent")
            }
            let dropsBefore = try await tunnel.linkDrops()
            // With a deadline, ping sends until it has this many replies, however late they are.
            let replies = 500
            let ping = ["ping", "-n", "-i", "0.5", "-c", "\(replies)", "-w", "\(replies)"]
            let streams = [
                try tunnel.left.host.start(ping + ["10.9.0.2"]),
                try tunnel.right.host.start(ping + ["10.9.0.1"]),
            ]
            var lost: [Int] = []
            for stream in streams {
                let output = try await stream.succeed(within: .seconds(replies) + waitLimit)
                let numbers = Set(
                    output.matches(of: /bytes from \S+ icmp_seq=(\d+)/).compactMap { Int($0.1) })
                try #require(numbers.count == replies, "\(output.suffix(300))")
                lost += (1...(numbers.max() ?? replies)).filter { !numbers.contains($0) }
            }
            let drops = try await tunnel.linkDrops() - dropsBefore
            #expect(lost.count <= drops, "requests \(lost) were lost; the link dropped \(drops)")
            let ours = pair.left == .ours ? tunnel.left : tunnel.right
            #expect(ours.reports("handshake with") >= 3, "\(ours.process?.output ?? "")")
        }
    }

    /// Eight connections through two packet threads at each end, across the first rekey after
    /// REKEY_AFTER_TIME = 120 s. This takes two minutes, in parallel with the other tests.
    @Test("TCP over two shards does not stall during a rekey")
    func twoShardsCarryTCPThroughARekey() async throws {
        try Lab.requireTool("iperf3", package: "iperf3")
        let pair = TunnelPair(left: .ours, right: .ours)
        try await withTunnel(pair, options: ["--shards", "2"]) { tunnel in
            try await tunnel.expectPing(from: .left)
            for end in [tunnel.left, tunnel.right] {
                let process = try #require(end.process)
                let names = try await end.host.run(
                    ["sh", "-c", "cat /proc/\(process.identifier)/task/*/comm"])
                #expect(names.contains("packets0") && names.contains("packets1"), "\(names)")
            }
            let server = try tunnel.right.host.start(["iperf3", "-s", "--forceflush"])
            try await server.waitForOutput("Server listening")
            let client = [
                "iperf3", "-c", "10.9.0.2", "-P", "8", "-b", "2M", "-t", "130", "--bidir",
                "--connect-timeout", "20000",
            ]
            let text = try await tunnel.left.host.run(client, within: .seconds(200))
            server.send(SIGKILL)
            // An interval without data means that the rekey stalled a connection.
            #expect(!text.contains(" 0.00 Bytes  0.00 bits/sec"), "\(text)")
            let count = tunnel.left.reports("handshake with")
            #expect(count >= 2, "\(count) handshakes")
        }
    }

    @Test(
        "The interface and its routes are removed after any signal",
        arguments: [SIGTERM, SIGINT, SIGKILL])
    func signalRemovesInterfaceAndRoutes(_ signal: Int32) async throws {
        try await withTunnel(TunnelPair(left: .ours, right: .ours)) { tunnel in
            try await tunnel.expectPing(from: .left)
            let process = try #require(tunnel.left.process)
            process.send(signal)
            let code = try await process.end(within: waitLimit)
            #expect(code == (signal == SIGKILL ? 128 + SIGKILL : 0), "\(process.output)")
            let host = tunnel.left.host
            try await eventually("the interface and its routes are gone") {
                let links = try await host.ip("-o link")
                let routes = try await host.ip("route") + host.ip("-6 route")
                return !links.contains(tunnel.left.interface) && !routes.contains("10.9.")
                    && !routes.contains("fd00:9:")
            }
        }
    }

    @Test("A port, interface name or route that is in use is rejected without side effects")
    func rejectsResourcesInUse() async throws {
        try await withTunnel(TunnelPair(left: .ours, right: .ours)) { tunnel in
            let left = tunnel.left
            let program = try Lab.binary()
            let taken = try await left.host.attempt(
                [program, "tunnel", "--config", left.configurationPath, "--interface", "other"])
            #expect(taken.status == 1)
            #expect(taken.output.contains("UDP port 51820 is already in use"), "\(taken.output)")

            let text = try #require(Lab.contents(of: left.configurationPath))
            let free = try left.host.lab.file(
                "free.conf", text.replacing("ListenPort = 51820", with: "ListenPort = 51821"))
            let again = try await left.host.attempt(
                [program, "tunnel", "--config", free, "--interface", left.interface])
            #expect(again.status == 1)
            #expect(again.output.contains("\(left.interface) already exists"), "\(again.output)")
            // The same routes again would take the running tunnel's traffic.
            let rival = try await left.host.attempt(
                [program, "tunnel", "--config", free, "--interface", "other"])
            #expect(rival.status == 1)
            #expect(
                rival.output.contains("10.9.0.2/32: \(left.interface) already has a route"),
                "\(rival.output)")
            #expect(try await left.host.ip("-o link").contains("other") == false)
            try await tunnel.expectPing(from: .left)
        }
    }

    /// Packets with a source address outside the peer's AllowedIPs are dropped.
    @Test("A peer cannot spoof its source address")
    func peerCannotSpoofSource() async throws {
        try await withTunnel(TunnelPair(left: .ours, right: .wireguardGo)) { tunnel in
            try await tunnel.expectPing(from: .left)
            try await tunnel.right.host.ip("addr add 10.9.0.77/32 dev \(tunnel.right.interface)")
            let borrowed = ["ping", "-n", "-c", "3", "-i", "0.2", "-W", "1", "-I", "10.9.0.77"]
            let counter = try await tunnel.left.host.run(
                ["cat", "/proc/net/snmp"]
            ).split(separator: "\n").filter { $0.hasPrefix("Icmp:") }
            let attempt = try await tunnel.right.host.attempt(borrowed + ["10.9.0.1"])
            #expect(attempt.status != 0)
            let after = try await tunnel.left.host.run(
                ["cat", "/proc/net/snmp"]
            ).split(separator: "\n").filter { $0.hasPrefix("Icmp:") }
            #expect(counter == after, "no echo request reached the machine")
            try await tunnel.expectPing(from: .left)
        }
    }
}
