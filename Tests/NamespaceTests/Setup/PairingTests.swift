import Foundation
import Testing

extension MeshTests {
    /// A new machine without a token, and two members, on one switch:
    ///
    ///     new (192.168.61.1)   anna (.2)   bert (.3)
    ///              \_______________|__________/
    @Suite("Pairing")
    struct PairingTests {
        @Test("A member sends the token, and a second member with the same code is rejected")
        func typedCode() async throws {
            try await withPairing { pairing in
                let new = try await pairing.wait()
                let anna = try pairing.accept(new.code, at: pairing.anna)
                try await anna.waitForOutput("type the four words")
                let bert = try pairing.accept(new.code, at: pairing.bert)
                try await bert.waitForOutput("anna is already pairing with that machine")
                try pairing.type("nothing", at: pairing.bert)
                #expect(try await bert.end(within: waitLimit) == 3)
                try await new.process.waitForOutput(
                    "bert (mesh lab) at 192.168.61.3 also used this code")
                try await anna.waitForOutput("1 other machine has used this code")
                #expect(pairing.storedToken == nil)

                try pairing.type(new.words, at: pairing.anna)
                #expect(try await anna.end(within: waitLimit) == 0, "\(anna.output)")
                #expect(try await new.process.end(within: waitLimit) == 0)
                #expect(pairing.storedToken == pairing.token)
                let options = try String(contentsOfFile: pairing.options, encoding: .utf8)
                #expect(options.contains("\ncluster: \"etcd\"\n"))
                #expect(!options.contains("\nhostname:"))
                for path in [pairing.stored, pairing.options] {
                    let attributes = try FileManager.default.attributesOfItem(atPath: path)
                    #expect(attributes[.posixPermissions] as? Int == 0o600)
                }
                for process in [new.process, anna, bert] {
                    #expect(!process.output.contains("evpn1"))
                }

                let again = try await pairing.new.attempt(try pairing.waitCommand)
                #expect(again.status == 3 && again.output.contains("has a token"))
            }
        }

        @Test(
            "A paired machine connects to its member without multicast"
        )
        func joining() async throws {
            try await withPairing { pairing in
                let member = MeshMachine(host: pairing.anna, tokenPath: pairing.tokenFile)
                _ = try await member.up(["--no-mdns"])
                let new = try await pairing.wait()
                let anna = try pairing.accept(
                    new.code, at: pairing.anna, ["--address", "192.168.61.1", "--api", member.api])
                try await anna.waitForOutput("type the four words")
                try pairing.type(new.words, at: pairing.anna)
                #expect(try await new.process.end(within: waitLimit) == 0)

                let joined = MeshMachine(host: pairing.new, tokenPath: pairing.stored)
                _ = try await joined.up([
                    "--config", pairing.options, "--no-mdns", "--cluster", "none",
                ])
                try await joined.waitForPeer(member, "alive")
            }
        }

        @Test("After token close, pairing sends an invitation that admits one machine")
        func invitation() async throws {
            try await withPairing { pairing in
                let (lab, key) = (pairing.lab, "\(pairing.lab.directory)/admin-key")
                let made = try await pairing.anna.run([
                    try Lab.binary(), "token", "new", "--no-bootstrap", "--dht", "off",
                    "--admin-key", key,
                ])
                let token = try #require(
                    made.split(separator: "\n").first { $0.hasPrefix("evpn1") })
                _ = try lab.file("token", String(token))
                let member = MeshMachine(host: pairing.anna, tokenPath: pairing.tokenFile)
                _ = try await member.up()
                let admin = ["--api", member.api, "--admin-key", key]
                try await pairing.anna.run([try Lab.binary(), "token", "close", "--yes"] + admin)

                let new = try await pairing.wait()
                let code = try #require(
                    new.process.output.split(whereSeparator: \.isWhitespace)
                        .first { $0.count == 60 })
                let accept =
                    try ["env", "XDG_CONFIG_HOME=\(lab.directory)"]
                    + pairing.acceptCommand(String(code))
                let keyless = try await pairing.anna.attempt(
                    accept + admin.prefix(2), within: waitLimit)
                #expect(keyless.status == 2 && keyless.output.contains("no admin key"))
                #expect(pairing.storedToken == nil)
                let output = try await pairing.anna.run(
                    accept + admin, within: waitLimit)
                #expect(!output.contains("evpn1"))
                #expect(try await new.process.end(within: waitLimit) == 0)
                let summary = try await pairing.new.run([
                    try Lab.binary(), "token", "show", "--token-file", pairing.stored,
                ])
                #expect(summary.contains("an invited node only joins"))

