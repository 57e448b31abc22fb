import Foundation
import Glibc
import Testing

/// A simulated user who only follows the printed advice. It reads output on an 80-column terminal
/// and runs backticked commands verbatim.
struct SimulatedOperator {
    let host: LabHost
    /// The machine's settings, as environment variables.
    var settings: [String: String]
    /// A prefix for every command, for example to enter the machine's mount namespace.
    var commandPrefix: [String] = []

    /// Values for the placeholders in a suggested command, such as FILE or ADDRESS.
    typealias PlaceholderValues = [String: String]

    /// Runs a command on a terminal.
    ///
    /// - Returns: its status and its output, with the lines joined.
    func reads(_ command: String) async throws -> (status: Int32, words: String) {
        let answer = try await host.attempt(
            shell(["env", "NO_COLOR=1", "script", "-qec", command, "/dev/null"]),
            within: .seconds(120))
        let lines = answer.output.replacing("\r\n", with: "\n").split(separator: "\n")
        for line in lines where line.count > 80 {
            // Only a single command or word may exceed the width.
            let text = line.drop { $0 == " " }
            let isCommand = text.first == "`" && text.dropFirst().firstIndex(of: "`") != nil
            #expect(isCommand || !text.contains(" "), "\(line.count) columns: \(line)")
        }
        let words = lines.map { $0.trimmingCharacters(in: .whitespaces) }.joined(separator: " ")
        return (answer.status, words)
    }

    /// Returns the first backticked command in `words` that starts with `beginning`.
    func command(_ beginning: String, in words: String, _ knowledge: PlaceholderValues = [:]) throws
        -> String
    {
        let parts = words.split(separator: "`", omittingEmptySubsequences: false)
        let commands = parts.indices.filter { $0 % 2 == 1 }.map { String(parts[$0]) }
        guard let found = commands.first(where: { $0.hasPrefix(beginning) }) else {
            throw LabFailure("no command `\(beginning)...` is in: \(words)")
        }
        return knowledge.reduce(found) { $0.replacing($1.key, with: $1.value) }
    }

    /// Runs a shell command, which must succeed.
    @discardableResult
    func types(_ command: String, within limit: Duration = .seconds(120)) async throws -> String {
        try await host.run(shell(["sh", "-c", command]), within: limit)
    }

    /// Runs a command that starts a node, and waits until the node responds.
    @discardableResult
    func starts(_ command: String = "edgevpn-swift up") async throws -> LabProcess {
        let process = try host.start(shell(["sh", "-c", "exec \(command)"]))
        try await eventually("\(host.name) answers\n\(process.output)") {
            if let code = process.exitCode {
                throw LabFailure("exit code \(code): \(command)\n\(process.output)")
            }
            return try await host.attempt(shell(["edgevpn-swift", "status"])).status == 0
        }
        return process
    }

    /// Runs doctor until it fails with `words` in its output, and returns the full output.
    func diagnosis(_ words: String) async throws -> String {
        var said = ""
        do {
            try await eventually("the doctor of \(host.name) says: \(words)") {
                let answer = try await reads("edgevpn-swift doctor")
                said = answer.words
                return answer.status == 1 && said.contains(words)
            }
        } catch {
            throw LabFailure("\(error), not only: \(said)")
        }
        return said
    }

    /// Waits until doctor finds no problems and `other` responds to ping.
    func waitUntilHealthy(beside other: String? = nil) async throws {
        var said = ""
        do {
            try await eventually("\(host.name) is well", every: .milliseconds(400)) {
                let answer = try await host.attempt(shell(["edgevpn-swift", "doctor"]))
                said = answer.output
                return answer.status == 0
            }
        } catch {
            throw LabFailure("\(error): \(said.replacing("\n", with: " | "))")
        }
        guard let other else { return }
        try await eventually("\(other) answers \(host.name)") {
            try await host.attempt(
                shell(["edgevpn-swift", "ping", other, "--count", "1"])
            ).status == 0
        }
    }

    private func shell(_ command: [String]) throws -> [String] {
        let preloads = commandPrefix.contains { $0.hasPrefix("LD_PRELOAD=") }
        let programs = URL(filePath: try preloads ? Lab.dynamicBinary() : Lab.binary())
            .deletingLastPathComponent().path
        let path = "PATH=\(host.lab.directory)/bin:\(programs):\(LabProcess.path)"
        return commandPrefix + ["env", path] + settings.map { "\($0.key)=\($0.value)" } + command
    }
}

extension SimulatedOperator {
    /// Creates the operator of a machine whose node is configured through the environment.
    init(_ machine: MeshMachine, _ settings: [String: String] = [:]) {
        let usual = [
            "TOKEN_FILE": machine.tokenPath, "STATE_DIR": machine.state, "API": machine.api,
            "HOSTNAME": machine.name, "DHT": "off", "DNS": "off", "DNS_INTEGRATION": "off",
        ]
        self.init(
            host: machine.host,
            settings: Dictionary(
                uniqueKeysWithValues: usual.merging(settings) { $1 }.map {
                    ("EDGEVPN_\($0.key)", $0.value)
                }))
    }

    /// Creates the operator of a machine whose node the lab starts.
    init(_ node: ClusterNode) {
        self.init(host: node.host, settings: ["EDGEVPN_API": "unix:\(node.directory)/api"])
    }

    /// Returns a copy that runs in a private mount namespace, which `script` sets up.
    func withMounts(_ script: String) async throws -> SimulatedOperator {
        let holder = try host.start(["unshare", "-m", "sh", "-c", "\(script) && exec sleep 600"])
        try await eventually("the mounts of \(host.name) are there: \(holder.output)") {
            Lab.contents(of: "/proc/\(holder.identifier)/comm") == "sleep\n"
        }
        var copy = self
        copy.commandPrefix = ["nsenter", "--mount", "--target", "\(holder.identifier)"]
        return copy
    }
}

extension Lab {
    /// Installs a script at the front of the operators' PATH.
    func program(_ name: String, _ script: String) throws {
        let location = "\(directory)/bin"
        if access(location, F_OK) != 0, mkdir(location, 0o755) != 0 {
            throw LabFailure("cannot make \(location)")
        }
        let path = try file("bin/\(name)", "#!/bin/sh\n\(script)\n")
        guard chmod(path, 0o755) == 0 else { throw LabFailure("cannot make \(path) a program") }
    }
}
