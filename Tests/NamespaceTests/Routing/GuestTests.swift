// Two members and a non-member phone on one switch:
//
//     anna 192.168.60.1 --- lan0 --- bert 192.168.60.2
//                             |
//                          phone 192.168.60.9

import Foundation
import Testing

extension MeshTests {
    @Suite("Guests with a standard WireGuard client") struct GuestTests {
        private struct GuestLab {
            let mesh: MeshLab
            let anna: MeshMachine
            let bert: MeshMachine
            let phone: LabHost

            init(_ mesh: MeshLab) async throws {
                self.mesh = mesh
                anna = try await mesh.machine("anna")
                bert = try await mesh.machine("bert")
                phone = try await mesh.lab.host("phone")
                _ = try await mesh.lab.lan("lan0", [anna.host, bert.host, phone])
                for (host, last) in [(anna.host, 1), (bert.host, 2), (phone, 9)] {
                    try await host.ip("addr add 192.168.60.\(last)/24 dev lan0")
                }
                _ = try await anna.up()
                _ = try await bert.up()
                try await anna.waitForPeer(bert, "alive")
                try await bert.waitForPeer(anna, "alive")
            }

            func file(_ name: String) -> String { "\(mesh.lab.directory)/\(name)" }

            /// The mesh addresses of a machine.
            func addresses(_ machine: MeshMachine) async throws -> [String] {
                let node = try await machine.status().node
                return [node.ipv4, node.ipv6].compactMap { $0 }
            }

            func reaches(_ machine: MeshMachine, _ label: String) async throws {
                for address in try await addresses(machine) {
                    try await eventually(
                        "the phone reaches \(machine.name) at \(address)\n\(label)"
                    ) {
                        try await phone.pings(address)
                    }
                }
            }

            /// Starts the tunnel that represents the phone's app.
            func connect(_ path: String, _ name: String) async throws -> LabProcess {
                let process = try phone.start(
                    [try Lab.binary(), "tunnel", "--config", path, "--interface", name])
                try await process.waitForOutput("\(name) is up")
                return process
            }
        }

        @Test("A guest connects through one member, reaches all, and can move to another")
        func guestConnectsAndMovesBetweenMembers() async throws {
            try await withMesh { mesh in
                let party = try await GuestLab(mesh)
                let (anna, bert, phone) = (party.anna, party.bert, party.phone)
                let path = party.file("phone.conf")
                let added = try await anna.ask(["guest", "add", "phone", "--file", path])
                #expect(added.status == 0, "\(added.output)")
                let file = try #require(Lab.contents(of: path))
                let mode = try FileManager.default.attributesOfItem(atPath: path)
                #expect(mode[.posixPermissions] as? Int == 0o600)
                let secret = try #require(
                    file.split(separator: "\n").first { $0.hasPrefix("PrivateKey = ") })
                #expect(!added.output.contains(secret.suffix(44)))

                let name = mesh.lab.unique("p")
                var app = try await party.connect(path, name)
                try await party.reaches(anna, app.output)
                try await party.reaches(bert, app.output)
                let own =
                    file.split(separator: "\n").first { $0.hasPrefix("Address = ") }?
                    .split(separator: " ").dropFirst(2)
                    .compactMap { $0.split(separator: "/").first.map(String.init) } ?? []
                #expect(own.count == 2)
                for address in own {
                    for machine in [anna, bert] {
                        try await eventually("\(machine.name) reaches the phone at \(address)") {
                            try await machine.host.pings(address)
                        }
                    }
                }
                // The phone queries the DNS server in its configuration.
                let server = try await party.addresses(anna)[0]
                #expect(file.contains("DNS = \(server)"))
                for (question, answer) in [
                    ("bert", try await party.addresses(bert)[0]), ("phone", own[0]),
                ] {
                    let said = try await phone.attempt([
                        "dig", "+short", "+time=2", "+tries=10", "@\(server)",
                        "\(question).lab.internal",
                    ])
                    #expect(said.output.contains(answer), "\(question): \(said.output)")
                }
                let list = try await anna.ask(["guest", "list"]).output
                #expect(list.contains("anna") && list.contains("192.168.60.9:"), "\(list)")
                #expect(try await bert.ask(["status"]).output.contains("connects through anna"))

                // The phone roams.
                try await phone.ip("addr add 192.168.60.10/24 dev lan0")
                try await phone.ip("addr del 192.168.60.9/24 dev lan0")
                try await phone.ip("addr replace 192.168.60.10/24 dev lan0")
                try await party.reaches(bert, app.output)
                #expect(try await anna.ask(["guest", "list"]).output.contains("192.168.60.10:"))

                // The user pastes another member's [Peer] section into the app.
                app.send(SIGTERM)
                #expect(try await app.end(within: waitLimit) == 0)
                let shown = try await anna.ask(["guest", "show", "phone", "--via", "bert"]).output
                let interface = try #require(file.components(separatedBy: "[Peer]").first)
                let moved = try mesh.lab.file("moved.conf", interface + shown)
                app = try await party.connect(moved, name)
                try await party.reaches(anna, app.output)
                try await party.reaches(bert, app.output)
                try await eventually("anna reaches the phone through bert") {
                    try await anna.host.pings(own[0])
                }
                #expect(try await anna.ask(["status"]).output.contains("connects through bert"))

                // Removal on any member applies to all of them.
                #expect(try await anna.ask(["guest", "remove", "phone"]).status == 0)
                for machine in [anna, bert] {
                    let address = try await party.addresses(machine)[0]
                    try await eventually("\(machine.name) takes nothing from the phone") {
                        try await !phone.pings(address)
                    }
                    #expect(try await machine.ask(["guest", "list"]).output == "no guests\n")
                }
            }
        }

