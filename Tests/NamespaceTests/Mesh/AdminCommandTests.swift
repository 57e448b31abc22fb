import Foundation
import Testing

extension MeshTests {
    @Suite("Admin commands") struct AdminCommandTests {
        private let options: [String] = ["--interface", "none"]

        /// Creates a token whose key is in the operator's key store, and machines on one LAN.
        private func machines(_ names: [String], in mesh: MeshLab) async throws -> [MeshMachine] {
            let new = try mesh.lab.operatorCommand([
                "token", "new", "--no-bootstrap", "--dht", "off",
            ])
            let made = try await LabProcess.start(new, in: mesh.lab.directory)
                .succeed(within: waitLimit)
            var machines: [MeshMachine] = []
            for name in names {
                machines.append(try await mesh.machine(name, token: tokenLine(in: made)))
            }
            try await mesh.connect(machines)
            return machines
        }

        @Test("After token close, machines join only with admit or an invitation")
        func joining() async throws {
            try await withMesh { mesh in
                let all = try await machines(["anna", "bert", "carl"], in: mesh)
                let (anna, bert, carl) = (all[0], all[1], all[2])
                _ = try await anna.up(options)
                try await anna.operate(["token", "close"], status: 3)
                try await anna.operate(["token", "close", "--yes"])
                let target = ["--peer", "192.168.60.1:\(try await anna.status().node.port ?? 0)"]
                let bertsNode = try await bert.up(options + target)
                let id = try await bert.status().node.id
                try await eventually("bert is pending") {
                    try await anna.operate(["peers", "--pending"]).contains(id)
                }
                #expect(try await anna.status().peers.isEmpty)
                #expect(try await anna.doctorCodes().contains("peers-pending"))
                try await anna.operate(["admit", String(id.prefix(8))], status: 2)
                try await anna.operate(["admit", id])
                try await anna.waitForPeer(bert, "alive")

                let invite = ["invite", "--token-file", anna.tokenPath]
                try await anna.operate(invite + ["--uses", "0"], status: 2)
                let invitation = try jsonObject(
                    in: await anna.operate(invite + ["--uses", "2", "--json"]))
                _ = try mesh.lab.file("token-carl", try #require(invitation["token"] as? String))
                _ = try await carl.up(options)
                try await bert.waitForPeer(carl, "alive")
                #expect(try await bert.operate(["invite", "list"]).contains("open   1 of 2"))
                try await anna.operate([
                    "invite", "close", try #require(invitation["id"] as? String), "--yes",
                ])
                #expect(try await anna.operate(["invite", "list"]).contains("closed"))
                #expect(try await anna.operate(["rotate"]).contains("rotated"))
                #expect(try await anna.state(of: "carl") == "alive")

                try await eventually("anna has every confirmation") {
                    let trust = try jsonObject(
                        in: await anna.host.run([
                            "curl", "-s", "--unix-socket", anna.socket, "http://localhost/v1/trust",
                        ]))
                    return (trust["members"] as? [[String: Any]])?.count {
                        $0["confirmed"] as? Bool == true
                    } == 3
                }
                try await anna.operate(["forget", "bert"], status: 3)
                bertsNode.send(SIGTERM)
                // A ledger write that anna receives later would cancel `forget`.
                try await bertsNode.end(within: waitLimit)
                try await carl.waitForPeer(bert, "left")
                try await anna.waitForPeer(bert, "left")
                try await anna.operate(["forget", "bert"])
                for machine in [anna, carl] {
                    try await eventually("\(machine.name) forgets bert") {
                        try await machine.state(of: "bert") == nil
                    }
                }
            }
        }

        @Test("A command has no effect that its plan omits, and asks before it undoes a protection")
        func plans() async throws {
            try await withMesh { mesh in
                let all = try await machines(["anna", "bert", "carl", "dora"], in: mesh)
                let (anna, bert, carl, dora) = (all[0], all[1], all[2], all[3])
                let node = try await anna.up(options)
                _ = try await bert.up(options)
                try await anna.waitForPeer(bert, "alive")
                let (owner, next) = ("\(mesh.lab.directory)/owner", "\(mesh.lab.directory)/next")
                try await anna.operate(["admin", "move", owner])
                let empty = try await anna.operate(["audit"])
                let invite = ["invite", "--token-file", anna.tokenPath]
                for command in [
                    ["revoke", "bert"], ["withdraw", "bert"], ["token", "close"], ["rotate"],
                    invite,
                    ["admin", "add", next], ["admin", "move", next],
                ] {
                    #expect(
                        try await anna.operate(command + ["--dry-run", "--admin-key", owner])
                            .contains("dry run"))
                }
                #expect(try await anna.operate(["audit"]) == empty)
                #expect(!FileManager.default.fileExists(atPath: next))

                // carl uses the invitation up, so dora is pending.
                let invitation = try jsonObject(
                    in: await anna.operate(
                        invite + ["--sponsor", "bert", "--group", "sensors", "--json"]))
                for name in ["carl", "dora"] {
                    _ = try mesh.lab.file(
                        "token-\(name)", try #require(invitation["token"] as? String))
                }
                _ = try await carl.up(options)
                try await anna.waitForPeer(carl, "alive")
                _ = try await dora.up(options)
                let id = try await dora.status().node.id
                try await eventually("dora is pending") {
                    try await anna.operate(["peers", "--pending"]).contains(id)
                }
                #expect(
                    try await anna.operate(["admit", id]).contains(
                        "pending -> member; groups sensors"))
                try await anna.waitForPeer(dora, "alive")
                #expect(try await !anna.operate(["withdraw", "bert"]).contains("carl"))
                #expect(try await anna.state(of: "carl") == "alive")

                try await anna.operate(invite + ["--for", "ever"])
                try await anna.operate(["revoke", "carl", "--keep", "", "--yes"], status: 2)
                #expect(
                    try await anna.operate(["revoke", "carl", "--keep", "dora", "--yes"]).contains(
                        "invite close"))
                let move = ["admin", "move", next, "--admin-key", owner, "--keep"]
                try await anna.operate(move + [""], status: 2)
                let refusal = try await anna.operate(move + ["none"], status: 3)
                #expect(
                    refusal.contains("undoes the revocation")
                        && refusal.contains("reopens the token"))
                #expect(!FileManager.default.fileExists(atPath: next))

