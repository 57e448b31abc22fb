import Administration
import ArgumentParser

/// `--admin-key`, on every command that signs.
struct AdminKeyOptions: ParsableArguments {
    @Option(
        name: .long,
        help: ArgumentHelp(
            "Read the admin key from this file. (default: the mesh's key in ~/.config/edgevpn)",
            valueName: "file"))
    var adminKey: String?
}

/// The options of every command that adds entries to the admin log.
struct AdminOptions: ParsableArguments {
    @OptionGroup var key: AdminKeyOptions
    @OptionGroup var node: APIOptions
    @OptionGroup var output: OutputOptions

    func session() async throws -> AdminSession {
        try await AdminSession.open(node.client(), keyFile: key.adminKey)
    }

    /// Runs a command and prints its result.
    func run(_ command: (AdminSession) async throws -> AdminOutcome) async throws {
        let outcome = try await command(session())
        try output.show(outcome, isProse: true) { outcome.text }
    }
}

/// `--yes`, on every command that asks for confirmation.
struct ConfirmationOptions: ParsableArguments {
    @Flag(name: .long, help: "Do not ask for confirmation.")
    var yes = false

    var prompt: Prompt { Prompt(isAssumed: yes) }
}

extension [String] {
    /// `nil` if a repeatable option was not passed.
    var ifGiven: [String]? { isEmpty ? nil : self }
}
