import Administration
import ArgumentParser

/// `--admin-key`, on every command that signs.
struct AdminKeyOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Read the admin key from this file. (default: the mesh's key in ~/.config/edgevpn)",
            valueName: "file"))
    var adminKey: String?
}

/// The options of every command that adds entries to the admin log.
struct AdminOptions: ParsableArguments {
    @OptionGroup var consent: ConsentOptions
    @OptionGroup var key: AdminKeyOptions
    @OptionGroup var meshes: MeshOptions
    @OptionGroup var node: APIOptions
    @OptionGroup var output: OutputOptions

    func session() async throws -> AdminSession {
        try await AdminSession.open(node.client(), keyFile: key.adminKey, prompt: consent.prompt)
    }

    /// Runs a command and prints its result.
    func run(_ command: (AdminSession) async throws -> AdminOutcome) async throws {
        let outcome = try await command(session())
        try output.show(outcome, isProse: true) { outcome.text }
    }
}

/// `--dry-run`, on every command that has a plan.
struct DryRunOptions: ParsableArguments {
    @Flag(help: "Show what the command would change, and change nothing.")
    var dryRun = false
}

/// How the operator approves a command's plan.
struct ConsentOptions: ParsableArguments {
    @OptionGroup var plan: DryRunOptions
    @Flag(help: "Do not ask for confirmation.")
    var yes = false
    @Flag(help: "Continue although the plan has a serious risk.")
    var force = false

    var prompt: Prompt {
        var prompt = Prompt(isAssumed: yes)
        prompt.isForced = force
        prompt.isDryRun = plan.dryRun
        return prompt
    }
}

extension [String] {
    /// `nil` if a repeatable option was not passed.
    var ifGiven: [String]? { isEmpty ? nil : self }
}
