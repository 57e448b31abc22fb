// Startup errors on one machine without a network. Each must print one clear message, exit with the
// documented code (docs/reference/exit-codes.md), and change nothing on disk.

import Foundation
import Testing

extension MeshTests {
    @Suite("Startup errors")
    struct RejectedRequestTests {
        @Test("up rejects a corrupt token without printing it")
        func garbledTokens() async throws {
            try await withMesh { mesh in
                let machine = try await mesh.machine("anna")
                let token = mesh.token
                let middle = token.index(token.startIndex, offsetBy: token.count / 2)
                let other = token[middle] == "A" ? "B" : "A"
                let changed = token.replacingCharacters(in: middle...middle, with: other)
                for (text, word) in [
                    (String(token.dropLast(40)), "checksum"), (changed, "checksum"),
                    ("", "token"), ("evpn1", "corrupt"), ("b3RwOgogIGRodDo=", "evpn1"),
                ] {
                    let path = try mesh.lab.file("garbled", text)
                    let told = try await machine.expectRefusal(
                        ["--token-file", path], code: 2, mentions: [word])
                    #expect(text.isEmpty || !told.contains(text))
                }
            }
        }

        @Test("up fails if the state directory is in use")
        func upFailsIfStateDirectoryIsInUse() async throws {
            try await withMesh { mesh in
                let machine = try await mesh.machine("anna")
                let first = try await machine.up(["--interface", "none"])
                let before = try machine.snapshot()
                try await machine.expectRefusal(
                    ["--interface", "none", "--api", "off"], code: 1,
                    mentions: [machine.state, "\(first.identifier)", "--state-dir"])
                #expect(try machine.snapshot() == before)
                #expect(try await machine.ask(["status"]).status == 0)
            }
        }

        @Test("up fails if the interface name is taken")
        func upFailsIfInterfaceNameIsInUse() async throws {
            try await withMesh { mesh in
                let machine = try await mesh.machine("anna")
                try await machine.host.ip("link add taken0 type bridge")
                try await machine.expectRefusal(
                    ["--interface", "taken0"], code: 1, mentions: ["taken0", "--interface"])
                _ = try await machine.up()
                let second = try await mesh.machine(in: machine.host, called: "second")
                try await second.expectRefusal([], code: 1, mentions: ["edgevpn0", "--interface"])
            }
        }

        @Test("up fails if the listen port is in use")
        func upFailsIfPortIsInUse() async throws {
            try await withMesh { mesh in
                let machine = try await mesh.machine("anna")
                _ = try await machine.up(["--listen", "7001"])
                let second = try await mesh.machine(in: machine.host, called: "second")
                try await second.expectRefusal(
                    ["--interface", "edgevpn1", "--listen", "7001"], code: 1,
                    mentions: ["7001", "--listen"])
                #expect(try await machine.ask(["status"]).status == 0)
            }
        }

        @Test("up fails if the API socket is in use")
        func upFailsIfAPISocketIsInUse() async throws {
            try await withMesh { mesh in
                let machine = try await mesh.machine("anna")
                _ = try await machine.up()
                let second = try await mesh.machine(in: machine.host, called: "second")
                try await second.expectRefusal(
                    ["--interface", "none", "--api", machine.api], code: 1,
                    mentions: ["\(machine.api.dropFirst("unix:".count))", "--api"])
                // The first node still owns its socket.
                #expect(try await machine.status().node.hostname == "anna")
            }
        }

        @Test("A node starts while its API and proxy ports are in use, and binds them later")
        func busyPortsAreRetried() async throws {
            try await withMesh { mesh in
                let machine = try await mesh.machine("anna")
                let ports = ["--api", "127.0.0.1:7100", "--proxy", "127.0.0.1:7101"]
                let holder = try await mesh.machine(in: machine.host, called: "holder").up([
                    "--interface", "none", "--forward", "7100:a:1", "--forward", "7101:a:1",
                ])
                let node = try machine.host.start(
                    try machine.upCommand + ["--interface", "none"] + ports)
                try await eventually("the node reports both ports") {
                    node.output.ranges(of: "runs without it, and retries").count == 2
                }
                holder.send(SIGTERM)
                try await eventually("the node listens on both ports") {
                    let sockets = try await machine.host.run(["ss", "-ltnp"])
                    return sockets.split(separator: "\n").count {
                        $0.contains("127.0.0.1:710") && $0.contains("pid=\(node.identifier),")
                    } == 2
                }
            }
        }

        @Test("up fails without /dev/net/tun and suggests --interface none")
        func upFailsWithoutTUN() async throws {
            try await withMesh { mesh in
                let machine = try await mesh.machine("anna")
                let hidden = ["sh", "-c", "mount -t tmpfs none /dev/net && exec \"$@\"", "sh"]
                try await machine.expectRefusal(
                    [], behind: ["unshare", "-m"] + hidden, code: 1,
                    mentions: ["/dev/net/tun", "--interface none"])
            }
        }

        @Test("up fails without root and suggests --interface none")
        func upFailsWithoutRoot() async throws {
            try await withMesh { mesh in
                let machine = try await mesh.machine("anna")
                try FileManager.default.setAttributes(
                    [.posixPermissions: 0o777], ofItemAtPath: mesh.lab.directory)
                try await machine.host.run(["chown", "nobody", machine.tokenPath])
                try await machine.expectRefusal(
                    [], behind: ["setpriv", "--reuid", "nobody", "--clear-groups"], code: 1,
                    mentions: ["root", "--interface none"])
            }
        }

