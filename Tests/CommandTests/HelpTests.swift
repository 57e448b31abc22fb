import Foundation
import Prerequisites
import Testing

@Suite("Help, aliases and version")
struct HelpTests {
    @Test(
        "The brief help fits one screen, lists only what exists, and points to the full help",
        arguments: [[], ["--help"], ["up", "--help"], ["install", "--cluster", "k3s", "-h"]]
            as [[String]])
    func briefHelp(_ arguments: [String]) throws {
        let brief = try Program.run(arguments)
        let lines = brief.output.components(separatedBy: "\n")
        #expect(brief.code == 0 && lines.count <= 24 && lines.allSatisfy { $0.count <= 80 })
        let words: [String] = ["help"] + arguments.prefix { !$0.hasPrefix("-") }
        #expect(brief.output.contains("`edgevpn-swift \(words.joined(separator: " "))`"))

        func items(_ text: String) -> Set<String> {
            Set(text.matches(of: /(?m)^  ([a-z-]+)/).map { String($0.1) }).subtracting(["sudo"])
        }
        let full = try Program.run(words).output
        #expect(items(brief.output).count >= 10)
        #expect(items(brief.output).isStrictSubset(of: items(full)))
    }

    @Test("A usage error of install shows the usage of install")
    func installUsage() throws {
        let outcome = try Program.run(["install", "--frobnicate"])
        #expect(outcome.code == 2 && outcome.errors.contains("Usage: edgevpn-swift install "))
    }

    @Test("down fails, and prints how to stop the node")
    func down() throws {
        let outcome = try Program.run(["down"])
        #expect(outcome.code == 2 && outcome.errors.contains("Ctrl-C"))
    }

