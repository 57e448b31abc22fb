import Foundation
import Glibc
import Testing

/// Somebody who has only what the program says. It is read on a terminal of 80 columns, and the commands
/// that stand in it between backticks are typed as they are.
struct Operator {
    let host: LabHost
    /// The machine's own settings, as variables.
    var settings: [String: String]
    /// What a command is started behind, such as the way into the machine's mounts.
    var entrance: [String] = []

    /// Once what the program says is known, the words that it leaves open, such as FILE or ADDRESS.
    typealias Knowledge = [String: String]

    /// Runs a command on a terminal to its end.
    ///
    /// - Returns: what it says, without the breaks of lines.
    func reads(_ command: String) async throws -> (status: Int32, words: String) {
        let answer = try await host.attempt(
            shell(["script", "-qec", command, "/dev/null"]), within: .seconds(120))
        let lines = answer.output.replacing("\r\n", with: "\n").split(separator: "\n")
        for line in lines where line.count > 80 {
            // What is longer is a single command, or one word.
            let text = line.drop { $0 == " " }
            let isCommand = text.first == "`" && text.dropFirst().firstIndex(of: "`") != nil
            #expect(isCommand || !text.contains(" "), "\(line.count) columns: \(line)")
        }
        let words = lines.map { $0.trimmingCharacters(in: .whitespaces) }.joined(separator: " ")
        return (answer.status, words)
    }

    /// The first command in `words` that begins so.
    func command(_ beginning: String, in words: String, _ knowledge: Knowledge = [:]) throws
        -> String
    {
        let parts = words.split(separator: "`", omittingEmptySubsequences: false)
        let commands = parts.indices.filter { $0 % 2 == 1 }.map { String(parts[$0]) }
        guard let found = commands.first(where: { $0.hasPrefix(beginning) }) else {
            throw LabFailure("no command `\(beginning)...` is in: \(words)")
        }
        return knowledge.reduce(found) { $0.replacing($1.key, with: $1.value) }
    }

    /// Types a command that ends.
    @discardableResult
    func types(_ command: String, within limit: Duration = .seconds(120)) async throws -> String {
        try await host.run(shell(["sh", "-c", command]), within: limit)
    }

    /// Types a command that starts a node, and waits until it answers.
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

    /// Asks the doctor until it says one of these words, and then for all that it says.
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

    /// Waits until the doctor finds nothing wrong, and the other machine answers.
    func isWell(beside other: String? = nil) async throws {
        var said = ""
        do {
            try await eventually("\(host.name) is well", every: .milliseconds(400)) {
                let answer = try await host.attempt(shell(["edgevpn-swift", "doctor"]))
                said = answer.output
                return answer.status == 0
            }
        } catch {
            throw LabFailure("\(error)\n\(said)")
        }
        guard let other else { return }
        try await eventually("\(other) answers \(host.name)") {
            try await host.attempt(
                shell(["edgevpn-swift", "ping", other, "--count", "1"])
            ).status == 0
        }
    }

    private func shell(_ command: [String]) throws -> [String] {
        let programs = URL(filePath: try Lab.binary()).deletingLastPathComponent().path
        let path = "PATH=\(host.lab.directory)/bin:\(LabProcess.path):\(programs)"
        return entrance + ["env", path] + settings.map { "\($0.key)=\($0.value)" } + command
    }
}

extension Operator {
    /// The one of a machine whose node takes everything from the machine's settings.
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

    /// The one of a machine whose node the lab starts.
    init(_ node: ClusterNode) {
        self.init(host: node.host, settings: ["EDGEVPN_API": "unix:\(node.directory)/api"])
    }

    /// The same machine with mounts of its own, which `script` makes.
    func withMounts(_ script: String) async throws -> Operator {
        let keeper = try host.start(["unshare", "-m", "sh", "-c", "\(script) && exec sleep 600"])
        try await eventually("the mounts of \(host.name) are there: \(keeper.output)") {
            Lab.contents(of: "/proc/\(keeper.identifier)/comm") == "sleep\n"
        }
        var copy = self
        copy.entrance = ["nsenter", "--mount", "--target", "\(keeper.identifier)"]
        return copy
    }
}

extension Lab {
    /// A program that this lab's operators find before all others.
    func program(_ name: String, _ script: String) throws {
        let place = "\(directory)/bin"
        if access(place, F_OK) != 0, mkdir(place, 0o755) != 0 {
            throw LabFailure("cannot make \(place)")
        }
        let path = try file("bin/\(name)", "#!/bin/sh\n\(script)\n")
        guard chmod(path, 0o755) == 0 else { throw LabFailure("cannot make \(path) a program") }
    }
}