        @Test("up rejects a token that does not match the state directory's mesh")
        func upRejectsOtherMeshToken() async throws {
            try await withMesh { mesh in
                let machine = try await mesh.machine("anna")
                let process = try await machine.up()
                process.send(SIGTERM)
                try await process.end(within: waitLimit)
                let before = try machine.snapshot()
                let other = try mesh.lab.file("other", try await MeshLab.newToken(mesh.lab))
                // Also request another port, which must not be saved either.
                try await machine.expectRefusal(
                    ["--token-file", other, "--listen", "7001"], code: 3,
                    mentions: [machine.state, "a different mesh", "--state-dir"])
                #expect(try machine.snapshot() == before)
            }
        }

        @Test("up recovers from each truncated state file")
        func truncatedStateFiles() async throws {
            try await withMesh { mesh in
                let machines = try await mesh.lan(["anna", "bert"])
                var processes: [LabProcess] = []
                for machine in machines { processes.append(try await machine.up()) }
                for machine in machines { try await machine.reaches(machines[0]) }
                for process in processes { process.send(SIGTERM) }
                for process in processes { try await process.end(within: waitLimit) }
                // The handshake initiator also has a timestamp file.
                let whole =
                    { machine in try machine.snapshot() ?? [:] }
                    as (MeshMachine) throws -> [String: StateFile]
                let machine = try #require(machines.first { try whole($0)["timestamp"] != nil })
                let files = try whole(machine)
                #expect(
                    files.keys.sorted() == [
                        "contacts", "defaults", "defaults.copy", "founding", "hardware", "identity",
                        "identity.copy", "leases",
                        "ledger", "membership", "membership.copy", "peers", "port", "protection",
                        "timestamp",
                        "trap",
                    ])
                for (name, file) in files.sorted(by: { $0.key < $1.key }) {
                    let content = try #require(file.content)
                    for count in [0, 1, content.count / 2 - 1, content.count - 1] {
                        try content.prefix(count).write(to: machine.url(of: name))
                        try await machine.expectTruncationHandled(of: name, cutTo: count)
                        try machine.restore(files)
                    }
                }
            }
        }
    }
}

extension MeshLab {
    /// A second node, with a state directory and a socket of its own, on the same machine.
    fileprivate func machine(in host: LabHost, called name: String) async throws -> MeshMachine {
        let path = try lab.file("token-\(name)", "\(token)\n")
        return MeshMachine(
            host: LabHost(lab: lab, name: name, namespace: host.namespace), tokenPath: path)
    }
}

extension MeshMachine {
    /// Makes the state directory hold these files and no others.
    fileprivate func restore(_ files: [String: StateFile]) throws {
        for name in (try snapshot() ?? [:]).keys where files[name] == nil {
            try FileManager.default.removeItem(at: url(of: name))
        }
        for (name, file) in files { try file.content?.write(to: url(of: name)) }
    }

    fileprivate func url(of name: String) -> URL { URL(fileURLWithPath: "\(state)/\(name)") }

    /// Expects `up` with these extra options to exit with `code`, print one line that contains
    /// every word, and neither create nor change the state directory.
    @discardableResult
    fileprivate func expectRefusal(
        _ options: [String], behind prefix: [String] = [], code: Int32, mentions words: [String],
        _ location: SourceLocation = #_sourceLocation
    ) async throws -> String {
        let before = try snapshot()
        var command = try upCommand
        // A later token file takes the place of the earlier one.
        if let chosen = options.firstIndex(of: "--token-file"),
            let position = command.firstIndex(of: "--token-file")
        {
            command[position + 1] = options[chosen + 1]
        }
        var rest = options
        if let chosen = rest.firstIndex(of: "--token-file") {
            rest.removeSubrange(chosen...(chosen + 1))
        }
        let (status, output) = try await host.attempt(prefix + command + rest)
        #expect(status == code, "\(output)", sourceLocation: location)
        let lines = output.split(separator: "\n")
        #expect(lines.count == 1, "\(output)", sourceLocation: location)
        let start = code == 3 ? "refused: " : "error: "
        #expect(output.hasPrefix(start), "\(output)", sourceLocation: location)
        for word in words {
            #expect(output.contains(word), "\(word) is not in: \(output)", sourceLocation: location)
        }
        #expect(try snapshot() == before, "the disk changed", sourceLocation: location)
        return output
    }

    /// Checks how startup handles a truncated file. A damaged vote stops the node from voting, and
    /// the identity always stays.
    fileprivate func expectTruncationHandled(of name: String, cutTo count: Int) async throws {
        let path = "\(state)/\(name)"
        let votes = [
            "founding": "will never vote again", "leases": "can no longer vote on leases",
        ]
        let damaged = try snapshot()
        let process = try await up(["--interface", "none"])
        process.send(SIGTERM)
        #expect(try await process.end(within: waitLimit) == 0)
        let word =
            votes[name]
            ?? (damaged?[name + ".copy"] != nil
                ? "\(path) is damaged" : name == "ledger" ? "ledger" : "")
        #expect(
            word.isEmpty || process.output.contains(word),
            "\(name) cut to \(count): \(process.output)")
        let after = try snapshot()
        #expect(
            after?["identity"]?.content
                == damaged?[name == "identity" ? "identity.copy" : "identity"]?.content)
        if votes[name] != nil {
            #expect(after?[name] == damaged?[name], "evidence was overwritten")
        }
    }
}
