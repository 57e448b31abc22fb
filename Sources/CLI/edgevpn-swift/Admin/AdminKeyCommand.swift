import Administration
import ArgumentParser
import Daemon
import ProcessSupport

struct AdminKeyCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "admin", abstract: "Manage admin keys and the admin log.",
        discussion: """
            The key that `token new` saves is the mesh's owner key. Only the owner key can add \
            and dismiss other admin keys. `audit` lists the keys.

            Examples:

              edgevpn-swift admin move /media/usb/owner.key
              edgevpn-swift admin add colleague.key
            """,
        subcommands: [
            Add.self, Dismiss.self, Move.self, New.self, Prove.self, Acknowledge.self,
            Checkpoint.self,
            Export.self, Import.self,
        ])

    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "add", abstract: "Create another admin key. Requires the owner key.")

        @Argument(help: "The new file for the key.") var file: String
        @OptionGroup var admin: AdminOptions

        func run() async throws { try await admin.run { try await $0.addAdmin(file: file) } }
    }

    struct Dismiss: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "dismiss",
            abstract: "Invalidate an admin key and close its invitations. Requires the owner key.",
            discussion: "The command shows the key's entries and asks which of them to void.")

        @Argument(help: "The admin's public key or a prefix of it, as `audit` prints it.")
        var key: String

        @Option(
            help: ArgumentHelp(
                "Keep these entries of the admin, all or none. Required with --yes.",
                valueName: "entries"))
        var keep: [String] = []

        @OptionGroup var admin: AdminOptions

        func run() async throws {
            try await admin.run {
                try await $0.dismiss(key, keep: keep.ifGiven)
            }
        }
    }

    struct Move: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "move",
            abstract: "Transfer the mesh to a new owner key in a file. Requires the owner key.",
            discussion: """
                The previous owner key and all admin keys stop working. If the previous key is in \
                ~/.config/edgevpn, a new admin key replaces it there.
                """)

        @Argument(help: "The new file for the owner key.") var file: String

        @Option(
            help: ArgumentHelp(
                "Keep only these entries of the admin log. (default: all)", valueName: "entries"))
        var keep: [String] = []

        @OptionGroup var admin: AdminOptions

        func run() async throws {
            try await admin.run {
                try await $0.moveOwner(to: file, keep: keep.ifGiven)
            }
        }
    }

    struct New: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "new", abstract: "Create a new owner key without the previous one.",
            discussion: """
                The command saves a key in ~/.config/edgevpn and prints its public key. Set the \
                owner option to that key on every machine, restart the nodes, and run the command \
                again.
                """)

        @OptionGroup var consent: ConsentOptions
        @OptionGroup var node: APIOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            let keys = OwnerKeys(file: nil) { try candidateTokens(inFile: nil, network: nil) }
            let outcome = try await AdminSession.newOwner(
                node.client(), keys: keys, prompt: consent.prompt)
            try output.show(outcome) { outcome.text }
        }
    }

    struct Prove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "prove",
            abstract: "Prove that a copy of the owner key would outlive the servers.",
            discussion: """
                Only the owner key decrypts backups, so setting them up requires this proof. On a \
                member that is not a server, any copy counts. On a server, pass --admin-key with \
                a file on removable storage, or with a pipe.
                """)

        @OptionGroup var admin: AdminOptions

        func run() async throws { try await admin.run { try await $0.proveOwnerKey() } }
    }

    struct Acknowledge: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "acknowledge",
            abstract: "End the reminder about a revoked machine's secrets. Requires the admin key.",
            discussion: "With --dry-run, the command lists the secrets and how to replace them.")

        @Argument(
            help: ArgumentHelp(
                "The node IDs or their prefixes, as `doctor` prints them.", valueName: "id"))
        var ids: [String]
        @OptionGroup var admin: AdminOptions

        func run() async throws { try await admin.run { try await $0.acknowledge(ids) } }
    }

    struct Checkpoint: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "checkpoint",
            abstract: "Discard the admin log's history. Requires the admin key.",
            discussion: """
                Every node discards replaced policies, ended invitations, and the joins of machines \
                that are no longer members. Revocations always stay. Other admin commands do this \
                by themselves, so you need this command only when `doctor` advises it.
                """)

        @OptionGroup var admin: AdminOptions

        func run() async throws { try await admin.run { try await $0.checkpoint() } }
    }

    struct Export: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "export",
            abstract: "Write the admin log to a file, which contains no secrets.")

        @Argument(help: "The new file.") var file: String
        @OptionGroup var node: APIOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            let count = try await node.client().exportAdminLog(to: file)
            try output.show(["entries": count]) {
                "wrote \(counted(count, "entry", "entries")) to \(file)"
            }
        }
    }

    struct Import: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "import",
            abstract: "Add an exported admin log to a node that cannot reach the other members.",
            discussion: "Exits with status 3 if the node rejects an entry. It keeps the others.")

        @Argument(help: "The file that `admin export` wrote.") var file: String
        @OptionGroup var node: APIOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            let result = try await node.client().importAdminLog(from: file)
            try output.show(result) { result.text }
            if !result.rejected.isEmpty { exitProgram(.refusedForSafety) }
        }
    }
}