                // The machine first tries the closed token, and keeps that state directory.
                let closed = MeshMachine(host: pairing.new, tokenPath: pairing.tokenFile)
                let rejected = try await closed.up()
                let id = try await closed.status().node.id
                rejected.send(SIGTERM)
                _ = try await rejected.end(within: waitLimit)
                let joined = MeshMachine(host: pairing.new, tokenPath: pairing.stored)
                let first = try await joined.up()
                try await joined.waitForPeer(member, "alive")
                let address = try #require(try await member.status().node.ipv6)
                try await eventually("packets pass") { try await pairing.new.pings(address) }
                #expect(try await joined.status().node.id == id)

                let late = try await MeshMachine(host: pairing.bert, tokenPath: pairing.stored).up()
                try await late.waitForOutput("invitation has no uses left")
                first.send(SIGTERM)
                _ = try await first.end(within: waitLimit)
                _ = try await joined.up()
                try await joined.waitForPeer(member, "alive")
                #expect(try await member.status().peers.count == 1)
            }
        }

        @Test("An installed service is started after the token and config are written")
        func service() async throws {
            try await withPairing { pairing in
                let log = "\(pairing.lab.directory)/systemctl"
                // Fake a machine with systemd.
                let machine = """
                    mount -t tmpfs none /run && mkdir -p /run/systemd/system /run/new /run/work &&
                    mount -t overlay none -o lowerdir=/etc,upperdir=/run/new,workdir=/run/work /etc &&
                    rm -rf /etc/edgevpn && mount -t tmpfs none /usr/local/sbin &&
                    cat >/usr/local/sbin/systemctl && chmod 755 /usr/local/sbin/systemctl && exec "$@"
                    """
                let systemctl = try pairing.lab.file(
                    "script",
                    """
                    #!/bin/sh
                    echo "$@" >>\(log)
                    [ "$1" != restart ] || cat /etc/edgevpn/token /etc/edgevpn/config.yaml >>\(log)
                    """)
                let new = try pairing.new.start([
                    "unshare", "-m", "sh", "-c", "exec <\(systemctl); \(machine)", "sh",
                    try Lab.binary(), "pair",
                ])
                try await new.waitForOutput("The code is valid for 10 minutes")
                let code = try #require(
                    new.output.split(whereSeparator: \.isWhitespace).first { $0.count == 60 })
                try await pairing.anna.run(
                    try pairing.acceptCommand(String(code)), within: waitLimit)
                #expect(try await new.end(within: waitLimit) == 0, "\(new.output)")
                #expect(new.output.contains("the service is running"))
                let told = Lab.contents(of: log) ?? ""
                #expect(told.contains("restart edgevpn-swift\n\(pairing.token)\n"), "\(told)")
                #expect(told.contains("\ncluster: \"etcd\"\n"))
            }
        }

        @Test("Pairing leaves a package's configuration file unedited")
        func dropInFile() async throws {
            try await withPairing { pairing in
                let machine = """
                    mount -t tmpfs none /run && mkdir /run/new /run/work &&
                    mount -t overlay none -o lowerdir=/etc,upperdir=/run/new,workdir=/run/work /etc &&
                    rm -rf /etc/edgevpn && mkdir /etc/edgevpn && cd /etc/edgevpn &&
                    echo '# packaged' >config.yaml && "$1" pair && "$1" config check &&
                    echo "file: $(cat config.yaml)." && cat config.d/10-pairing.yaml
                    """
                let new = try pairing.new.start([
                    "unshare", "-m", "sh", "-c", machine, "sh", try Lab.binary(),
                ])
                try await new.waitForOutput("The code is valid for 10 minutes")
                let code = try #require(
                    new.output.split(whereSeparator: \.isWhitespace).first { $0.count == 60 })
                try await pairing.anna.run(
                    try pairing.acceptCommand(String(code)), within: waitLimit)
                #expect(try await new.end(within: waitLimit) == 0, "\(new.output)")
                #expect(new.output.contains("file: # packaged."), "\(new.output)")
                #expect(new.output.contains("\ncluster: \"etcd\"\n"), "\(new.output)")
            }
        }

        @Test("The new machine's firewall is open only while the code is shown")
        func firewall() async throws {
            try await withPairing { pairing in
                let guardian = """
                    table inet guard {
                        chain input {
                            type filter hook input priority 0; policy drop;
                            ct state established,related accept
                        }
                    }
                    """
                try await pairing.new.run(["nft", "-f", try pairing.lab.file("rules", guardian)])
                let rules = { try await pairing.new.run(["nft", "list", "ruleset"]) }
                let original = try await rules()
                let interrupted = try await pairing.wait()
                #expect(try await rules().contains("udp dport 61271 accept"))
                interrupted.process.send(SIGTERM)
                #expect(try await interrupted.process.end(within: waitLimit) == 128 + SIGTERM)
                #expect(try await rules() == original)

                let new = try await pairing.wait()
                let anna = try pairing.accept(new.code, at: pairing.anna)
                try await anna.waitForOutput("type the four words")
                try pairing.type(new.words, at: pairing.anna)
                #expect(try await new.process.end(within: waitLimit) == 0)
                #expect(try await rules() == original)
            }
        }

        @Test("Wrong words send nothing and leave the code valid")
        func wrongWords() async throws {
            try await withPairing { pairing in
                let new = try await pairing.wait()
                let anna = try pairing.accept(new.code, at: pairing.anna)
                try await anna.waitForOutput("type the four words")
                try pairing.type("yes", at: pairing.anna)
                #expect(try await anna.end(within: waitLimit) == 3)
                try await new.process.waitForOutput("the code is still valid")
                #expect(pairing.storedToken == nil)

                let bert = try pairing.accept(new.code, at: pairing.bert)
                try await bert.waitForOutput("type the four words")
                try pairing.type(new.words, at: pairing.bert)
                #expect(try await bert.end(within: waitLimit) == 0, "\(bert.output)")
                #expect(pairing.storedToken == pairing.token)
            }
        }

        @Test(
            "The QR code on the console scans and pairs without a prompt")
        func qrCodePairsWithoutPrompt() async throws {
            try await withPairing { pairing in
                let console = "\(pairing.lab.directory)/console"
                let command = try pairing.waitCommand.joined(separator: " ")
                let new = try pairing.new.start(["script", "-qefc", command, console])
                try await new.waitForOutput("The code is valid for 10 minutes")
                let text = try await pairing.new.scan(console, lines: 20)
                #expect(text.count == 60)
                try await pairing.anna.run(try pairing.acceptCommand(text), within: waitLimit)
                #expect(try await new.end(within: waitLimit) == 0, "\(new.output)")
                #expect(pairing.storedToken == pairing.token)
            }
        }

        @Test("The new machine keeps the token when its final responses are lost")
        func keepsTokenWhenResponsesAreLost() async throws {
            try await withPairing { pairing in
                let new = try await pairing.wait()
                let anna = try pairing.accept(new.code, at: pairing.anna)
                try await anna.waitForOutput("type the four words")
                try await pairing.drop("udp sport 61271", leaving: pairing.new)
                try pairing.type(new.words, at: pairing.anna)
                #expect(try await anna.end(within: waitLimit) == 1)
                #expect(anna.output.contains("check its screen to see whether it saved the token"))
                #expect(try await new.process.end(within: waitLimit) == 0)
                #expect(pairing.storedToken == pairing.token)
            }
        }

        @Test(
            "If the token is lost in transit, nothing is stored and the code can be reused"
        )
        func lostToken() async throws {
            try await withPairing { pairing in
                let new = try await pairing.wait()
                let anna = try pairing.accept(new.code, at: pairing.anna)
                try await anna.waitForOutput("type the four words")
                try await pairing.drop("udp dport 61271", leaving: pairing.anna)
                try pairing.type(new.words, at: pairing.anna)
                #expect(try await anna.end(within: waitLimit) == 1)
                try await new.process.waitForOutput("the member stopped responding")
                #expect(pairing.storedToken == nil)
                #expect(!FileManager.default.fileExists(atPath: pairing.options))

                try await pairing.anna.run(["nft", "flush", "ruleset"])
                try pairing.type("", at: pairing.anna)
                let again = try pairing.accept(new.code, at: pairing.anna)
                try await again.waitForOutput("type the four words")
                try pairing.type(new.words, at: pairing.anna)
                #expect(try await again.end(within: waitLimit) == 0, "\(again.output)")
                #expect(pairing.storedToken == pairing.token)
            }
        }

        @Test("Pairing works over IPv6 only, and with --address when multicast is blocked")
        func otherNetworks() async throws {
            try await withPairing { pairing in
                for host in [pairing.new, pairing.anna] {
                    try await host.ip("-4 addr flush dev lan0")
                }
                let new = try await pairing.wait()
                let anna = try pairing.accept(new.code, at: pairing.anna)
                try await anna.waitForOutput("type the four words")
                try pairing.type(new.words, at: pairing.anna)
                #expect(try await anna.end(within: waitLimit) == 0, "\(anna.output)")
            }
            try await withPairing { pairing in
                try await pairing.drop("ip daddr 224.0.0.0/4", leaving: pairing.anna)
                try await pairing.drop("ip6 daddr ff00::/8 udp dport 61271", leaving: pairing.anna)
                let new = try await pairing.wait()
                let lost = try await pairing.anna.attempt(
                    try pairing.acceptCommand(new.code), within: waitLimit)
                #expect(lost.status == 1 && lost.output.contains("--address"))
                let anna = try pairing.accept(
                    new.code, at: pairing.anna, ["--address", "192.168.61.1"])
                try await anna.waitForOutput("type the four words")
                try pairing.type(new.words, at: pairing.anna)
                #expect(try await anna.end(within: waitLimit) == 0, "\(anna.output)")
            }
        }
    }
}