        @Test("The QR code on the console is a complete configuration for wireguard-go")
        func qrCodeConfiguresWireGuardGo() async throws {
            try Lab.requireTool("wireguard-go", package: "wireguard-go")
            try await withMesh { mesh in
                let party = try await GuestLab(mesh)
                let (anna, phone) = (party.anna, party.phone)
                let console = party.file("console")
                let command = "\(try Lab.binary()) guest add laptop --api \(anna.api)"
                try await anna.host.run(["script", "-qefc", command, console])
                let text = try await phone.scan(console, lines: 39)
                let secret = try #require(
                    text.split(separator: "\n").first { $0.contains("PrivateKey=") })
                #expect(Lab.contents(of: console)?.contains(secret.suffix(44)) == true)

                let name = mesh.lab.unique("q")
                let path = try mesh.lab.file("\(name).conf", text + "\n")
                let process = try phone.start(["wireguard-go", "-f", name])
                let control = "\(Lab.wireguardDirectory)/\(name).sock"
                try await eventually("wireguard-go listens\n\(process.output)") {
                    access(control, F_OK) == 0
                }
                let stripped = try await phone.run(["wg-quick", "strip", path])
                try await phone.run([
                    "wg", "setconf", name, try mesh.lab.file("stripped", stripped),
                ])
                let value = { (key: String) in
                    text.split(separator: "\n").first { $0.hasPrefix("\(key)=") }?
                        .dropFirst(key.count + 1).split(separator: ",").map(String.init) ?? []
                }
                for address in value("Address") {
                    try await phone.ip(
                        "addr add \(address) dev \(name)" + (address.contains(":") ? " nodad" : ""))
                }
                try await phone.ip("link set \(name) mtu \(value("MTU")[0]) up")
                for network in value("AllowedIPs") {
                    try await phone.ip(
                        (network.contains(":") ? "-6 " : "") + "route add \(network) dev \(name)")
                }
                try await party.reaches(party.bert, process.output)
                // A full-size packet.
                let address = try await party.addresses(party.bert)[0]
                try await phone.run([
                    "ping", "-c", "1", "-W", "\(replyLimit)", "-M", "do", "-s", "1252", address,
                ])
                #expect(try await party.bert.ask(["guest", "rm", "laptop"]).status == 0)
                try await eventually("the laptop is out") { try await !phone.pings(address) }
            }
        }
    }
}
