import Administration
import ArgumentParser
import Daemon
import NodeClient
import Operations
import ProcessSupport

/// Where a command that replaces a machine finds the owner key.
struct OwnerKeyOptions: ParsableArguments {
    @OptionGroup var key: AdminKeyOptions

    @Option(
        help: ArgumentHelp(
            "Derive the owner key from the edgevpn or Kairos token in this file. (default: "
                + "EDGEVPN_TOKEN, then the installed token or cloud-config)", valueName: "file"))
    var tokenFile: String?

    @Option(
        help: ArgumentHelp(
            "The value of p2p.network_id that goes with that token.", valueName: "id"))
    var networkId: String?

    var keys: OwnerKeys {
        // A pipe can be read only once.
        let tokens = Result { try candidateTokens(inFile: tokenFile, network: networkId) }
        return OwnerKeys(file: key.adminKey) { try tokens.get() }
    }
}

/// The options of every command that replaces a machine.
struct RecoveryOptions: ParsableArguments {
    @OptionGroup var consent: ConsentOptions
    @OptionGroup var key: OwnerKeyOptions
    @OptionGroup var node: APIOptions
    @OptionGroup var output: OutputOptions

    func open() async throws -> Recovery {
        // A large backup is read before anything is stopped.
        try await Recovery.open(
            node.client(timeout: .seconds(900)), keys: key.keys, prompt: consent.prompt)
    }

    /// Runs a command and prints its result.
    func run(_ command: (inout Recovery) async throws -> AdminOutcome) async throws {
        var recovery = try await open()
        let outcome = try await command(&recovery)
        try output.show(outcome, isProse: true) { outcome.text }
    }

    /// The same for a command that prints the status of the bootstrap as its result.
    func runAndExplain(_ command: (inout Recovery) async throws -> AdminOutcome) async throws {
        guard !consent.plan.dryRun else { return try await run(command) }
        var recovery = try await open()
        let outcome = try await command(&recovery)
        if !output.json { printError(outcome.summary) }
        let status = try await node.ask(ShowCluster())
        try output.show(status, isProse: true) {
            ClusterText.explanation(status.explanation ?? ExplanationModel())
        }
    }
}

extension ClusterCommand {
    struct Adopt: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "adopt",
            abstract: "Make an existing K3s the mesh's cluster (beta). Requires the owner key.",
            discussion: """
                Run this on one K3s server whose node runs with `--cluster k3s`. Run it with \
                --dry-run first, then stop K3s on the other servers. Every Node keeps its name \
                and its local volumes, and all pods restart. The previous data is kept, and \
                `cluster undo-adoption` goes back to it.
                """)

        @OptionGroup var options: RecoveryOptions

        func run() async throws { try await options.run { try await $0.adopt() } }
    }

    struct Appoint: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "appoint",
            abstract: "Replace voters that are permanently lost. Requires the owner key.",
            discussion: """
                Run this on a server when `doctor` advises it. It makes `lock` and `elect` work \
                again after most lease voters are lost, and lets new machines join after all \
                voters of the bootstrap were revoked. It also frees the lease names when most are \
                in use. The cluster keeps running.
                """)

        @OptionGroup var options: RecoveryOptions

        func run() async throws { try await options.run { try await $0.appointVoters() } }
    }
}
