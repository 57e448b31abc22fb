import Administration
import ArgumentParser
import NodeClient
import Operations

extension ClusterCommand {
    struct Backup: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "backup", abstract: "Save and verify encrypted backups of the cluster.",
            discussion: """
                A backup holds all that `cluster restore` needs to rebuild the cluster on new \
                machines, except the contents of volumes. Only the owner key can read it. To let \
                a member fetch backups by itself, run `set --keep-backups 14` there.
                """,
            subcommands: [Save.self, Verify.self])

        struct Save: AsyncParsableCommand {
            static let configuration = CommandConfiguration(
                commandName: "save", abstract: "Write a backup to a file.",
                discussion: """
                    A server writes a new backup. A machine with `keep-backups` supplies its \
                    newest copy. With --on, this machine needs the grant `backup`.
                    """)

            @Argument(help: "The file to create.")
            var file: String

            @OptionGroup var node: MachineOptions
            @OptionGroup var output: OutputOptions

            func run() async throws {
                let saved = try await node.client(timeout: .seconds(630))
                    .saveBackup(to: file, isRemote: node.on != nil)
                try output.show(saved) { saved.path }
            }
        }

        struct Verify: AsyncParsableCommand {
            static let configuration = CommandConfiguration(
                commandName: "verify",
                abstract: "Verify a backup and show what it holds. Requires the owner key.",
                discussion: "The command needs no running node, and writes nothing.")

            @Argument(help: "The backup.")
            var file: String

            @OptionGroup var key: OwnerKeyOptions
            @OptionGroup var output: OutputOptions

            func run() async throws {
                let path = try absolutePath(file, option: "FILE")
                let summary = try OpenedBackup(path: path, keys: key.keys).summary
                try output.show(summary) { summary.text }
            }
        }
    }
}
