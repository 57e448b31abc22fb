import Administration
import ArgumentParser

struct AdmitCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "admit", abstract: "Make a pending node a member. Requires the admin key.",
        discussion: """
            A node is pending if its token or invitation no longer admits machines. Compare its ID \
            in `peers --pending` with the output of `edgevpn-swift id` on that machine first.
            """)

    @Argument(
        help: ArgumentHelp(
            "The full IDs of the nodes. With --group, also the hostnames of members.",
            valueName: "id"))
    var ids: [String]
    @Option(
        help: ArgumentHelp(
            "Put the machines into this group of the access policy, even if they are members. Can "
                + "be repeated. (default: the groups of their invitation)", valueName: "name"))
    var group: [String] = []

    @OptionGroup var admin: AdminOptions

    func run() async throws { try await admin.run { try await $0.admit(ids, groups: group) } }
}

struct ForgetCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "forget",
        abstract: "Remove a retired or dead machine. Requires the admin key.",
        discussion: """
            Stop the machine's node, then run this command on any member. The servers remove the \
            machine from the datastore, members stop listing it and free its name and address, \
            and another machine takes over the invitations that it sponsors. If its node starts \
            again, the machine rejoins, or is pending if the token is closed. To lock it out, use \
            `revoke`.

            Examples:

              edgevpn-swift forget gamma --dry-run
              edgevpn-swift forget gamma
              edgevpn-swift forget 1a67c0de --replaced-by 9f3b27aa
            """)

    @Argument(help: "The machine's hostname, DNS name, address or node ID.")
    var machine: String
    @Option(
        help: ArgumentHelp(
            "Give this machine the forgotten one's hostname, server slot, groups and grants, and "
                + "admit it if it is pending.", valueName: "machine"))
    var replacedBy: String?

    @OptionGroup var options: RecoveryOptions
    @OptionGroup var meshes: MeshOptions

    func run() async throws {
        let session = try await AdminSession.open(
            options.node.client(), keyFile: options.key.key.adminKey,
            orDerivedFrom: options.key.keys, prompt: options.consent.prompt)
        let outcome = try await session.forget(machine, replacement: replacedBy)
        try options.output.show(outcome, isProse: true) { outcome.text }
    }
}

struct RotateCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rotate", abstract: "Replace the discovery secret. Requires the admin key.",
        discussion: """
            Members use this secret to find each other on the DHT and on local networks. `revoke` \
            and `token close` rotate it too. Connections and token files are not affected.
            """)

    @OptionGroup var admin: AdminOptions

    func run() async throws { try await admin.run { try await $0.rotate() } }
}

struct AuditCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "audit",
        abstract: "Show the admin keys and every revocation, invitation and admission.")

    @OptionGroup var meshes: MeshOptions
    @OptionGroup var node: APIOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let report = try await AuditReport(from: node.client())
        try output.show(report) { report.text }
    }
}
