import Glibc
import Testing

extension MeshTests {
    @Suite("wg compatibility")
    struct TunnelShowTests {
        @Test("wg shows a tunnel only to root and can change only its keys")
        func show() async throws {
            try await withTunnel(TunnelPair(left: .ours, right: .wireguardGo)) { tunnel in
                let (left, right) = (tunnel.left, tunnel.right)
                try await tunnel.expectPing(from: .left)
                let socket = "\(Lab.wireguardDirectory)/\(left.interface).sock"
                #expect(try await left.host.run(["stat", "-c", "%a %u", socket]) == "600 0\n")

                // Private key, public key, port, mark; then a line for each peer.
                let dump = try await left.host.run(["wg", "show", left.interface, "dump"])
                let other = try await right.host.run(["wg", "show", right.interface, "dump"])
                let rows = dump.split(separator: "\n").map { $0.split(separator: "\t") }
                let otherRows = other.split(separator: "\n").map { $0.split(separator: "\t") }
                try #require(rows.count == 2 && rows[0].count == 4 && rows[1].count == 8, "\(dump)")
                let file = Lab.contents(of: left.configurationPath) ?? ""
                #expect(file.contains("PrivateKey = \(rows[0][0])\n"))
                #expect(rows[0][1] == otherRows[1][0] && rows[1][0] == otherRows[0][1])
                #expect(rows[0][2...] == ["51820", "off"])
                #expect(rows[1][1] == "(none)" && rows[1][2] == "10.200.0.2:51820")
                #expect(rows[1][3] == "10.9.0.2/32,fd00:9::2/128")
                let age = time(nil) - (Int(rows[1][4]) ?? 0)
                #expect((-1...60).contains(age), "\(dump)")
                #expect((Int(rows[1][5]) ?? 0) > 100 && (Int(rows[1][6]) ?? 0) > 100, "\(dump)")
                #expect(rows[1][7] == "off")

                // The human-readable output has no secrets.
                let shown = try await left.host.run(["wg", "show"])
                #expect(shown.contains("interface: \(left.interface)"))
                #expect(!shown.contains(rows[0][0]))

                let stranger = try await left.host.attempt([
                    "setpriv", "--reuid", "nobody", "--clear-groups", "wg", "show", left.interface,
                    "dump",
                ])
                #expect(stranger.status != 0 && !stranger.output.contains(rows[0][0]))
                let change = try await left.host.attempt([
                    "wg", "set", left.interface, "listen-port", "7",
                ])
                #expect(change.status != 0 && change.output.contains("not supported"))

                left.process?.send(SIGTERM)
                try await left.process?.end(within: .seconds(20))
                #expect(access(socket, F_OK) != 0)
            }
        }
    }
}