                node.send(SIGTERM)
                try await node.end(within: waitLimit)
                for name in ["admin-log", "admin-log.copy"] {
                    try FileManager.default.removeItem(atPath: "\(anna.state)/\(name)")
                }
                let refused = try anna.start(options)
                #expect(try await refused.end(within: waitLimit) != 0)
                #expect(refused.output.contains("has had an admin log"))
            }
        }

        @Test("On a full disk, each error states whether the change took effect")
        func fullDisk() async throws {
            try await withMesh { mesh in
                let anna = try await machines(["anna"], in: mesh)[0]
                let script =
                    #"mkdir -p "$0" && mount -t tmpfs -o size=8m,mode=700 none "$0" && exec "$@""#
                let node = try anna.host.start(
                    ["unshare", "-m", "sh", "-c", script, anna.state] + (try anna.upCommand)
                        + options)
                try await anna.answers(node)
                try anna.fillStateDisk(of: node)
                let value = String(repeating: "x", count: 4_096)
                let first = try await anna.ask(["ledger", "put", "notes", "first", value])
                let second = try await anna.ask(["ledger", "put", "notes", "second", value])
                let stored = try await anna.ask(["ledger", "get", "notes", "first"]).output
                    .contains(value)
                #expect(first.output.contains(stored ? "has taken effect" : "nothing was changed"))
                #expect(first.status == 1 && second.output.contains("nothing was changed"))
                #expect(
                    try await anna.ask(["cluster", "rejoin"]).output.contains(
                        "cannot save its state"))
            }
        }

        @Test("Admin commands discard replaced policies, also on a machine that was off")
        func checkpoints() async throws {
            try await withMesh { mesh in
                let all = try await machines(["anna", "bert"], in: mesh)
                let (anna, bert) = (all[0], all[1])
                _ = try await anna.up(options)
                let bertsNode = try await bert.up(options)
                try await anna.waitForPeer(bert, "alive")
                func apply(_ port: Int) async throws {
                    let ids = (1...1_000).map { String(format: "%064x", $0) }.joined(
                        separator: ", ")
                    let file = try mesh.lab.file(
                        "policy-\(port)",
                        "groups: {all: [anna, bert], old: [\(ids)]}\n"
                            + "rules: [{from: all, to: all, allow: [tcp/\(port)]}]\n")
                    try await anna.operate(["access", "apply", file, "--yes", "--force"])
                }
                func policies(on machine: MeshMachine) async throws -> Int {
                    try await machine.operate(["audit"]).ranges(of: "set the access policy").count
                }
                try await apply(1)
                bertsNode.send(SIGTERM)
                try await bertsNode.end(within: waitLimit)
                for port in 2...4 { try await apply(port) }
                try await anna.operate(["admin", "checkpoint", "--dry-run"])
                #expect(try await policies(on: anna) == 2)
                #expect(try await anna.operate(["admin", "checkpoint"]).contains("discarded"))
                #expect(try await anna.operate(["admin", "checkpoint"]).contains("no history"))
                _ = try await bert.up(options)
                try await eventually("bert has the last policy") {
                    try await bert.operate(["audit"]).contains("version 4")
                }
                #expect(try await policies(on: anna) == 1)
                #expect(try await policies(on: bert) == 1)
            }
        }

        @Test("withdraw keeps working after more revocations than the ledger holds")
        func manyWithdrawals() async throws {
            try await withMesh { mesh in
                let anna = try await machines(["anna"], in: mesh)[0]
                _ = try await anna.up(options)
                for number in 1...130 {
                    try await anna.operate(["withdraw", String(format: "%064x", number)])
                }
                let trust = try jsonObject(
                    in: await anna.host.run([
                        "curl", "-s", "--unix-socket", anna.socket, "http://localhost/v1/trust",
                    ]))
                #expect((trust["revoked"] as? [Any])?.count == 130)
            }
        }

        @Test("The owner key can be moved, and can undo what a dismissed admin signed")
        func keys() async throws {
            try await withMesh { mesh in
                let all = try await machines(["anna", "bert", "carl"], in: mesh)
                let (anna, bert, carl) = (all[0], all[1], all[2])
                for machine in [anna, bert] { _ = try await machine.up(options) }
                try await anna.waitForPeer(bert, "alive")
                let (files, directory) = (FileManager.default, mesh.lab.directory)
                let (root, owner, admin) = (
                    "\(directory)/root", "\(directory)/owner", "\(directory)/admin"
                )
                let stored = try #require(
                    try files.contentsOfDirectory(atPath: mesh.lab.keyDirectory).first)
                try files.copyItem(atPath: "\(mesh.lab.keyDirectory)/\(stored)", toPath: root)

                try await anna.operate(["admin", "move", root], status: 1)
                try await anna.operate(["admin", "move", owner])
                #expect(
                    try !files.contentsOfDirectory(atPath: mesh.lab.keyDirectory).contains(stored))
                #expect(files.contentsEqual(atPath: root, andPath: "\(owner).previous"))
                #expect(try await !anna.doctorCodes().contains("owner-key-on-member"))
                try await anna.operate(["rotate", "--admin-key", root], status: 3)
                try await anna.operate(["rotate"])
                try await anna.operate(["admin", "add", admin], status: 3)
                let added = try await anna.operate([
                    "admin", "add", admin, "--admin-key", owner, "--json",
                ])
                let key = try #require(try jsonObject(in: added)["key"] as? String)

                try await anna.operate(["withdraw", "bert", "--admin-key", admin])
                #expect(try await anna.status().peers.isEmpty)
                #expect(try await anna.operate(["audit"]).contains("token  open"))
                let dismiss = ["admin", "dismiss", key, "--admin-key", owner, "--yes"]
                try await anna.operate(dismiss, status: 2)
                try await anna.operate(dismiss + ["--keep", "none"])
                #expect(try await anna.doctorCodes().contains("revocation-voided"))
                try await anna.operate(["rotate", "--admin-key", admin], status: 3)
                try await anna.waitForPeer(bert, "alive")

                // A node without a network gets the log from a file.
                try await carl.host.ip("link set lan0 down")
                _ = try await carl.up(options)
                try await anna.operate(["admin", "export", "\(directory)/log"])
                try await carl.operate(["admin", "import", admin], status: 2)
                try await carl.operate(["admin", "import", "\(directory)/log"])
                #expect(
                    try await carl.operate(["audit"]).contains("dismiss admin \(key.prefix(8))"))
            }
        }
    }
}

extension MeshMachine {
    /// Runs a command as the user who created the token, and requires its exit status.
    @discardableResult
    fileprivate func operate(
        _ words: [String], status: Int32 = 0, sourceLocation: SourceLocation = #_sourceLocation
    ) async throws -> String {
        let result = try await host.attempt(try host.lab.operatorCommand(words + ["--api", api]))
        try #require(result.status == status, "\(result.output)", sourceLocation: sourceLocation)
        return result.output
    }

    fileprivate func doctorCodes() async throws -> Set<String> {
        let command = try host.lab.operatorCommand(["doctor", "--json", "--api", api])
        return try findingCodes(in: await host.attempt(command, within: waitLimit).output)
    }
}
