// A path that loses one member's datagrams when they are sent with UDP GSO:
//
//     left  .1.1  e0 ==== near  router  far ==== e0  .2.1  right
//
// veth forwards a GSO send as one packet until a socket reads it. A router that drops packets above
// the MTU therefore emulates a network card that corrupts them.

import Testing

extension MeshTests {
    @Suite("UDP segmentation offload")
    struct SegmentationTests {
        @Test("A node disables GSO for a peer whose path corrupts it, and bulk traffic flows")
        func disablesGSOOnCorruptingPath() async throws {
            try Lab.requireTool("iperf3", package: "iperf3")
            try Lab.requireTool("nft", package: "nftables")
            try await withMesh { mesh in
                let path = try await LowMTUPath(mesh, isIPv6: false, mtu: 1500)
                let rule = "iifname near meta l4proto udp meta length > 1500 counter drop"
                try await path.router.run(["nft", "add rule inet narrow forward \(rule)"])
                try await path.start(isIPv6: false)
                let target = try #require(try await path.right.status().node.ipv4)
                try await path.expectTCPTransfer(to: target)

                let rules = try await path.router.run(["nft", "list", "table", "inet", "narrow"])
                #expect(!rules.contains("> 1500 counter packets 0 "), "nothing was joined")
                // The other direction works with or without GSO.
                #expect(try await path.left.peer("right").refusesJoined == true)
                #expect(try await path.right.peer("left").refusesJoined == nil)
                let advice = try await path.left.ask(["doctor", "--verbose"])
                #expect(advice.output.contains("(UDP_SEGMENT) is off for right,"))
            }
        }
    }
}