/// A new machine, two members and their files.
private struct PairingLab {
    let lab: Lab
    let new: LabHost
    let anna: LabHost
    let bert: LabHost
    let token: String
    let tokenFile: String
    let memberOptions: String

    /// Where the new machine stores the token.
    var stored: String { "\(lab.directory)/stored-token" }
    var options: String { "\(lab.directory)/stored-options" }

    var storedToken: String? {
        Lab.contents(of: stored)?.trimmingCharacters(in: .whitespacesAndNewlines)
    }

    /// A new machine that shows a code.
    struct Waiting {
        let process: LabProcess
        let code: String

        /// The last four words on its screen.
        var words: String {
            process.output.split(separator: "\n").last { $0.hasPrefix("    ") }
                .map { $0.trimmingCharacters(in: .whitespaces) } ?? ""
        }
    }

    /// Wraps a command so that it runs with the lab host's name as its hostname.
    private func named(_ host: LabHost, _ command: [String]) -> [String] {
        ["unshare", "--uts", "sh", "-c", "hostname \(host.name); exec \"$@\"", "sh"] + command
    }

    var waitCommand: [String] {
        get throws { [try Lab.binary(), "pair", "--token-file", stored, "--config", options] }
    }

    func wait() async throws -> Waiting {
        let process = try new.start(named(new, try waitCommand))
        try await process.waitForOutput("The code is valid for 10 minutes")
        let words = process.output.split(whereSeparator: \.isWhitespace)
        let position = try #require(words.firstIndex(of: "accept"))
        return Waiting(process: process, code: String(words[position + 1]))
    }