    @Test("help lists every subcommand in exactly one group")
    func groups() throws {
        let groups = try CommandHelp.groups()
        #expect(
            groups.map(\.title) == [
                "Get started", "Configure", "Inspect", "Network", "Membership", "Cluster",
                "Advanced",
            ])
        let all = try CommandHelp.root().listedSubcommands.map(\.commandName)
        #expect(groups.flatMap(\.commands).sorted() == all.sorted())
    }

    @Test(
        "The main commands show an example",
        arguments: [
            "token", "token new", "status", "peers", "ping", "dns", "expose", "guest", "revoke",
            "cluster", "elect", "lock", "wait-for", "ledger", "tunnel", "invite", "admin",
            "withdraw",
        ])
    func examples(_ command: String) throws {
        let help = try Program.run(command.components(separatedBy: " ") + ["--help"])
        #expect(help.lines.contains { $0.hasPrefix("  edgevpn-swift \(command)") })
    }

    @Test(
        "The first line of help states a command's stage, also for its subcommands",
        arguments: [
            "beta": [
                "pair", "mesh", "ui", "exit-node", "guest", "tunnel", "cluster backup",
                "cluster restore", "cluster adopt", "cluster kubeconfig",
            ],
            "experimental": ["cluster upgrade", "cluster undo-adoption"],
        ] as [String: [String]])
    func stages(_ stage: String, _ names: [String]) throws {
        let root = try CommandHelp.root()
        for name in names {
            var command = root
            for word in name.components(separatedBy: " ") {
                command = try #require(command.subcommand(named: word))
            }
            for each in [command] + command.listedSubcommands {
                #expect(
                    each.abstract?.contains("(\(stage))") == true, "\(name) \(each.commandName)")
            }
        }
    }

    @Test(
        "A mistyped subcommand gets a suggestion and exit code 2",
        arguments: [
            ("stauts", "status"), ("STATUS", "status"), ("hlep", "help"), ("token nwe", "new"),
            ("cluster restor x", "restore"), ("dns service ad", "add"), ("expose lst", "list"),
            ("help peer", "peers"), ("ledger wach --help", "watch"),
        ])
    func suggestion(_ typed: String, _ meant: String) throws {
        let outcome = try Program.run(typed.components(separatedBy: " "))
        #expect(outcome.code == 2 && outcome.output.isEmpty)
        #expect(outcome.errors.contains("did you mean \(meant)?"), "\(outcome.errors)")
    }

    @Test("An unknown subcommand with no close match points to the help")
    func noSuggestion() throws {
        let outcome = try Program.run(["cluster", "frobnicate"])
        #expect(outcome.code == 2 && outcome.errors.contains("`edgevpn-swift cluster --help`"))
    }

    @Test("A value for a default subcommand is not treated as a subcommand")
    func defaultSubcommand() throws {
        let outcome = try Program.run(["expose", "TCP/80", "--api", "unix:/nonexistent/api.sock"])
        #expect(outcome.code == 1 && outcome.errors.contains("/nonexistent/api.sock"))
    }

    @Test("withdraw requires --force to revoke an epoch")
    func withdraw() throws {
        let outcome = try Program.run([
            "withdraw", "--before-epoch", "2", "--admin-key", "/nonexistent",
        ])
        #expect(outcome.code == 3 && outcome.errors.contains("--force"))
    }

    @Test("--no-bootstrap creates a token without a policy")
    func noBootstrap() throws {
        let made = try Program.run(["token", "new", "--no-bootstrap"])
        #expect(made.code == 0 && !made.errors.contains("note:"))
        let summary = try summary(of: made.output)
        #expect(summary["policy"] == nil && summary["founder"] == nil)
    }

    @Test("token new accepts enumerated values in any letter case")
    func tokenValuesIgnoreCase() throws {
        let made = try Program.run([
            "token", "new", "--genesis", "Single", "--dht", "OFF", "--takeover", "Manual",
        ])
        let summary = try summary(of: made.output)
        let policy = try #require(summary["policy"] as? [String: Any])
        #expect(summary["dht"] as? String == "off")
        #expect(policy["mode"] as? String == "single" && policy["takeover"] as? String == "manual")
    }

    @Test("wait-for, tunnel and dns service accept enumerated values in any letter case")
    func otherValuesIgnoreCase() throws {
        let api: [String] = ["--api", "unix:/nonexistent/api.sock"]
        #expect(try Program.run(["wait-for", "Peers:1", "--timeout", "1"] + api).code == 1)
        #expect(try Program.run(["dns", "service", "rm", "_http._TCP"] + api).code == 1)
        let tunnel = try Program.run([
            "tunnel", "--packet-cipher", "AUTO", "--config", "/nonexistent",
        ])
        #expect(tunnel.errors.hasPrefix("error: --config: "))
    }

    @Test(
        "--version prints the version and the protocol release",
        arguments: ["--version", "version"])
    func version(_ word: String) throws {
        #expect(try Program.run([word]).output == "0.7.0 (protocol release 10)\n")
    }

    @Test(
        "The manual page has a section for every command, and the bare version", .needsReleaseBuild)
    func manualPage() throws {
        try Program.withDirectory { root in
            let installed = try Program.run(["install", "--root", root, "--as-package"])
            try #require(installed.code == 0, "\(installed.errors)")
            let page = try String(
                contentsOfFile: "\(root)/usr/share/man/man1/edgevpn-swift.1", encoding: .utf8)
            #expect(page.hasPrefix(#".TH EDGEVPN-SWIFT 1 "" "edgevpn-swift 0.7.0""#))
            let commands = try CommandHelp.root().paths.map {
                "EDGEVPN-SWIFT " + $0.joined(separator: " ").uppercased()
            }
            let missing = (commands + ["EXIT STATUS", "ENVIRONMENT", "FILES"]).filter {
                !page.contains(".SH \"\($0)\"\n")
            }
            #expect(missing.isEmpty)
        }
    }

    private func summary(of token: String) throws -> [String: Any] {
        let shown = try Program.run(
            ["token", "show", "--json", "--token-file", "/dev/stdin"], input: token)
        let json = try JSONSerialization.jsonObject(with: Data(shown.output.utf8))
        return try #require(json as? [String: Any])
    }
}
