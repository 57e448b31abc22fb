import Administration
import ArgumentParser
import NodeClient
import Operations
import ProcessSupport

extension ClusterCommand {
    struct Backup: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "backup",
            abstract: "Save, list and verify encrypted backups of the cluster.",
            discussion: """
                A backup holds all that `cluster restore` needs to rebuild the cluster on new \
                machines, except the contents of volumes. Only the owner key can read it. To let \
                a member fetch backups by itself, run `set --keep-backups 14` there.
                """,
            subcommands: [Save.self, List.self, Verify.self])

        struct Save: AsyncParsableCommand {
            static let configuration = CommandConfiguration(
                commandName: "save", abstract: "Write a backup to a file.",
                discussion: """
                    A server writes a new backup. A machine with `keep-backups` supplies its \
                    newest intact copy, and warns if it also has a copy of another cluster. With \
                    --on, this machine needs the grant `backup`.
                    """)

            @Argument(help: "The file to create.")
            var file: String

            @Option(help: "Write this backup from `cluster backup list` instead.")
            var id: String?

            @OptionGroup var node: MachineOptions
            @OptionGroup var output: OutputOptions

            func run() async throws {
                let client = try await node.client(timeout: .seconds(630))
                let saved = try await client.saveBackup(to: file, id: id, isRemote: node.on != nil)
                if saved.isNewestCopy == true, let stored = try? await client.listBackups() {
                    for warning in warnings(aboutCopy: saved.id, among: stored) {
                        printError("warning: \(warning)")
                    }
                }
                try output.show(saved) { saved.path }
            }
        }

        struct List: AsyncParsableCommand {
            static let configuration = CommandConfiguration(
                commandName: "list", abstract: "List the backups on this machine, oldest first.",
                discussion: """
                    CLUSTER is `other` for a backup from before a reset or a new bootstrap. With \
                    --on, this machine needs the grant `backup`.
                    """)

            @OptionGroup var node: MachineOptions
            @OptionGroup var output: OutputOptions

            func run() async throws {
                let backups = try await node.client().listBackups()
                try output.show(backups) { backupTable(backups) }
            }
        }

        struct Verify: AsyncParsableCommand {
            static let configuration = CommandConfiguration(
                commandName: "verify",
                abstract: "Verify a backup and show what it holds. Requires the owner key.",
                discussion: """
                    The command needs neither a running node nor root, and changes nothing. With \
                    --load, it unpacks the backup into a private directory in TMPDIR or /var/tmp, \
                    and deletes that directory afterward.
                    """)

            @Argument(help: "The backup.")
            var file: String

            @Flag(help: "Also load the snapshot into a temporary etcd, if etcd is installed.")
            var load: Bool = false

            @OptionGroup var key: OwnerKeyOptions
            @OptionGroup var output: OutputOptions

            func run() async throws {
                let path = try absolutePath(file, option: "FILE")
                if load {
                    let report = try DrillReport(loading: path, keys: key.keys)
                    return try output.show(report) { report.text }
                }
                let summary = try OpenedBackup(path: path, keys: key.keys).summary
                try output.show(summary) { summary.text }
            }
        }
    }
}