    func acceptCommand(_ code: String) throws -> [String] {
        [
            try Lab.binary(), "pair", "accept", code, "--token-file", tokenFile, "--config",
            memberOptions,
        ]
    }

    /// Starts `pair accept` on a member, with input from ``type(_:at:)``.
    func accept(_ code: String, at host: LabHost, _ more: [String] = []) throws -> LabProcess {
        let typed = try lab.file("typed-\(host.name)", "")
        let wait = "(until [ -s \(typed) ]; do sleep 0.1; done; cat \(typed)) | \"$@\""
        return try host.start(
            named(host, ["sh", "-c", wait, "sh"] + (try acceptCommand(code)) + more))
    }

    func type(_ words: String, at host: LabHost) throws {
        _ = try lab.file("typed-\(host.name)", words.isEmpty ? "" : "\(words)\n")
    }

    /// Drops the matching outbound packets of a host.
    func drop(_ match: String, leaving host: LabHost) async throws {
        for command in [
            "add table inet lab", "add chain inet lab out { type filter hook output priority 0; }",
            "add rule inet lab out \(match) drop",
        ] {
            try await host.run(["nft", command])
        }
    }
}

private func withPairing(_ body: (PairingLab) async throws -> Void) async throws {
    try await withLab { lab in
        let hosts = [
            try await lab.host("new"), try await lab.host("anna"), try await lab.host("bert"),
        ]
        _ = try await lab.lan("lan0", hosts)
        for (index, host) in hosts.enumerated() {
            try await host.ip("addr add 192.168.61.\(index + 1)/24 dev lan0")
        }
        let token = try await MeshLab.newToken(lab)
        try await body(
            PairingLab(
                lab: lab, new: hosts[0], anna: hosts[1], bert: hosts[2], token: token,
                tokenFile: try lab.file("token", "\(token)\n"),
                memberOptions: try lab.file("options", "cluster: etcd\nhostname: anna\n")))
    }
}
