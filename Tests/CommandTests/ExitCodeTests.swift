import Foundation
import Prerequisites
import Testing

@Suite("Exit codes")
struct ExitCodeTests {
    @Test(
        "A usage error exits with status 2 and prints only to standard error",
        arguments: [
            ["frobnicate"], ["up", "--frobnicate"], ["status", "surplus"], ["ping"],
            ["ping", "x", "--count", "0"], ["ledger", "put", "bucket"], ["tunnel"],
            ["demo", "--nodes", "0"], ["demo", "--cluster", "k3s"], ["status", "--api", "nowhere"],
            ["up", "--token-file", "/nonexistent"], ["up", "--config", "/nonexistent"], ["up"],
            ["tunnel", "--config", "/nonexistent"], ["lock", "x"],
            ["lock", "x", "--", "/nonexistent"],
            ["lock", "x", "--", "/tmp"], ["elect", "x", "--", "no-such-program"],
            ["wait-for", "rain"], ["wait-for", "peers:some"], ["cluster", "remove"],
        ])
    func usageErrorExitsWithTwo(_ arguments: [String]) throws {
        let outcome = try Program.run(arguments)
        #expect(outcome.code == 2)
        #expect(outcome.output.isEmpty && !outcome.errors.isEmpty)
    }

    @Test(
        "A command exits with status 1 and mentions --api if the node is unreachable",
        arguments: [
            ["status"], ["peers"], ["ping", "x"], ["dns"], ["cluster", "status"],
            ["ledger", "get"],
        ])
    func unreachableNodeExitsWithOne(_ arguments: [String]) throws {
        let outcome = try Program.run(arguments + ["--api", "unix:/nonexistent/api.sock"])
        #expect(outcome.code == 1 && outcome.errors.contains("--api"))
    }

    @Test(
        "--help and --version print to standard output and exit with status 0",
        arguments: [
            ["--help"], ["--version"], ["help", "up"], ["up", "--help"], ["status", "--version"],
            ["help", "ledger", "get"], ["ledger", "get", "-h"],
        ])
    func helpPrintsToStdoutAndSucceeds(_ arguments: [String]) throws {
        let outcome = try Program.run(arguments)
        #expect(outcome.code == 0 && !outcome.output.isEmpty && outcome.errors.isEmpty)
    }

    @Test("A Markdown fence in the configuration is reported as such")
    func markdownFence() throws {
        try Program.withDirectory { directory in
            let file = "\(directory)/node.yaml"
            try Data("relay: off\n```\n".utf8).write(to: URL(fileURLWithPath: file))
            let outcome = try Program.run(["config", "check", file])
            #expect(outcome.code == 2 && outcome.errors.contains(":2: this line is a Markdown"))
        }
    }

    @Test("up reports all configuration errors with their locations")
    func upReportsAllErrorsWithLocations() throws {
        try Program.withDirectory { directory in
            let file = "\(directory)/node.yaml"
            try Data("listen: high\nhostnam: x\n".utf8).write(to: URL(fileURLWithPath: file))
            let outcome = try Program.run(
                ["up", "--config", file, "--role", "boss", "--relay", "some"],
                environment: ["EDGEVPN_SHARDS": "many", "EDGEVPN_MTUU": "1"])
            #expect(outcome.code == 2)
            for location in [
                "\(file):1: ", "\(file):2: ", "--role: ", "--relay: ", "EDGEVPN_SHARDS: ",
                "EDGEVPN_MTUU: ",
            ] {
                #expect(outcome.errors.contains("error: \(location)"), "\(location)")
            }
        }
    }

    @Test("tunnel reports configuration errors with line numbers and without keys")
    func tunnelErrorsHaveLineNumbers() throws {
        try Program.withDirectory { directory in
            let file = "\(directory)/wg.conf"
            let text = "[Interface]\nPrivateKey = short\nMTU = wide\n[Peer]\nEndpoint = x\n"
            try Data(text.utf8).write(to: URL(fileURLWithPath: file))
            let outcome = try Program.run(["tunnel", "--config", file])
            #expect(outcome.code == 2)
            for line in [2, 3, 5] {
                #expect(outcome.errors.contains("\(file):\(line): "), "line \(line)")
            }
            #expect(!outcome.errors.contains("short"), "a key is not repeated")
        }
    }
}

@Suite("Secrets in the process's arguments and environment")
struct ProcessSecretTests {
    /// The program blocks on reading its configuration from a pipe, while the test inspects its
    /// arguments and environment in /proc.
    @Test(
        "A running process's token is not visible in /proc", .needsRoot, arguments: [true, false])
    func tokenIsHiddenFromProc(_ asArgument: Bool) throws {
        try Program.withDirectory { directory in
            let pipe = "\(directory)/config"
            #expect(mkfifo(pipe, 0o600) == 0)
            let token = try Program.run(["token", "new", "--no-bootstrap"]).lines[0]
            let process = Process()
            process.executableURL = URL(fileURLWithPath: Program.path)
            process.arguments =
                ["up", "--config", pipe] + (asArgument ? ["--token", token] : [])
            process.environment = Program.base.merging(
                asArgument ? [:] : ["EDGEVPNTOKEN": token, "EDGEVPN_TOKEN": token]
            ) { $1 }
            process.standardError = FileHandle.nullDevice
            try process.run()
            defer {
                process.terminate()
                process.waitUntilExit()
            }
            let about = "/proc/\(process.processIdentifier)"
            let end = try writingEnd(of: pipe)
            defer { try? end.close() }
            for file in ["cmdline", "environ"] {
                let bytes = try Data(contentsOf: URL(fileURLWithPath: "\(about)/\(file)"))
                let text = String(decoding: bytes, as: UTF8.self)
                #expect(text.contains(file == "cmdline" ? "--config" : "PATH="))
                #expect(!text.contains(token.prefix(16)), "\(file) shows the token")
            }
        }
    }

    /// Opens the pipe's write end, which succeeds once the program has opened the read end and is
    /// blocked on it.
    private func writingEnd(of pipe: String) throws -> FileHandle {
        for _ in 0..<6_000 {
            let descriptor = open(pipe, O_WRONLY | O_NONBLOCK | O_CLOEXEC)
            if descriptor >= 0 { return FileHandle(fileDescriptor: descriptor) }
            usleep(10_000)
        }
        throw CocoaError(.fileReadUnknown)
    }
}
