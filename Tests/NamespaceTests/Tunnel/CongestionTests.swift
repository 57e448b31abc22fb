// A router on the path sets ECN marks instead of dropping packets:
//
//     left  .1.1  e0 ==== near  router  far ==== e0  .2.1  right

import Foundation
import Testing

extension MeshTests {
    @Suite("Congestion signals")
    struct CongestionTests {
        @Test("A router's ECN marks propagate to packets inside the tunnel")
        func ecnMarksPropagateIntoTunnel() async throws {
            try Lab.requireTool("iperf3", package: "iperf3")
            try Lab.requireTool("nft", package: "nftables")
            try await withMesh { mesh in
                let path = try await LowMTUPath(mesh, isIPv6: false, mtu: 1500)
                try await path.start(isIPv6: false)
                let target = try #require(try await path.right.status().node.ipv4)
                let seen =
                    "table inet seen { chain input { type filter hook input priority 0; "
                    + "iifname edgevpn0 ip ecn ce counter; }; }"
                try await path.right.host.run(["nft", seen])
                func pings(_ field: String, within seconds: Int = replyLimit) async throws -> Bool {
                    try await path.left.host.attempt([
                        "ping", "-n", "-c", "1", "-W", "\(seconds)", "-Q", field, target,
                    ]).status == 0
                }

                // The router marks ECN-capable packets.
                try await path.mark("ip ecn ect0")
                let isUnmarked = try await pings("0")
                #expect(isUnmarked)
                #expect(try await path.marksSeen() == 0)
                let isMarked = try await pings("2")
                #expect(isMarked)
                #expect(try await path.marksSeen() == 1)

                // A TCP connection that negotiated ECN keeps working and receives the marks.
                for machine in [path.left, path.right] {
                    try await machine.host.run(["sysctl", "-w", "net.ipv4.tcp_ecn=1"])
                }
                try await path.expectTCPTransfer(to: target)
                #expect(try await path.marksSeen() > 2)

                // A marked packet that is not ECN-capable is dropped.
                try await path.mark("ip ecn not-ect")
                let isLost = try await !pings("0", within: 1)
                #expect(isLost)
                let status = try await path.right.ask(["status", "--json"]).output
                #expect(status.contains("packet congested"))
            }
        }

        /// The queue holds 2 MB. Without congestion signals, TCP fills it and keeps it full.
        @Test("TCP in the tunnel builds no standing queue on the sender's slow interface")
        func slowInterface() async throws {
            try Lab.requireTool("iperf3", package: "iperf3")
            try await withMesh { mesh in
                let path = try await LowMTUPath(mesh, isIPv6: false, mtu: 1500)
                try await path.start(isIPv6: false)
                let target = try #require(try await path.right.status().node.ipv4)
                let shaper = "tc qdisc add dev e0 root tbf rate 8mbit burst 16k limit 2m"
                try await path.left.host.run(shaper.split(separator: " ").map(String.init))
                let server = try path.right.host.start(["iperf3", "-s", "--forceflush"])
                try await server.waitForOutput("Server listening")
                _ = try path.left.host.start(["iperf3", "-c", target, "-t", "120", "-C", "cubic"])
                try await eventually("8 MB passed, and the queue is short", within: .seconds(60)) {
                    try await queues(of: path).contains {
                        $0.bytes > 8_000_000 && $0.backlog < 50_000
                    }
                }
                let status = try await path.left.ask(["status", "--json"]).output
                #expect(status.contains("packet congested"))
            }
        }

        @Test("A stream that ignores drops builds no standing queue, and spares a light flow")
        func unresponsiveStream() async throws {
            try Lab.requireTool("iperf3", package: "iperf3")
            try await withMesh { mesh in
                let path = try await LowMTUPath(mesh, isIPv6: false, mtu: 1500)
                try await path.start(isIPv6: false)
                let target = try #require(try await path.right.status().node.ipv4)
                let shaper = "tc qdisc add dev e0 root tbf rate 8mbit burst 16k limit 2m"
                try await path.left.host.run(shaper.split(separator: " ").map(String.init))
                let server = try path.right.host.start(["iperf3", "-s", "--forceflush"])
                try await server.waitForOutput("Server listening")
                _ = try path.left.host.start([
                    "iperf3", "-c", target, "-t", "120", "-u", "-b", "40M",
                ])
                try await eventually("4 MB passed, and the queue is short", within: .seconds(60)) {
                    try await queues(of: path).contains {
                        $0.bytes > 4_000_000 && $0.backlog < 200_000
                    }
                }
                let pings = try await path.left.host.run([
                    "ping", "-nq", "-c", "20", "-i", "0.1", "-W", "5", target,
                ])
                #expect(pings.contains(" 20 received"), "\(pings)")
                #expect(try await queues(of: path).allSatisfy { $0.backlog < 200_000 })
            }
        }

        private func queues(of path: LowMTUPath) async throws -> [Queue] {
            let text = try await path.left.host.run([
                "tc", "-s", "-j", "qdisc", "show", "dev", "e0",
            ])
            return try JSONDecoder().decode([Queue].self, from: Data(text.utf8))
        }

        private struct Queue: Decodable {
            let bytes: Int
            let backlog: Int
        }
    }
}

extension LowMTUPath {
    /// Marks every datagram to the right machine that matches.
    fileprivate func mark(_ match: String) async throws {
        let rule = "iifname near udp dport 7801 \(match) ip ecn set ce"
        try await router.run(["nft", "add rule inet narrow forward \(rule)"])
    }

    /// Marked packets that came out of the tunnel of the right machine.
    fileprivate func marksSeen() async throws -> Int {
        let rules = try await right.host.run(["nft", "list", "table", "inet", "seen"])
        let words = rules.split(whereSeparator: \.isWhitespace)
        let position = try #require(words.firstIndex(of: "packets"))
        return try #require(Int(words[position + 1]))
    }
}
