// A guest connects to an exit node that is its only way to the Internet:
//
//     phone 192.168.60.9 --- lan0 --- rita --- wan0 --- world 198.51.100.7, 2001:db8:7::7

import Foundation
import Testing

extension MeshTests {
    @Suite("A guest uses an exit node only with --allow-exit") struct GuestExitTests {
        private static let internet = ["198.51.100.7", "2001:db8:7::7"]

        @Test("A guest cannot reach the Internet just by editing AllowedIPs")
        func editingAllowedIPsIsNotEnough() async throws {
            try await withMesh { mesh in
                let rita = try await mesh.machine("rita")
                let phone = try await mesh.lab.host("phone")
                let world = try await mesh.lab.host("world")
                try await mesh.lab.cable("lan0", rita.host, phone)
                try await mesh.lab.cable("wan0", rita.host, world)
                try await rita.host.ip("addr add 192.168.60.1/24 dev lan0")
                try await phone.ip("addr add 192.168.60.9/24 dev lan0")
                for (host, last) in [(rita.host, 2), (world, 9)] {
                    try await host.ip("addr add 203.0.113.\(last)/24 dev wan0")
                    try await host.ip("addr add 2001:db8:1::\(last)/64 dev wan0 nodad")
                }
                for address in Self.internet { try await world.ip("addr add \(address) dev lo") }
                try await rita.host.ip("route add default via 203.0.113.9")
                try await rita.host.ip("-6 route add default via 2001:db8:1::9")
                _ = try await rita.up(["--offer-exit"])
                let member = try #require(try await rita.status().node.ipv4)

                for (name, options) in [("allowed", ["--allow-exit"]), ("plain", [])] {
                    let path = "\(mesh.lab.directory)/\(name).conf"
                    let added = try await rita.ask(
                        ["guest", "add", name, "--endpoint", "192.168.60.1", "--file", path]
                            + options)
                    try #require(added.status == 0, "\(added.output)")
                    let isAllowed = !options.isEmpty
                    let defaults = "AllowedIPs = 0.0.0.0/0, ::/0"
                    let file = try #require(Lab.contents(of: path))
                    #expect(file.contains(defaults) == isAllowed)
                    let shown = try await rita.ask(["guest", "show", name]).output
                    #expect(shown.contains("# exit allowed") == isAllowed, "\(shown)")
                    let list = try await rita.ask(["guest", "list"]).output.split(separator: "\n")
                    #expect(list.first { $0.hasPrefix(name) }?.hasSuffix("allowed") == isAllowed)

                    let edited = file.split(separator: "\n").filter { !$0.hasPrefix("DNS") }
                        .map { $0.hasPrefix("AllowedIPs") ? defaults : String($0) }
                    let interface = mesh.lab.unique("p")
                    let app = try phone.start([
                        try Lab.binary(), "tunnel", "--interface", interface, "--config",
                        try mesh.lab.file("\(name)-edited.conf", edited.joined(separator: "\n")),
                    ])
                    try await app.waitForOutput("\(interface) is up")
                    for address in [member] + (isAllowed ? Self.internet : []) {
                        try await eventually("\(name) reaches \(address)\n\(app.output)") {
                            try await phone.pings(address)
                        }
                    }
                    // The last address is the exit node's own, outside the mesh.
                    for address in isAllowed ? [] : Self.internet + ["203.0.113.2"] {
                        #expect(try await !phone.pings(address), "\(name) reaches \(address)")
                    }
                    app.send(SIGTERM)
                    #expect(try await app.end(within: waitLimit) == 0)
                }
            }
        }
    }
}
